/**
 * Brings a cluster to the feature level of this release, by the rule of
 * upgrade_rule.ts, and rejects writes until it is there. This is the only check of the
 * level on the write path: all other code may assume the current level.
 */
import {
  createPinCommand,
  createRaiseLevelCommand,
} from "../../cluster/features/feature_state.ts";
import { tryDecodeLogCommand } from "../../cluster/logs/log_commands.ts";
import type { Command, CommandResult } from "../../cluster/replicated_state.ts";
import { FEATURE_LEVEL, STREAM_BASES } from "../../cluster/section_tags.ts";
import type { Sections } from "../../cluster/sections.ts";
import { CONTACT_TIMEOUT_MS } from "../../cluster/voter_set.ts";
import { isPinCommand } from "../../cluster/features/pin.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { Member } from "../../raft/configuration.ts";
import type { PeerStatus } from "../../raft/status.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { notLeaderError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { ReplicaOptions } from "../types.ts";
import {
  decideUpgrade,
  describeUpgradeStep,
  type UpgradeMember,
  type UpgradeStep,
} from "./upgrade_rule.ts";

/** The interval between decisions, whose facts change without a turn of the loop. */
const POLL_INTERVAL_MS = 20;

/** The dependencies of `LevelUpgrade`. */
export interface LevelUpgradeParts {
  readonly options: Pick<
    ReplicaOptions,
    "clock" | "scheduler" | "raft" | "upgrade" | "watcher"
  >;
  readonly sections: Sections;
  readonly loop: ReplicaLoop;
  readonly execute: (command: Command) => Promise<CommandResult>;
}

/** The state of the upgrade during one term of this node's leadership. */
interface Attempt {
  readonly term: number;
  readonly startedMs: number;
  step: UpgradeStep;
  /** The number of transfers that were started, which selects the next successor. */
  transferCount: number;
  isBusy: boolean;
  /** The error with which the last raise failed, if it did. */
  failure: ProglogError | undefined;
}

/** Raises the level or hands leadership back, while this node leads below its level. */
export class LevelUpgrade {
  readonly #parts: LevelUpgradeParts;
  #attempt: Attempt | undefined;
  #cancelTimer: (() => void) | undefined;
  #isStopped = false;

  constructor(parts: LevelUpgradeParts) {
    this.#parts = parts;
    parts.loop.addTurnListener(() => this.#poll());
  }

  /** The reason why this leader accepts no writes, or undefined if it does or follows. */
  get obstacle(): string | undefined {
    const attempt = this.#attempt;
    if (attempt === undefined || !this.#isDue) return undefined;
    return attempt.step.kind === "raise" && attempt.failure !== undefined
      ? `the raise has failed: ${attempt.failure.message}`
      : describeUpgradeStep(attempt.step);
  }

  /** The error with which a leader rejects records, if it is below the current level. */
  get error(): ProglogError | undefined {
    const { features } = this.#parts.sections;
    if (features.isCurrent) return undefined;
    const { obstacle } = this;
    // A new leader may yet find the raise among the entries of earlier terms.
    if (obstacle === undefined) return notLeaderError(undefined);
    return new ProglogError(
      "unavailable",
      `Cannot write before the feature level rises from ${features.level} to ${features.supportedLevel}: ${obstacle}`,
      { outcome: "not_done", details: { kind: "upgrade_pending" } },
    );
  }

  /** Like `error`, for a command. Trims and the steps of the upgrade are allowed. */
  checkCommand(command: Command): ProglogError | undefined {
    const { error } = this;
    if (error === undefined) return undefined;
    // The trim of a stream first saves the stream's producers.
    const isAllowed = command.section === FEATURE_LEVEL ||
      command.section === STREAM_BASES ||
      isPinCommand(command) || tryDecodeLogCommand(command)?.kind === "trim";
    return isAllowed ? undefined : error;
  }

  /** Whether this leader is about to reach the current level without an operator. */
  get isRaising(): boolean {
    const attempt = this.#attempt;
    return this.#isDue && attempt?.failure === undefined &&
      (attempt === undefined || attempt.step.kind === "raise");
  }

  /** Ends the upgrade. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  get #isDue(): boolean {
    const { sections, loop } = this.#parts;
    return !sections.features.isCurrent && loop.isCurrentLeader;
  }

  #poll(): void {
    if (!this.#isDue || this.#isStopped) return;
    const { options: { clock, scheduler }, loop } = this.#parts;
    const { term } = loop.leadership;
    const step = this.#decide();
    if (this.#attempt?.term !== term) {
      this.#attempt = {
        term,
        startedMs: clock.monotonicMs(),
        step,
        transferCount: 0,
        isBusy: false,
        failure: undefined,
      };
    }
    const attempt = this.#attempt;
    attempt.step = step;
    if (this.#cancelTimer !== undefined) return;
    this.#cancelTimer = scheduler.after(POLL_INTERVAL_MS, () => {
      this.#cancelTimer = undefined;
      loop.wake();
    });
    if (attempt.isBusy || loop.raft.status.transferTo !== undefined) return;
    attempt.isBusy = true;
    this.#takeStep(attempt).catch((error) => {
      if (!isProglogError(error)) {
        return this.#parts.options.watcher.failed(error);
      }
      attempt.failure = error;
    }).finally(() => attempt.isBusy = false);
  }

  #decide(): UpgradeStep {
    const { options, sections, loop } = this.#parts;
    const { features } = sections;
    const { configuration, peers } = loop.raft.status;
    const pin = options.upgrade?.pinnedLevel ?? features.pin ?? Infinity;
    return decideUpgrade({
      members: configuration.members.map((member) =>
        this.#describe(member, peers.find(({ id }) => id === member.id))
      ),
      isPinned: pin < features.supportedLevel,
      isDamaged: sections.isSuspended,
    });
  }

  /** Describes a member. Only the leader itself has no `peer`. */
  #describe(
    { id, name, role }: Member,
    peer: PeerStatus | undefined,
  ): UpgradeMember {
    const member = { id, name, isVoter: role === "voter" };
    if (peer === undefined) {
      const self = { release: "current", contact: "responds" } as const;
      return { ...member, ...self, isDrained: false };
    }
    const { options, sections: { features } } = this.#parts;
    const announced = options.upgrade?.findMember(id);
    const isAbsent = announced?.hasStopped ||
      peer.silentMs > CONTACT_TIMEOUT_MS;
    const isCurrent =
      (announced?.supportedLevel ?? 0) >= features.supportedLevel;
    return {
      ...member,
      release: isCurrent ? "current" : announced ? "older" : "unknown",
      contact: isAbsent ? "absent" : peer.isHeard ? "responds" : "awaited",
      isDrained: announced?.isDrained ?? false,
    };
  }

  async #takeStep(attempt: Attempt): Promise<void> {
    const { step } = attempt;
    if (step.kind === "raise") return await this.#raise();
    if (step.kind === "wait") return;
    const { options, loop } = this.#parts;
    // The last older member has usually made this node the leader because it is
    // stopping. It would ignore the transfer, which delays the raise until it expires.
    const graceMs = step.hasMajority ? getElectionTimeoutMs(options) / 2 : 0;
    if (options.clock.monotonicMs() < attempt.startedMs + graceMs) return;
    // The successors take turns, because one may be unable to lead.
    const { id } = step
      .successors[attempt.transferCount++ % step.successors.length]!;
    await loop.call((raft, nowMs) => raft.transferLeadership(id, nowMs));
  }

  async #raise(): Promise<void> {
    const { options, sections: { features }, execute } = this.#parts;
    const previousLevel = features.level;
    // Only this node's --feature-level-pin can have overruled a lower stored pin.
    if ((features.pin ?? Infinity) < features.supportedLevel) {
      await execute(createPinCommand(undefined));
    }
    await execute(createRaiseLevelCommand(features.supported));
    options.upgrade?.onRaised(previousLevel, features.supported);
  }
}
