/**
 * Defines what a section of the replicated state must declare. Besides its own
 * commands, five events concern every section: the deletion of a log, a backup, a
 * restore, a damaged entry and the loss of entries. A section decides on each, and
 * a decision to do nothing gives its reason. section_table.ts has the declarations.
 */
import type { LogId, LogIndex } from "../ids.ts";
import type { LevelVersion } from "./features/feature_levels.ts";
import type { Inference, Loss } from "./lost_effects/evidence.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  Section,
  SectionTag,
} from "./replicated_state.ts";
import type { SectionSet } from "./section_set.ts";

/** A section and its life cycle. The hooks of `deletion` and `restore` must be deterministic. */
export interface SectionDefinition {
  readonly tag: SectionTag;
  /** Returns the section in its initial state. It is called once per `Sections`. */
  readonly state: (sections: SectionSet) => Section;
  /** Removes the references to logs that a command has just deleted. */
  readonly deletion: Hook<ReadonlySet<LogId>> | NoHook;
  /** Reduces a copy of the state to what a backup contains. */
  readonly backup: Hook<BackupSelection> | NoHook;
  readonly restore: RestoreDecision;
  readonly damage: DamageDecision;
  readonly loss: LossDecision;
  /** Reacts to an executed command of any section. */
  readonly afterCommand?: Hook<ExecutedCommand>;
}

/** A function that changes a section in response to an event. */
export type Hook<Event> = (sections: SectionSet, event: Event) => void;

/** The decision that a section needs no hook for an event. */
export type NoHook =
  /** The section does not change, for this reason. */
  | { readonly unaffected: string }
  /** Another section changes this one too. */
  | { readonly handledBy: SectionTag };

/** The logs that a backup contains. */
export interface BackupSelection {
  readonly isKept: (logId: LogId) => boolean;
  /** Whether any log is left out. */
  readonly isPartial: boolean;
}

/** A command and its outcome. */
export interface ExecutedCommand {
  readonly command: Command;
  readonly result: CommandResult;
  readonly entry: CommittedEntry;
}

/** The treatment of a section at the start of a restore. */
export interface RestoreDecision {
  /** Whether the section of the backup replaces that of the cluster. */
  readonly isReplaced: boolean | ((cluster: SectionSet) => boolean);
  /** Adjusts the section after all sections have been replaced. */
  readonly finish?: Hook<{
    /** The index of the entry that begins the restore. */
    readonly index: LogIndex;
    /** The level of the cluster before the restore. */
    readonly previousLevel: LevelVersion;
  }>;
}

/**
 * The behavior of a section after a damaged entry, which may have held a command (see
 * `Sections.suspend`). Unless it is frozen, its `deletion` hook still runs.
 */
export type DamageDecision =
  /** The section does not change until the state is rebuilt, for this reason. */
  | { readonly frozen: string }
  /** The section still applies entries, executes some commands, or both. */
  | { readonly appliesEntries: true; readonly execute?: DamageExecutor }
  | { readonly appliesEntries?: false; readonly execute: DamageExecutor };

/** Executes a command of a section if its effect does not depend on earlier ones. */
export type DamageExecutor = (
  sections: SectionSet,
  command: Command,
  entry: CommittedEntry,
) => CommandResult | undefined | void;

/**
 * The correction of a section when damaged entries are dropped without repair.
 * core/replica/stored/loss_corrector.ts calls the hooks.
 */
export type LossDecision =
  /** The effects of the entries are lost, which is acceptable for this reason. */
  | { readonly tolerated: string }
  /** The correction of another section includes this one. */
  | { readonly handledBy: SectionTag }
  /** The corrector itself restores the section, in this way. */
  | { readonly corrected: string }
  /** Infers the lost effects from the entries that follow. */
  | { readonly infer: (loss: Loss) => Inference }
  /** Changes the replayed state in place of the lost entries. */
  | { readonly skip: Hook<Loss> }
  /** Copies to the new base what this node had applied before the damage. */
  | { readonly preserve: Hook<{ readonly applied: SectionSet }> };
