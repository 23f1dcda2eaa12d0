/**
 * Stores the base snapshot: the state at the start of the log, kept in the file
 * "base". A new base is made durable before any entry is dropped, so a crash
 * leaves either the old base or the new one. Changes run one at a time, and a
 * change is skipped if the base has already advanced past it.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Disk, Scheduler } from "../../env.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";
import { ProglogError } from "../../errors.ts";
import { damagedRangeError } from "../../log/log_errors.ts";
import type { Log } from "../../log/log.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import { sleep } from "../../timing/time.ts";
import { BASE_FILE_NAME, saveState } from "./applied_state_file.ts";
import type { EndOffsetTracker } from "./end_offsets.ts";
import { Replay } from "./replay.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaWatcher } from "../types.ts";

/** The number of entries replayed before yielding to other work. */
const ENTRIES_PER_YIELD = 256;

/** The repair operations needed before damaged entries are dropped. */
export interface DamageRepair {
  /**
   * Runs a repair round. Resolves once every known damaged range has been
   * attempted.
   */
  run(): Promise<void>;
  /** Reports whether no other voter has an intact copy of the range. */
  isLost(range: DamagedRange): boolean;
  /**
   * Records that the base snapshot has advanced past these ranges without
   * applying their entries.
   */
  recordDropped(ranges: readonly DamagedRange[]): void;
  /**
   * Called with a peer's base snapshot if all records before it have been
   * deleted.
   */
  onPeerBase: (base: AppliedState) => void;
}

/** The dependencies of `SnapshotStore`. */
export interface SnapshotStoreOptions {
  readonly disk: Disk;
  readonly directory: string;
  readonly scheduler: Scheduler;
  readonly log: Log;
  readonly base: AppliedState;
  readonly watcher: Pick<ReplicaWatcher, "warn">;
  readonly ends: EndOffsetTracker;
  /** Returns an empty replicated state. */
  readonly createSections: () => Sections;
}

/** Reads and advances the base snapshot of a replica. */
export class SnapshotStore {
  readonly #options: SnapshotStoreOptions;
  #base: AppliedState;
  #lastChange: Promise<unknown> = Promise.resolve();

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
    this.#base = options.base;
  }

  /** The current base snapshot, which is durable. */
  get current(): AppliedState {
    return this.#base;
  }

  /** Saves a snapshot from the leader. The caller must reset the log next. */
  reset(state: AppliedState, space: DiskSpace): Promise<void> {
    return this.#serialize(() => this.#save(state, space));
  }

  /**
   * Saves a peer's base snapshot, whose last entry must be committed on this
   * node. Resolves to the new base, or to undefined if the current base is at
   * least as new.
   */
  adopt(
    base: AppliedState,
    space: DiskSpace,
  ): Promise<AppliedState | undefined> {
    return this.#serialize(async () => {
      if (base.lastIncluded.index <= this.#base.lastIncluded.index) {
        return undefined;
      }
      const state: AppliedState = { ...base, reason: "trimmed" };
      await this.#save(state, space);
      return state;
    });
  }

  /**
   * Advances the base to `index`, which must be applied and durable. Resolves
   * to the new base, or to undefined if the base is already at or past `index`.
   * Rejects with `unavailable` if that would drop damaged entries that another
   * voter may have.
   */
  moveTo(
    index: LogIndex,
    { configurations, repair, space }: {
      readonly configurations: () => readonly ConfigurationEntry[];
      readonly repair: DamageRepair;
      readonly space: DiskSpace;
    },
  ): Promise<AppliedState | undefined> {
    return this.#serialize(async () => {
      if (index <= this.#base.lastIncluded.index) return undefined;
      const { lastReplayed, sections, damagedRanges } = await this
        .#replayWithRepair(
          index,
          repair,
        );
      const { ends, log } = this.#options;
      ends.preserveEnds(sections.logs, {
        at: lastReplayed,
        damagedRanges,
        getEndOffsets: (range) => log.findEndOffsets(range),
      });
      const configuration = configurations()
        .findLast((entry) => entry.index <= index);
      const state: AppliedState = {
        reason: "trimmed",
        lastIncluded: lastReplayed,
        configurations: configuration === undefined ? [] : [configuration],
        sections: sections.encode(),
      };
      await this.#save(state, space);
      if (damagedRanges.length > 0) repair.recordDropped(damagedRanges);
      for (const range of damagedRanges) {
        this.#options.watcher.warn?.(
          "dropped damaged entries: what they changed is lost, and repeated requests of producers in them can no longer be recognized",
          damagedRangeError(range),
          { damage: describeDamage(range) },
        );
      }
      return state;
    });
  }

  /**
   * Replays up to `index`, repairing damage first. Only permanently lost ranges
   * are skipped.
   */
  async #replayWithRepair(
    index: LogIndex,
    repair: DamageRepair,
  ): Promise<Replay> {
    const firstAttempt = await this.#replayTo(index);
    if (!firstAttempt.hasStoppedAtDamage) return firstAttempt;
    await repair.run();
    const replay = await this.#replayTo(index, (range) => repair.isLost(range));
    const repairable = replay.damagedRanges.find((range) =>
      !repair.isLost(range)
    );
    if (repairable === undefined) return replay;
    throw new ProglogError(
      "unavailable",
      `Cannot drop the damaged entries ${repairable.firstIndex} to ${repairable.lastIndex}: another node may have an intact copy`,
      { outcome: "not_done" },
    );
  }

  /**
   * Rebuilds the state as of `index` from the base. Skips the damaged ranges
   * that `canSkip` accepts, so that they do not stay in the log forever.
   */
  async #replayTo(
    index: LogIndex,
    canSkip?: (range: DamagedRange) => boolean,
  ): Promise<Replay> {
    const { createSections } = this.#options;
    const replay = new Replay(this.#base, createSections(), canSkip);
    while (replay.lastReplayed.index < index && !replay.hasStoppedAtDamage) {
      const to = Math.min(index, replay.lastReplayed.index + ENTRIES_PER_YIELD);
      const coldRead = replay.advanceOneBatch(this.#options.log, logIndex(to));
      await (coldRead?.cold ?? sleep(this.#options.scheduler, 0));
    }
    return replay;
  }

  async #save(state: AppliedState, space: DiskSpace): Promise<void> {
    const { disk, directory } = this.#options;
    assert(
      state.lastIncluded.index >= this.#base.lastIncluded.index,
      "The base snapshot must not move backward",
    );
    await space.writeMetadata(
      state.sections.length,
      () => saveState(disk, { directory, name: BASE_FILE_NAME }, state),
    );
    this.#base = state;
  }

  /** Runs a change of the base after all earlier ones. */
  #serialize<T>(run: () => Promise<T>): Promise<T> {
    const change = this.#lastChange.then(run, run);
    this.#lastChange = change.catch(() => undefined);
    return change;
  }
}
