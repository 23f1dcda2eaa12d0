/**
 * Stores the base snapshot: the state at the start of the log, kept in the file
 * "base". A new base is made durable before any entry is dropped, so a crash
 * leaves either the old base or the new one. Changes run one at a time, and a
 * change is skipped if the base has already advanced past it.
 */
import { assert } from "../../assert.ts";
import { crc32InSteps } from "../../bytes/byte_steps.ts";
import { crc32 } from "../../bytes/crc32.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import type { Disk } from "../../env.ts";
import type { LogIndex } from "../../ids.ts";
import { type DamagedRange, describeDamage } from "../../log/damage.ts";
import { ProglogError } from "../../errors.ts";
import { damagedRangeError } from "../../log/log_errors.ts";
import type { Log } from "../../log/log.ts";
import type { ConfigurationEntry } from "../../raft/configuration.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { BASE_FILE_NAME, saveState } from "./applied_state_file.ts";
import { LossCorrector } from "./loss_corrector.ts";
import type { PendingEntries } from "./pending_entries.ts";
import { Replay } from "./replay.ts";
import type { DiskSpace } from "../disk_space.ts";
import type { ReplicaWatcher } from "../types.ts";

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
  recordDropped(
    ranges: readonly DamagedRange[],
    loss: { readonly needsFence: boolean },
  ): void;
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
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly base: AppliedState;
  readonly watcher: Pick<ReplicaWatcher, "warn">;
  readonly pendingEntries: PendingEntries;
  /** The applied state. */
  readonly sections: Sections;
}

/** Reads and advances the base snapshot of a replica. */
export class SnapshotStore {
  readonly #options: SnapshotStoreOptions;
  #base: AppliedState;
  #checksum: number;
  #lastChange: Promise<unknown> = Promise.resolve();

  constructor(options: SnapshotStoreOptions) {
    this.#options = options;
    this.#base = options.base;
    this.#checksum = crc32(options.base.sections);
  }

  /** The current base snapshot, which is durable. */
  get current(): AppliedState {
    return this.#base;
  }

  /** The CRC-32 of the sections of the current base snapshot. */
  get checksum(): number {
    return this.#checksum;
  }

  /** Saves a snapshot from the leader. The caller must reset the log next. */
  reset(state: AppliedState, space: DiskSpace): Promise<void> {
    return this.serialize(() => this.#save(state, space));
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
    return this.serialize(async () => {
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
   * voter may have, or whose loss would change the outcomes of later entries.
   */
  moveTo(
    index: LogIndex,
    { configurations, repair, space }: {
      readonly configurations: () => readonly ConfigurationEntry[];
      readonly repair: DamageRepair;
      readonly space: DiskSpace;
    },
  ): Promise<AppliedState | undefined> {
    return this.serialize(async () => {
      if (index <= this.#base.lastIncluded.index) return undefined;
      const { replay, corrector } = await this.#replayWithRepair(index, repair);
      const { lastReplayed, sections, damagedRanges } = replay;
      const { pendingEntries: { ends }, log, slicer } = this.#options;
      ends.preserveEnds(sections.logs, {
        at: lastReplayed,
        damagedRanges,
        getEndOffsets: (range) => log.findEndOffsets(range),
      });
      await corrector?.correct(replay);
      const configuration = configurations()
        .findLast((entry) => entry.index <= index);
      const state: AppliedState = {
        reason: "trimmed",
        lastIncluded: lastReplayed,
        configurations: configuration === undefined ? [] : [configuration],
        sections: await slicer.run(sections.encodeInSteps()),
      };
      await this.#save(state, space);
      if (corrector) repair.recordDropped(damagedRanges, corrector);
      for (const range of damagedRanges) {
        this.#options.watcher.warn?.(
          "dropped damaged entries: what they changed is lost, and repeated requests of producers in them can no longer be recognized",
          damagedRangeError(range),
          { damage: describeDamage(range) },
        );
      }
      for (const warning of corrector?.warnings ?? []) {
        this.#options.watcher.warn?.(warning);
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
  ): Promise<{ replay: Replay; corrector?: LossCorrector | undefined }> {
    let replay = await this.#createReplay();
    await replay.advanceGradually(this.#options, index);
    const [damaged] = replay.damagedRanges;
    if (damaged === undefined) return { replay };
    await repair.run();
    // Reading the evidence is expensive, and in vain while the damage must be kept.
    const corrector =
      this.#options.log.damage.ranges.some((range) => repair.isLost(range))
        ? await LossCorrector.create(this.#options, damaged.firstIndex)
        : undefined;
    const canSkip = (range: DamagedRange): boolean =>
      corrector !== undefined && repair.isLost(range);
    replay = await this.#createReplay(canSkip);
    replay.observer = corrector;
    await replay.advanceGradually(this.#options, index);
    if (replay.damagedRanges.length === 0) return { replay };
    const repairable = replay.hasStoppedAtDamage
      ? replay.damagedRanges.at(-1)
      : replay.damagedRanges.find((range) => !canSkip(range));
    if (repairable === undefined) return { replay, corrector };
    throw new ProglogError(
      "unavailable",
      `Cannot drop the damaged entries ${repairable.firstIndex} to ${repairable.lastIndex}: another node may have an intact copy`,
      { outcome: "not_done" },
    );
  }

  /** Returns a replay from the base, which skips the damage that `canSkip` accepts. */
  #createReplay(canSkip?: (range: DamagedRange) => boolean): Promise<Replay> {
    const { slicer, sections } = this.#options;
    return slicer.run(Replay.start(this.#base, sections, canSkip));
  }

  async #save(state: AppliedState, space: DiskSpace): Promise<void> {
    const { disk, directory, slicer } = this.#options;
    assert(
      state.lastIncluded.index >= this.#base.lastIncluded.index,
      "The base snapshot must not move backward",
    );
    const checksum = await slicer.run(crc32InSteps([state.sections]));
    await space.writeMetadata(
      state.sections.length,
      () => saveState(disk, { directory, name: BASE_FILE_NAME, slicer }, state),
    );
    this.#base = state;
    this.#checksum = checksum;
  }

  /** Runs an operation that changes or depends on the base, after all earlier ones. */
  serialize<T>(run: () => Promise<T>): Promise<T> {
    const change = this.#lastChange.then(run, run);
    this.#lastChange = change.catch(() => undefined);
    return change;
  }
}
