/**
 * Enforces the feature level at the leader. Released versions apply whatever is
 * committed, so the leader must decide before it proposes.
 *
 * Three operations depend on each other: raising the level, changing the pin, and
 * adding an older node. The gate runs them one at a time, each after all earlier
 * entries have been applied. Their checks therefore hold in the order of the log.
 */
import {
  checkLevelIncrease,
  checkPin,
  type Feature,
} from "../cluster/feature_levels.ts";
import {
  createLevelLabelCommand,
  createPinCommand,
  createRaiseLevelCommand,
} from "../cluster/feature_state.ts";
import type { Command, CommandResult } from "../cluster/replicated_state.ts";
import { RESTORE } from "../cluster/restore_state.ts";
import type { Sections } from "../cluster/sections.ts";
import { createContactCheck } from "../cluster/voter_set.ts";
import { ProglogError, withOutcome } from "../errors.ts";
import type { Term } from "../ids.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import { notLeaderError, rejectedError } from "./errors.ts";
import type { Proposals, ProposalsParts } from "./proposals/proposals.ts";
import type { ChangeOutcome, ReplicaOptions } from "./types.ts";

/** The dependencies of `FeatureGate`. */
export interface FeatureGateParts
  extends Pick<ProposalsParts, "fence" | "leadership" | "pendingEntries"> {
  readonly options: Pick<ReplicaOptions, "featureGate">;
  readonly sections: Sections;
  readonly proposals: Pick<Proposals, "execute">;
  readonly loop: {
    readonly isCurrentLeader: boolean;
    readonly raft: { readonly status: RaftStatus };
  };
}

/**
 * Serializes the operations that read or change the cluster's feature level.
 */
export class FeatureGate {
  readonly #parts: FeatureGateParts;
  /** Resolves when the last queued operation has ended. */
  #last: Promise<unknown> = Promise.resolve();
  /**
   * The term in which the level 2 label was proposed, while it is in flight or
   * after it was rejected.
   */
  #labelTerm: Term | undefined;

  constructor(parts: FeatureGateParts) {
    this.#parts = parts;
  }

  /**
   * Executes a command, first raising the feature level if the command requires
   * it.
   */
  execute(command: Command): Promise<CommandResult> {
    const { sections: { features }, proposals } = this.#parts;
    this.#addLevelLabel();
    if (command.section === RESTORE) {
      return this.#inOrder(() => this.#restore(command));
    }
    const feature = features.findFeature(command.section);
    if (feature !== undefined && feature.level > features.level) {
      return this.#inOrder(() => this.#executeAt(feature, command));
    }
    return proposals.execute(command);
  }

  /**
   * Raises the cluster to the level of `feature`, if necessary. Rejects with
   * the error from `checkLevelIncrease`, or like `Replica.execute`.
   */
  async require(feature: Feature): Promise<void> {
    if (feature.level <= this.#parts.sections.features.level) return;
    await this.#inOrder(() => this.#raise(feature));
  }

  /**
   * Pins the feature level, by default at its current value. Rejects with the
   * error from `checkPin`.
   */
  pin(level?: number): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    return this.#inOrder(async () => {
      const pin = level ?? features.level;
      const error = checkPin(pin, features);
      if (error !== undefined) throw error;
      const result = await proposals.execute(createPinCommand(pin));
      if (result.ok) return;
      const message =
        `Cannot pin the feature level: the pin needs a label of the log "default". ${result.message}`;
      throw rejectedError({ ...result, message });
    });
  }

  /** Removes the pin, if there is one. */
  async unpin(): Promise<void> {
    const { proposals } = this.#parts;
    await this.#inOrder(() => proposals.execute(createPinCommand(undefined)));
  }

  /**
   * Calls `add` to add a member, unless the node is too old for the current
   * feature level.
   */
  admit(id: NodeId, add: () => Promise<ChangeOutcome>): Promise<ChangeOutcome> {
    const { options, sections: { features } } = this.#parts;
    const level = options.featureGate?.announced(id)?.supportedLevel;
    if (level === undefined || level >= features.supportedLevel) return add();
    return this.#inOrder(async () =>
      level < features.level ? { ok: false, reason: "too_old" } : await add()
    );
  }

  /**
   * Executes a restore command. The state in the backup may require a higher
   * level.
   */
  async #restore(command: Command): Promise<CommandResult> {
    const { sections, proposals } = this.#parts;
    const preview = sections.restored.preview(command.bytes);
    if (preview === undefined) return await proposals.execute(command);
    if ("ok" in preview) return preview;
    const backup = sections.createEmpty();
    backup.reset(preview.state);
    const { pin } = sections.features;
    if (pin !== undefined && backup.features.pin !== pin) {
      throw pinLossError(pin);
    }
    return await this.#executeAt(backup.features.restoreRequirement, command);
  }

  async #executeAt(feature: Feature, command: Command): Promise<CommandResult> {
    await this.#raise(feature);
    return await this.#parts.proposals.execute(command);
  }

  async #raise(feature: Feature): Promise<void> {
    const { sections: { features }, proposals, options } = this.#parts;
    if (feature.level <= features.level) return;
    this.#checkRaise(feature);
    await proposals.execute(createRaiseLevelCommand(feature));
    options.featureGate?.onRaised(feature);
    this.#addLevelLabel();
  }

  /** Throws if the pin or a member, voter or learner, forbids the feature's level. */
  #checkRaise(feature: Feature): void {
    const { sections: { features }, options, loop } = this.#parts;
    const { status } = loop.raft;
    const isResponsive = createContactCheck(status);
    const members = status.configuration.members.map(({ id, name }) => {
      const { supportedLevel, isUp = false } = id === status.id
        ? { supportedLevel: features.supportedLevel, isUp: true }
        : options.featureGate?.announced(id) ?? {};
      return { name, supportedLevel, isUp: isUp && isResponsive(id) };
    });
    const error = checkLevelIncrease(feature, { pin: features.pin, members });
    if (error !== undefined) throw error;
  }

  /**
   * Proposes the label that records level 2 if it is missing, as in data
   * written by version 0.2.0. It must precede the next command, which might
   * delete the last queue.
   */
  #addLevelLabel(): void {
    const { sections, proposals, leadership: { term }, loop } = this.#parts;
    if (!sections.features.lacksLevelLabel || this.#labelTerm === term) return;
    if (!loop.isCurrentLeader) return;
    this.#labelTerm = term;
    // If the label fails to commit, the next command retries.
    const allowRetry = () => this.#labelTerm = undefined;
    proposals.execute(createLevelLabelCommand())
      .then(({ ok }) => ok && allowRetry(), allowRetry);
  }

  /** Runs an operation after all earlier ones, on a state that includes their effects. */
  #inOrder<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#last.then(async () => {
      const { term } = this.#checkLeader();
      await this.#applyTail();
      const { loop, leadership } = this.#parts;
      if (this.#checkLeader().term !== term || !loop.isCurrentLeader) {
        throw notLeaderError(leadership.leaderId);
      }
      return await operation();
    });
    this.#last = result.catch(() => undefined);
    return result;
  }

  /** Throws unless this node is the leader and can execute commands. */
  #checkLeader(): { readonly term: Term } {
    const { fence, leadership, sections } = this.#parts;
    const error = fence.error ??
      sections.checkCommand(createLevelLabelCommand());
    if (error !== undefined) throw error;
    if (leadership.role !== "leader") throw notLeaderError(leadership.leaderId);
    return { term: leadership.term };
  }

  /**
   * Waits until the entire log is applied. Its tail may contain a pin or a
   * level change from an earlier leader, or one whose outcome was reported as
   * unknown.
   */
  async #applyTail(): Promise<void> {
    const { pendingEntries, leadership: { term } } = this.#parts;
    const index = pendingEntries.lastIndex;
    if (index <= pendingEntries.applied.index) return;
    await new Promise((committed, reject) => {
      const failed = (error: ProglogError) =>
        reject(withOutcome(error, "not_done"));
      pendingEntries.wait({ index, term, committed, failed });
    });
  }
}

/**
 * Returns the error for a restore that would remove the pin. Older clients send
 * the backup's state without the target cluster's pin.
 */
function pinLossError(pin: number): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot restore the backup: that would remove the pin at feature level ${pin}; restore it with the CLI of version 0.3.0 or later`,
  );
}
