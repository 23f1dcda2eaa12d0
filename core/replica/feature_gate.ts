/**
 * Enforces the cluster's feature level on the leader. The level determines
 * which commands may be used, and an operator can pin it to keep a downgrade
 * possible. Released versions apply every committed command, so the leader must
 * check the level before it proposes one.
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
  #lastOperation: Promise<unknown> = Promise.resolve();
  /**
   * The term in which `#proposeMissingLevelLabel` proposed its command. It is
   * set while the command is in flight and after it was rejected.
   */
  #levelLabelTerm: Term | undefined;

  constructor(parts: FeatureGateParts) {
    this.#parts = parts;
  }

  /**
   * Executes a command, first raising the feature level if the command requires
   * it.
   */
  execute(command: Command): Promise<CommandResult> {
    const { sections: { features }, proposals } = this.#parts;
    this.#proposeMissingLevelLabel();
    if (command.section === RESTORE) {
      return this.#runSerialized(() => this.#restore(command));
    }
    const feature = features.findFeature(command.section);
    if (feature !== undefined && feature.level > features.level) {
      return this.#runSerialized(() => this.#raiseAndExecute(feature, command));
    }
    return proposals.execute(command);
  }

  /**
   * Raises the cluster to the level of `feature`, if necessary. Rejects if the
   * pin or a member forbids the level, or if the command cannot be committed.
   */
  async require(feature: Feature): Promise<void> {
    if (feature.level <= this.#parts.sections.features.level) return;
    await this.#runSerialized(() => this.#raiseLevel(feature));
  }

  /**
   * Pins the feature level, by default at its current value. Rejects if the
   * cluster cannot be pinned at that level.
   */
  pin(level?: number): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    return this.#runSerialized(async () => {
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
    await this.#runSerialized(() =>
      proposals.execute(createPinCommand(undefined))
    );
  }

  /**
   * Calls `addMember`, unless the node does not support the cluster's current
   * feature level.
   */
  admit(
    id: NodeId,
    addMember: () => Promise<ChangeOutcome>,
  ): Promise<ChangeOutcome> {
    const { options, sections: { features } } = this.#parts;
    const level = options.featureGate?.getMemberSupport(id)?.supportedLevel;
    if (level === undefined || level >= features.supportedLevel) {
      return addMember();
    }
    return this.#runSerialized(async () =>
      level < features.level
        ? { ok: false, reason: "too_old" }
        : await addMember()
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
    return await this.#raiseAndExecute(
      backup.features.restoreRequirement,
      command,
    );
  }

  async #raiseAndExecute(
    feature: Feature,
    command: Command,
  ): Promise<CommandResult> {
    await this.#raiseLevel(feature);
    return await this.#parts.proposals.execute(command);
  }

  async #raiseLevel(feature: Feature): Promise<void> {
    const { sections: { features }, proposals, options } = this.#parts;
    if (feature.level <= features.level) return;
    this.#checkRaise(feature);
    await proposals.execute(createRaiseLevelCommand(feature));
    options.featureGate?.onRaised(feature);
    this.#proposeMissingLevelLabel();
  }

  /**
   * Throws if the pin or any member (including learners) prevents raising the
   * level for `feature`.
   */
  #checkRaise(feature: Feature): void {
    const { sections: { features }, options, loop } = this.#parts;
    const { status } = loop.raft;
    const isResponsive = createContactCheck(status);
    const members = status.configuration.members.map(({ id, name }) => {
      const { supportedLevel, isUp = false } = id === status.id
        ? { supportedLevel: features.supportedLevel, isUp: true }
        : options.featureGate?.getMemberSupport(id) ?? {};
      return { name, supportedLevel, isUp: isUp && isResponsive(id) };
    });
    const error = checkLevelIncrease(feature, { pin: features.pin, members });
    if (error !== undefined) throw error;
  }

  /**
   * Proposes the log label that records feature level 2, if it is missing.
   * Version 0.2.0 wrote no such label, and the level is then inferred from the
   * existence of queues. The label must therefore precede the next command,
   * which might delete the last queue.
   */
  #proposeMissingLevelLabel(): void {
    const { sections, proposals, leadership: { term }, loop } = this.#parts;
    if (!sections.features.lacksLevelLabel || this.#levelLabelTerm === term) {
      return;
    }
    if (!loop.isCurrentLeader) return;
    this.#levelLabelTerm = term;
    // If the label fails to commit, the next command retries.
    const allowRetry = () => this.#levelLabelTerm = undefined;
    proposals.execute(createLevelLabelCommand())
      .then(({ ok }) => ok && allowRetry(), allowRetry);
  }

  /**
   * Runs an operation after all earlier ones have ended and their entries have
   * been applied.
   */
  #runSerialized<T>(operation: () => Promise<T>): Promise<T> {
    const result = this.#lastOperation.then(async () => {
      const { term } = this.#checkLeader();
      await this.#waitUntilLogApplied();
      const { loop, leadership } = this.#parts;
      if (this.#checkLeader().term !== term || !loop.isCurrentLeader) {
        throw notLeaderError(leadership.leaderId);
      }
      return await operation();
    });
    this.#lastOperation = result.catch(() => undefined);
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
  async #waitUntilLogApplied(): Promise<void> {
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
