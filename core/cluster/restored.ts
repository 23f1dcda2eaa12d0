/**
 * What a group was restored from. Its first state, all sections of a backup,
 * comes in parts and is taken at once; from then on it takes the records of the
 * backup and no others, until the end is said. A section of the replicated state,
 * changed by commands, which are harmless when they are repeated:
 *
 *    1 part   backup | position | bytes to the end
 *    2 begin  backup | epochs before
 *    3 end    backup
 *
 * `backup` is a text, numbers are varints. Permanent.
 *
 * 1. Only a group without logs, records and cursors begins.
 * 2. Epochs of cursors go on above those of the backup.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../byte_codec.ts";
import { concatBytes } from "../bytes.ts";
import { isProglogError } from "../errors.ts";
import { RESTORED_STATE_BYTES_MAX } from "../limits.ts";
import type { CommandResult, ReplicatedState } from "./replicated_state.ts";

/** The section's tag; permanent. */
export const RESTORED = 4;

export type RestoreCommand =
  | {
    readonly kind: "part";
    readonly backup: string;
    /** Behind the parts before it; 0 begins anew. */
    readonly position: number;
    readonly bytes: Uint8Array;
  }
  | {
    readonly kind: "begin";
    readonly backup: string;
    readonly epochsBefore: number;
  }
  | { readonly kind: "end"; readonly backup: string };

/** The other sections of the group. */
export interface RestoredSections {
  readonly isUnused: () => boolean;
  /** Replaces them all; throws, and changes nothing, where it cannot. */
  readonly install: (state: Uint8Array) => void;
}

const PHASES = ["none", "loading", "open", "ended"] as const;
const KINDS = ["part", "begin", "end"] as const;

export class Restored implements ReplicatedState {
  readonly #sections: RestoredSections;
  /** While it is open, records of a backup are taken, and no others. */
  phase: typeof PHASES[number] = "none";
  #backup = "";
  #epochsBefore = 0;
  /** Of the state, so far; joined once. */
  #parts: Uint8Array[] = [];
  #loadedBytes = 0;

  constructor(sections: RestoredSections) {
    this.#sections = sections;
  }

  get isOpen(): boolean {
    return this.phase === "open";
  }

  /** The last backup whose restore began; empty for none. */
  get backup(): string {
    return this.#backup;
  }

  /** The highest that any cursor of the backup can have had. */
  get epochsBefore(): number {
    return this.#epochsBefore;
  }

  execute(bytes: Uint8Array): CommandResult {
    try {
      return this.#execute(decodeRestoreCommand(bytes));
    } catch (error) {
      if (!isProglogError(error)) throw error;
      return refused(error.code, error.message);
    }
  }

  /**
   * For a command that begins a restore, returns the state that it would install,
   * or why it would be rejected. Returns undefined for other commands.
   */
  preview(
    bytes: Uint8Array,
  ): { readonly state: Uint8Array } | Refusal | undefined {
    const { kind, backup } = decodeRestoreCommand(bytes);
    if (kind !== "begin" || this.isOpen) return undefined;
    return this.#checkBegin(backup) ?? { state: concatBytes(this.#parts) };
  }

  #checkBegin(backup: string): Refusal | undefined {
    if (!this.#sections.isUnused()) return USED;
    if (this.phase !== "loading" || backup !== this.#backup) return OTHER;
    return undefined;
  }

  #execute(command: RestoreCommand): CommandResult {
    const { kind, backup } = command;
    if (this.isOpen && backup !== this.#backup) return busyWith(this.#backup);
    switch (kind) {
      case "part":
        return this.isOpen ? DONE : this.#load(command);
      case "begin":
        return this.isOpen ? DONE : this.#begin(command);
      case "end":
        if (this.isOpen) this.phase = "ended";
        return DONE;
    }
  }

  #load(
    { backup, position, bytes }: Extract<RestoreCommand, { kind: "part" }>,
  ): CommandResult {
    if (!this.#sections.isUnused()) return USED;
    if (position === 0) this.#forget();
    else if (backup !== this.#backup) return OTHER;
    else if (position + bytes.length === this.#loadedBytes) return DONE;
    if (position !== this.#loadedBytes) return OTHER;
    if (position + bytes.length > RESTORED_STATE_BYTES_MAX) return TOO_LARGE;
    this.phase = "loading";
    this.#backup = backup;
    this.#parts.push(bytes);
    this.#loadedBytes += bytes.length;
    return DONE;
  }

  #forget(): void {
    this.#parts = [];
    this.#loadedBytes = 0;
  }

  #begin(
    { backup, epochsBefore }: Extract<RestoreCommand, { kind: "begin" }>,
  ): CommandResult {
    const refusal = this.#checkBegin(backup);
    if (refusal !== undefined) return refusal;
    this.#sections.install(concatBytes(this.#parts));
    this.phase = "open";
    this.#epochsBefore = Math.max(this.#epochsBefore, epochsBefore);
    this.#forget();
    return DONE;
  }

  /** `phase u8 | backup | epochs before | parts to the end`. Permanent. */
  encode(): Uint8Array {
    if (this.phase === "none") return new Uint8Array(0);
    const writer = new ByteWriter();
    writer.u8(PHASES.indexOf(this.phase));
    writer.text(this.#backup);
    writer.varint(this.#epochsBefore);
    return concatBytes([writer.finish(), ...this.#parts]);
  }

  reset(bytes: Uint8Array): void {
    this.phase = "none";
    this.#backup = "";
    this.#epochsBefore = 0;
    this.#forget();
    if (bytes.length === 0) return;
    const reader = new ByteReader(bytes, "what a group was restored from");
    this.phase = PHASES[reader.u8()] ?? reader.fail("its phase is not known");
    this.#backup = reader.text();
    this.#epochsBefore = reader.varint();
    this.#parts = [reader.rest().slice()];
    this.#loadedBytes = this.#parts[0]?.length ?? 0;
  }
}

export function encodeRestoreCommand(command: RestoreCommand): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(KINDS.indexOf(command.kind) + 1);
  writer.text(command.backup);
  switch (command.kind) {
    case "part":
      writer.varint(command.position);
      return concatBytes([writer.finish(), command.bytes]);
    case "begin":
      writer.varint(command.epochsBefore);
      return writer.finish();
    case "end":
      return writer.finish();
    default:
      return unreachable(command);
  }
}

/** Throws `corrupt`. */
function decodeRestoreCommand(bytes: Uint8Array): RestoreCommand {
  const reader = new ByteReader(bytes, "a command of a restore");
  const kind = KINDS[reader.u8() - 1];
  if (kind === undefined) return reader.fail("its kind is not known");
  const backup = reader.text();
  switch (kind) {
    case "part": {
      const position = reader.varint();
      return { kind, backup, position, bytes: reader.rest() };
    }
    case "begin":
      return { kind, backup, epochsBefore: reader.varint() };
    case "end":
      return { kind, backup };
  }
}

type Refusal = Extract<CommandResult, { ok: false }>;

const DONE: CommandResult = { ok: true, answer: new Uint8Array(0) };
const USED = refused(
  "already_exists",
  "Cannot restore a backup here: this cluster has logs, records or cursors",
);
const OTHER = refused(
  "conflict",
  "Cannot go on with this restore: another one has begun since",
);
const TOO_LARGE = refused(
  "too_large",
  `Cannot restore a backup with more than ${RESTORED_STATE_BYTES_MAX} bytes about logs, cursors and producers`,
);

function refused(reason: Refusal["reason"], message: string): Refusal {
  return { ok: false, reason, message };
}

function busyWith(backup: string): Refusal {
  return refused(
    "already_exists",
    `Cannot restore this backup here: backup ${backup} is being restored`,
  );
}
