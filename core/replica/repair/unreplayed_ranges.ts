/**
 * Tracks the damaged entries that could not be replayed at startup. The applied
 * state lacks their effects: producer sequence numbers, commands and possibly
 * membership changes. Until they are repaired or dropped, the replica executes
 * no commands, writes no checkpoints and restricts its campaigning. Afterwards
 * the state is rebuilt by replaying the log.
 *
 * Rules for campaigning:
 * 1. A sole voter may lead despite one damaged entry. Even if that entry was a
 *    membership change, every majority of the new configuration includes this
 *    node.
 * 2. A longer range may hide several changes, so the node may not lead unless a
 *    later entry holds a configuration.
 * 3. If every other member has the same damage, no node has a more complete
 *    state. This node may then lead, but cannot deduplicate the requests in
 *    that range.
 */
import type { Sections } from "../../cluster/sections.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import { requestFence } from "../../cluster/transactions/fence_label.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { voterIds } from "../../raft/configuration.ts";
import type { Abstention } from "../../raft/state.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import { Replay } from "../stored/replay.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";

/** The number of entries replayed before yielding to other work. */
const ENTRIES_PER_YIELD = 256;

/** The dependencies of `UnreplayedRanges`. */
export interface UnreplayedRangesParts {
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly pendingEntries: PendingEntries;
  readonly sections: Sections;
  /** The state from which the log was replayed at startup. */
  readonly replayedFrom: AppliedState;
  /** Returns the base snapshot, which is the state at the start of the log. */
  readonly getBase: () => AppliedState;
  readonly loop: ReplicaLoop;
  readonly isDamagedEverywhere: (range: DamagedRange) => boolean;
  readonly onFailure: (cause: unknown) => void;
}

/** The damaged ranges that are missing from the applied state. */
export class UnreplayedRanges {
  readonly #parts: UnreplayedRangesParts;
  #ranges: readonly DamagedRange[];
  #isRebuilding = false;
  /** Whether the base requests a recovery fence that a later checkpoint lacks. */
  #needsFence = false;
  /** The restriction on campaigning that was last reported to Raft. */
  #reportedAbstention: Abstention;

  constructor(parts: UnreplayedRangesParts, ranges: readonly DamagedRange[]) {
    this.#parts = parts;
    this.#ranges = ranges;
    this.#reportedAbstention = this.computeAbstention();
  }

  /** Whether the applied state is complete. */
  get isEmpty(): boolean {
    return this.#ranges.length === 0;
  }

  /** Whether another member may have entries that the applied state lacks. */
  get isRepairable(): boolean {
    return !this.#ranges.every(this.#parts.isDamagedEverywhere);
  }

  /** The ranges that were not replayed. */
  get ranges(): readonly DamagedRange[] {
    return this.#ranges;
  }

  /**
   * A description of the consequences for operators, or "" if the state is
   * complete.
   */
  get riskDescription(): string {
    if (this.isEmpty) return "";
    const { configuration, id } = this.#parts.loop.raft.status;
    const isAlone = voterIds(configuration).every((voter) => voter === id);
    const abstention = this.computeAbstention();
    const rangeList = this.#ranges.map(({ firstIndex, lastIndex }) =>
      `${firstIndex} to ${lastIndex}`
    ).join(", ");
    if (
      abstention === "none" ||
      (abstention === "unless_alone" && isAlone)
    ) {
      const { sections, pendingEntries } = this.#parts;
      const retentionNote = pendingEntries.mayHaveMissedLimits
        ? "; retention has stopped"
        : "";
      const suspensionNote = sections.isSuspended
        ? `${retentionNote}, and no command is executed until they are repaired or trimmed`
        : "";
      return `repeated requests of producers in the damaged entries ${rangeList} can no longer be recognized${suspensionNote}`;
    }
    const membershipNote = abstention === "always"
      ? ", which may hold membership changes,"
      : "";
    return `this node may not lead until the damaged entries ${rangeList}${membershipNote} are repaired`;
  }

  /**
   * Returns the restriction on this node's campaigning, according to the rules
   * in the file header.
   */
  computeAbstention(): Abstention {
    const { pendingEntries } = this.#parts;
    const lastIndexes = new Set<number>(
      this.#ranges.map(({ lastIndex }) => lastIndex),
    );
    // Damage that crosses the end of a segment is one range in each segment.
    const mayHideMembershipChanges = this.#ranges.some((range) =>
      (range.lastIndex > range.firstIndex ||
        lastIndexes.has(range.firstIndex - 1)) &&
      !pendingEntries.configurations.some(({ index }) =>
        index > range.lastIndex
      )
    );
    if (mayHideMembershipChanges) return "always";
    return this.isRepairable ? "unless_alone" : "none";
  }

  /**
   * Adds ranges that the base snapshot has skipped, so that the state is
   * rebuilt without them.
   */
  add(
    ranges: readonly DamagedRange[],
    { needsFence }: { readonly needsFence: boolean },
  ): void {
    this.#needsFence ||= needsFence;
    this.#ranges = [...ranges, ...this.#ranges];
    this.start();
  }

  /**
   * Runs `check` after each iteration of the event loop, until the state is
   * complete.
   */
  start(): void {
    this.#parts.loop.addTurnListener(this.check);
  }

  /**
   * Rebuilds the state if no damaged range remains. Otherwise updates Raft's
   * abstention.
   */
  readonly check = (): void => {
    if (this.isEmpty) this.#parts.loop.removeTurnListener(this.check);
    if (this.isEmpty || this.#isRebuilding) return;
    const { log, getBase, onFailure } = this.#parts;
    const remaining = this.#ranges.filter(({ lastIndex }) =>
      lastIndex > getBase().lastIncluded.index
    );
    if (remaining.some((range) => isDamaged(log, range))) {
      this.#ranges = remaining;
      return this.#reportAbstention();
    }
    this.#isRebuilding = true;
    this.#rebuildState().catch(onFailure).finally(() => {
      this.#isRebuilding = false;
    });
  };

  #reportAbstention(): void {
    const abstention = this.computeAbstention();
    if (abstention === this.#reportedAbstention) return;
    this.#reportedAbstention = abstention;
    this.#parts.loop.call((raft) => raft.abstain(abstention))
      .catch(() => undefined);
  }

  /**
   * Rebuilds the replicated state by replaying the log, yielding periodically.
   */
  async #rebuildState(): Promise<void> {
    const { pendingEntries, loop, slicer } = this.#parts;
    let replay = await this.#createReplay();
    // Newly found damage ends the replay early, which `#finishReplay` detects.
    while (
      !replay.hasStoppedAtDamage &&
      pendingEntries.applied.index - replay.lastReplayed.index >
        ENTRIES_PER_YIELD
    ) {
      if (!this.#canContinue(replay)) {
        replay = await this.#createReplay();
        continue;
      }
      const to = logIndex(replay.lastReplayed.index + ENTRIES_PER_YIELD);
      const coldRead = await slicer.run(
        replay.advanceOneBatch(this.#parts.log, to),
      );
      await (coldRead?.cold ?? slicer.nextTurn("maintenance"));
    }
    await loop.call((raft) => {
      if (!this.#finishReplay(replay)) return;
      raft.restoreConfigurations(
        replay.configurations,
        replay.lastReplayed.index,
      );
      this.#reportedAbstention = "none";
      raft.abstain("none");
    }).catch(() => undefined);
  }

  /**
   * Completes the replay and installs its state, and reports whether it
   * succeeded. Must run in the event loop so that no entry is applied
   * concurrently.
   */
  #finishReplay(replay: Replay): boolean {
    const { pendingEntries, log } = this.#parts;
    const { index } = pendingEntries.applied;
    // A truncation may have removed the end of a range.
    const isApplied = this.#ranges.every(({ lastIndex }) =>
      Math.min(lastIndex, log.lastIndex) <= index
    );
    if (!isApplied || !this.#canContinue(replay)) return false;
    replay.advanceTo(log, logIndex(index));
    // The replay found new damage, so its state is incomplete too.
    if (replay.damagedRanges.length > 0) this.#ranges = replay.damagedRanges;
    if (
      replay.damagedRanges.length > 0 || replay.lastReplayed.index !== index
    ) {
      return false;
    }
    pendingEntries.replaceState(replay);
    this.#ranges = [];
    this.#needsFence = false;
    return true;
  }

  async #createReplay(): Promise<Replay> {
    const { replayedFrom, getBase, sections, slicer } = this.#parts;
    const isBaseNewer =
      replayedFrom.lastIncluded.index < getBase().lastIncluded.index;
    const from = isBaseNewer ? getBase() : replayedFrom;
    const replay = await slicer.run(Replay.start(from, sections));
    if (this.#needsFence) requestFence(replay.sections.logs);
    return replay;
  }

  /**
   * Reports whether the replay's next entry is still in the log. Retention may
   * have dropped it.
   */
  #canContinue({ lastReplayed }: Replay): boolean {
    return lastReplayed.index + 1 >= this.#parts.log.firstIndex;
  }
}

function isDamaged(
  log: Log,
  range: { readonly firstIndex: LogIndex; readonly lastIndex: LogIndex },
): boolean {
  return log.damage.firstFrom(range.firstIndex) <= range.lastIndex;
}
