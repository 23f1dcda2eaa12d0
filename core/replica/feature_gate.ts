/**
 * Enforces the cluster's feature level on the leader. The level determines
 * which commands may be used, and an operator can pin it to keep a downgrade
 * possible. Released versions apply every committed command, so the leader must
 * check the level before it proposes one.
 *
 * Three operations depend on each other: raising the level, changing the pin, and
 * adding an older node. The gate runs them one at a time, each after all earlier
 * entries have been applied. Their checks therefore hold in the order of the log.
 * The gate also raises a new cluster to its initial level when it is first used
 * (core/cluster/features/feature_state.ts).
 */
import { completeUploadedState } from "../cluster/backup/backup_state.ts";
import {
  checkLevelIncrease,
  checkPin,
  checkRequestedLevel,
  checkUnpin,
  type Feature,
  FEATURES,
  findCommonLevel,
  findPin,
  type LevelLimits,
  type LevelVersion,
  type Pin,
} from "../cluster/features/feature_levels.ts";
import {
  createInitialLevelCommand,
  createLevelLabelCommand,
  createPinCommand,
  createRaiseLevelCommand,
} from "../cluster/features/feature_state.ts";
import { findNameFeature } from "../cluster/topics/name_features.ts";
import type { Command, CommandResult } from "../cluster/replicated_state.ts";
import { createPartCommands } from "../cluster/restore_state.ts";
import type { Sections } from "../cluster/sections.ts";
import { createContactCheck } from "../cluster/voter_set.ts";
import { ProglogError, withOutcome } from "../errors.ts";
import type { Term } from "../ids.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import { notLeaderError, rejectedError } from "./errors.ts";
import type { Proposals, ProposalsParts } from "./proposals/proposals.ts";
import type { ChangeOutcome, ReplicaOptions } from "./types.ts";
import type { FeatureLevelRaise } from "../cluster/features/level_raise.ts";
import { RESTORE } from "../cluster/section_tags.ts";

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

/** The feature level of a cluster as it is reported to operators. */
export interface FeatureStatus extends LevelVersion {
  readonly pin: Pin | undefined;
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
  /**
   * The applied index at which `poll` last looked for an initial level. It is
   * Infinity during an attempt to adopt that level, and once there is none.
   */
  #polledIndex = 0;

  constructor(parts: FeatureGateParts) {
    this.#parts = parts;
  }

  /** The level and the pin. A new cluster reports its initial level. */
  get status(): FeatureStatus {
    const { features } = this.#parts.sections;
    return {
      ...features.getLevelVersion(this.#effectiveLevel),
      pin: findPin(this.#limits),
    };
  }

  /** Reports whether an unapplied entry uses the section of a feature. */
  hasUnappliedUse({ section }: Pick<Command, "section">): boolean {
    return this.#parts.pendingEntries.hasCommand(section);
  }

  /**
   * Reports whether the pin and the known versions of the members allow a feature.
   * Any node can tell, but `require` may still fail while a member is down.
   */
  allows({ level }: Feature): boolean {
    if (level <= this.#parts.sections.features.level) return true;
    const { pin = Infinity, members } = this.#limits;
    return level <= Math.min(pin, findCommonLevel(members));
  }

  /**
   * Returns the raise that the use of a feature or a command would cause, if any. There
   * is none if `allows` is false, or if a new cluster starts at that level anyway.
   */
  planRaise(use: Feature | Command): FeatureLevelRaise | undefined {
    const { features } = this.#parts.sections;
    if (features.level === features.supportedLevel) return undefined;
    const feature = "bytes" in use ? this.#findFeature(use) : use;
    if (feature === undefined || feature.level <= features.level) {
      return undefined;
    }
    const previousLevel = this.#effectiveLevel;
    const { level, version: minVersion, name } = feature;
    if (level <= previousLevel || !this.allows(feature)) return undefined;
    return { previousLevel, level, minVersion, feature: name, done: false };
  }

  /** Returns the feature that a command uses, if any. */
  #findFeature(command: Command): Feature | undefined {
    const { sections } = this.#parts;
    if (command.section !== RESTORE) {
      return findNameFeature(sections.logs, command) ??
        sections.features.findFeature(command.section);
    }
    const preview = sections.restored.preview(command.bytes);
    if (preview === undefined || "ok" in preview) return undefined;
    const backup = sections.createEmpty();
    completeUploadedState(backup, preview.state);
    return backup.features.restoreRequirement;
  }

  /** The level, or the level that a new cluster would take if it were used now. */
  get #effectiveLevel(): number {
    const { level, initialLevel, supportedLevel } =
      this.#parts.sections.features;
    if (initialLevel === undefined) return level;
    const { pin = Infinity, members } = this.#limits;
    const allowedLevel = Math.min(
      pin,
      supportedLevel,
      findCommonLevel(members),
    );
    return Math.max(level, Math.min(initialLevel, allowedLevel));
  }

  /**
   * Raises a new cluster to its initial level once it is in use. Call it after
   * entries have been applied.
   */
  poll(): void {
    const { sections, pendingEntries: { applied }, loop } = this.#parts;
    if (applied.index <= this.#polledIndex || !loop.isCurrentLeader) return;
    const { index } = applied;
    this.#polledIndex = index;
    if (sections.isUnused) return;
    this.#polledIndex = Infinity;
    if (sections.features.initialLevel === undefined) return;
    // After a failure, the next applied entry causes another attempt.
    this.#runSerialized(() => this.#adoptInitialLevel())
      .catch(() => this.#polledIndex = index);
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
    const feature = this.#findFeature(command);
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
   * Raises the level, by default to the highest that this node supports, and
   * resolves to the level that results. A dry run only checks that it is
   * possible. Rejects like `require`.
   */
  raise(
    { level, dryRun }: {
      readonly level?: number | undefined;
      readonly dryRun: boolean;
    },
  ): Promise<LevelVersion> {
    const { features } = this.#parts.sections;
    return this.#runSerialized(async () => {
      const requested = level ?? features.supportedLevel;
      if (requested > features.supportedLevel) {
        throw unsupportedLevelError(requested, features);
      }
      const effectiveLevel = this.#effectiveLevel;
      const target = features.getLevelVersion(
        Math.max(requested, effectiveLevel),
      );
      const error = requested > effectiveLevel
        ? checkRequestedLevel(target, this.#limits)
        : undefined;
      if (error !== undefined) throw error;
      if (!dryRun) {
        await this.#raiseLevel({ ...target, name: "a requested level" });
      }
      return target;
    });
  }

  /**
   * Pins the feature level, by default at its current value. In a new cluster,
   * a lower pin also lowers the initial level. Rejects if the cluster cannot be
   * pinned at that level.
   */
  pin(level?: number): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    return this.#runSerialized(async () => {
      const pin = level ?? this.#effectiveLevel;
      const error = checkPin(pin, features);
      if (error !== undefined) throw error;
      await this.#limitInitialLevel(pin);
      const result = await proposals.execute(createPinCommand(pin));
      if (result.ok) return;
      const message =
        `Cannot pin the feature level: the pin needs a label of topic "default". ${result.message}`;
      throw rejectedError({ ...result, message });
    });
  }

  /**
   * Removes the pin, if there is one. Rejects while the flag of a member pins
   * the level.
   */
  unpin(): Promise<void> {
    return this.#runSerialized(async () => {
      const error = checkUnpin(this.#limits.members);
      if (error !== undefined) throw error;
      await this.#parts.proposals.execute(createPinCommand(undefined));
    });
  }

  /**
   * Calls `addMember`, unless the node does not support the cluster's current
   * feature level. A new cluster first lowers its initial level to what the
   * node allows.
   */
  admit(
    id: NodeId,
    addMember: () => Promise<ChangeOutcome>,
  ): Promise<ChangeOutcome> {
    const { options, sections: { features } } = this.#parts;
    const node = options.featureGate?.getMemberSupport(id);
    const allowedLevel = findCommonLevel(node === undefined ? [] : [node]);
    if (allowedLevel >= features.supportedLevel) return addMember();
    return this.#runSerialized(async () => {
      if ((node?.supportedLevel ?? Infinity) < features.level) {
        return { ok: false, reason: "too_old" };
      }
      await this.#limitInitialLevel(allowedLevel);
      return await addMember();
    });
  }

  /** Lowers the initial level of a new cluster to `level`, if it is higher. */
  async #limitInitialLevel(level: number): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    if ((features.initialLevel ?? 0) <= level) return;
    await proposals.execute(createInitialLevelCommand(level));
  }

  /**
   * Raises a new cluster to its initial level. The members need not be up: each
   * of them supported that level when it was added.
   */
  async #adoptInitialLevel(): Promise<void> {
    const { sections: { features }, proposals } = this.#parts;
    if (features.initialLevel === undefined) return;
    const target = features.getLevelVersion(this.#effectiveLevel);
    if (target.level > features.level) {
      await proposals.execute(createRaiseLevelCommand(target));
    }
    await proposals.execute(
      target.level === FEATURES.queues.level
        ? createLevelLabelCommand()
        : createInitialLevelCommand(undefined),
    );
  }

  /**
   * Executes a restore command. The state in the backup may require a higher
   * level.
   */
  async #restore(command: Command): Promise<CommandResult> {
    const { sections, proposals, options } = this.#parts;
    const preview = sections.restored.preview(command.bytes);
    if (preview === undefined) return await proposals.execute(command);
    if ("ok" in preview) return preview;
    const backup = sections.createEmpty();
    const missingBytes = completeUploadedState(backup, preview.state);
    const { pin } = sections.features;
    if (pin !== undefined && backup.features.pin !== pin) {
      throw pinLossError(pin);
    }
    const installsAccess = backup.access.revision > 0 &&
      sections.access.revision === 0;
    // Anyone could otherwise store a credential that becomes valid when TLS is enabled.
    if (installsAccess && options.featureGate?.isInsecure?.()) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot restore the backup: it contains access, which an agent with --insecure cannot enforce; run the agent with TLS, or restore the topics with --topic",
      );
    }
    await this.#raiseLevel(backup.features.restoreRequirement);
    const parts = createPartCommands(missingBytes, {
      backup: sections.restored.backup,
      position: preview.state.length,
    });
    for (const part of parts) {
      const result = await proposals.execute(part);
      if (!result.ok) return result;
    }
    const result = await proposals.execute(command);
    // Older clients send the pin of the cluster from which they took the backup.
    if (sections.features.pin !== pin) {
      await proposals.execute(createPinCommand(pin));
    }
    return result;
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
    await this.#adoptInitialLevel();
    if (feature.level <= features.level) return;
    const error = checkLevelIncrease(feature, this.#limits);
    if (error !== undefined) throw error;
    await proposals.execute(createRaiseLevelCommand(feature));
    options.featureGate?.onRaised(feature);
    this.#proposeMissingLevelLabel();
  }

  /** The stored pin, and what is known about each member, including learners. */
  get #limits(): LevelLimits {
    const { sections: { features }, options, loop } = this.#parts;
    const { status } = loop.raft;
    const isResponsive = createContactCheck(status);
    const self = {
      supportedLevel: features.supportedLevel,
      pinnedLevel: options.featureGate?.pinnedLevel,
      isUp: true,
    };
    const members = status.configuration.members.map(({ id, name }) => {
      const { supportedLevel, pinnedLevel, isUp = false } = id === status.id
        ? self
        : options.featureGate?.getMemberSupport(id) ?? {};
      return {
        name,
        supportedLevel,
        pinnedLevel,
        isUp: isUp && isResponsive(id),
      };
    });
    return { pin: features.pin, members };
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

function unsupportedLevelError(
  level: number,
  { supportedLevel }: { readonly supportedLevel: number },
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot raise the feature level to ${level}: the leader's version supports levels up to ${supportedLevel}`,
    { details: { kind: "feature_pin_range" } },
  );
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
