/**
 * Frees disk space by dropping the oldest segments once committed entries show
 * that they hold no live records, or packs hold all of those. The base snapshot
 * (the replicated state at the start of the log) is advanced and synced first,
 * and then the files are removed. This file never changes the start offset of a
 * log.
 *
 * A record is live until it is deleted. An entry or segment is dead if it holds
 * no live records that are not in packs.
 */
import { assert } from "../../assert.ts";
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { SEGMENT_HEADER_BYTES } from "../../log/segment/segment_header.ts";
import type { DiskSpace } from "../disk_space.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { stoppingError } from "../errors.ts";
import type { ReplicaLoop } from "../loop/replica_loop.ts";
import type { MissingRecords } from "../health/missing_records.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { Repair } from "../repair/repair.ts";
import type { StorageReports } from "../health/storage_reports.ts";
import type { Checkpoints } from "../stored/checkpoints.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { PendingEntries } from "../stored/pending_entries.ts";
import type { SnapshotStore } from "../stored/snapshot_store.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";

/**
 * Minimum size of the active segment, as a fraction of the log, for it to be
 * sealed when space is short.
 */
const SEAL_FRACTION_MIN = 1 / 16;
/**
 * Minimum size of the active segment for it to be sealed when space is short,
 * capped at a quarter of the segment size.
 */
const SEAL_BYTES_MIN = 1024 * 1024;

/** The origin of a removal of segments. A request has a deadline, and cannot wait long. */
export type DropCaller = "task" | "request";

/** The dependencies of `SegmentReclaimer`. */
export interface SegmentReclaimerParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly snapshots: SnapshotStore;
  readonly pendingEntries: PendingEntries;
  readonly sections: Sections;
  readonly view: ReplicaLogView;
  readonly loop: ReplicaLoop;
  readonly space: DiskSpace;
  readonly missing: MissingRecords;
  readonly reports: StorageReports;
  readonly repair: Repair;
  readonly manifests: ManifestStore;
  readonly checkpoints: Checkpoints;
  readonly installer: { readonly isResetting: boolean };
  readonly tasks: TaskScheduler;
  readonly onFailure: (cause: unknown) => void;
}

/** Drops the segments that hold no live records. */
export class SegmentReclaimer {
  /** Called when the size of the log or the free space may have changed. */
  onMaintained: () => void = () => {};
  /**
   * Gives the backup time to upload the entries up to an index before they are
   * dropped. It returns undefined if there is no need to wait.
   */
  awaitBackup: (
    getIndex: () => number,
    caller: DropCaller,
  ) => Promise<void> | undefined = () => undefined;
  readonly #parts: SegmentReclaimerParts;
  /** The total number of bytes written at which disk space is next checked. */
  #nextCheckAtBytes = 0;
  readonly #task: Task;
  #isStopped = false;
  /** The last queued segment operation. Operations run one at a time. */
  #lastOperation: Promise<unknown> = Promise.resolve();

  constructor(parts: SegmentReclaimerParts) {
    this.#parts = parts;
    this.#task = parts.tasks.add({
      name: "segment removal",
      run: () => this.#maintain(),
      getIntervalMs: () => this.#urgentIntervalMs,
    });
    parts.repair.onPeerBase = (base) => {
      this.#serialize(() => this.#adoptPeerBase(base)).catch(
        ignoreReportedError,
      );
    };
  }

  /**
   * Checks disk space after each segment's worth of writes. Called after each
   * iteration of the event loop with the total number of bytes written.
   */
  handleWrites(totalBytes: number): void {
    if (totalBytes < this.#nextCheckAtBytes) return;
    const { options: { config }, space } = this.#parts;
    this.#nextCheckAtBytes = totalBytes + config.segmentBytesMax;
    space.check();
    this.onMaintained();
  }

  /** Requests a search for dead segments. */
  wake(): void {
    this.#task.wake();
  }

  /** Requests the next search early if space is low. */
  wakeIfUrgent(): void {
    this.#task.wake(this.#urgentIntervalMs ?? Infinity);
  }

  /** The interval between searches while space is low, or else undefined. */
  get #urgentIntervalMs(): number | undefined {
    const { reports, options } = this.#parts;
    return reports.isLowOnSpace ? getElectionTimeoutMs(options) / 2 : undefined;
  }

  /** Drops dead segments, and prepares for packing others. */
  async #maintain(): Promise<void> {
    const { reports, space } = this.#parts;
    if (reports.isLowOnSpace && this.#isActiveSegmentLarge) {
      await this.sealActiveSegment();
    }
    await this.dropDeadSegments();
    space.check();
    this.onMaintained();
  }

  /** Drops the dead segments at the start of the log. Never rejects. */
  async dropDeadSegments(): Promise<void> {
    await this.#dropBefore("task", () => this.#firstIndexToKeep).catch(
      ignoreReportedError,
    );
  }

  /** Starts a new segment, because the active one cannot be dropped. Never rejects. */
  async sealActiveSegment(): Promise<void> {
    const { log, space } = this.#parts;
    await this.#serialize(() =>
      space.writeMetadata(SEGMENT_HEADER_BYTES, () => log.repairer.seal())
    ).catch(ignoreReportedError);
  }

  /**
   * Drops dead segments after an operator's trim, including damaged entries
   * that no node can repair. Resolves to the number of bytes freed. Rejects
   * with `unavailable` if another node may have the damaged entries, or with
   * `disk_full`.
   */
  async reclaimAfterTrim(): Promise<number> {
    const { sections, repair } = this.#parts;
    if (sections.isSuspended) await repair.run();
    const bytes = await this.#dropBefore(
      "request",
      () =>
        sections.isSuspended
          ? this.#firstIndexToKeepWithDamage
          : this.#firstIndexToKeep,
    );
    this.onMaintained();
    return bytes;
  }

  /** Stops the task and waits for the running operation. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#task.stop();
    await this.#lastOperation;
  }

  /**
   * The index of the first entry to keep: the start of the first segment that
   * may be live, or the first entry that the packs do not cover.
   */
  get #firstIndexToKeep(): LogIndex {
    const { sections, log, manifests } = this.#parts;
    if (sections.isSuspended) {
      return this.#isDamageObsolete
        ? this.#firstIndexToKeepWithDamage
        : log.firstIndex;
    }
    const firstLiveIndex = Math.max(
      manifests.findFirstUnpackedIndex(),
      this.#leaderFirstLiveIndex,
    );
    const firstNeededIndex = Math.min(
      firstLiveIndex,
      this.#firstUnappliedIndex,
    );
    const segmentStartIndex =
      log.segmentStats().findLast(({ firstIndex }) =>
        firstIndex <= firstNeededIndex
      )?.firstIndex ?? log.firstIndex;
    // A snapshot can be sent only if it includes the entries that the packs cover.
    const firstUncoveredIndex = Math.min(
      manifests.current.index + 1,
      firstNeededIndex,
    );
    return logIndex(Math.max(segmentStartIndex, firstUncoveredIndex));
  }

  /**
   * The first live index according to the leader, or 0. A follower with a full
   * disk may be unable to write the entries that announce a trim, so it trusts
   * the leader's base as it would a snapshot, if it has the same packs.
   */
  get #leaderFirstLiveIndex(): number {
    const { space, reports: { leader }, manifests } = this.#parts;
    if (space.fullError === undefined || leader === undefined) return 0;
    if ((leader.packs?.manifestIndex ?? 0) > manifests.current.index) return 0;
    return leader.hasMissingRecords ? 0 : leader.baseIndex + 1;
  }

  /**
   * The index of the first entry to keep while command execution is suspended
   * because of damaged entries. It need not be a segment boundary: any base
   * after the damage allows commands to execute again.
   */
  get #firstIndexToKeepWithDamage(): LogIndex {
    const { sections: { logs }, repair, log } = this.#parts;
    const isLost = repair.unreplayed.ranges.every((range) =>
      repair.isLost(range)
    );
    if (!isLost) return log.firstIndex;
    return logIndex(
      Math.min(
        this.#parts.manifests.findFirstUnpackedIndex(),
        logs.firstUnknownLogIndex,
        this.#firstUnappliedIndex,
      ),
    );
  }

  /** Whether the damaged entries are known to hold only deleted records. */
  get #isDamageObsolete(): boolean {
    const { sections: { logs }, repair } = this.#parts;
    return repair.unreplayed.ranges.every((
      { mayHoldCommand = true, ends = [] },
    ) =>
      !mayHoldCommand &&
      [...ends].every(([id, end]) => end <= (logs.startOffset(id) ?? 0))
    );
  }

  get #firstUnappliedIndex(): number {
    return this.#parts.pendingEntries.applied.index + 1;
  }

  get #isActiveSegmentLarge(): boolean {
    const { log, options: { config } } = this.#parts;
    const { sizeBytes = 0 } = log.segmentStats().at(-1) ?? {};
    const bytesMin = Math.min(SEAL_BYTES_MIN, config.segmentBytesMax / 4);
    return sizeBytes >= Math.max(bytesMin, SEAL_FRACTION_MIN * log.sizeBytes);
  }

  /**
   * Queues an operation that drops the entries before an index, and resolves to
   * the number of bytes freed. `getFirstIndexToKeep` supplies the index when
   * the operation runs.
   */
  async #dropBefore(
    caller: DropCaller,
    getFirstIndexToKeep: () => LogIndex,
  ): Promise<number> {
    const { snapshots, pendingEntries, repair, manifests, space } = this.#parts;
    // The wait is short, so it is worth it even on a full disk: a gap is permanent.
    const uploading = this.awaitBackup(() => getFirstIndexToKeep() - 1, caller);
    if (uploading !== undefined) await uploading;
    return await this.#serialize(async () => {
      const index = logIndex(getFirstIndexToKeep() - 1);
      if (index <= snapshots.current.lastIncluded.index) {
        return await this.#removeLeftoverSegments();
      }
      assert(
        index <= pendingEntries.applied.index,
        `Cannot drop entry ${index}: it has not been applied`,
      );
      const isKnownDead = index < manifests.findFirstUnpackedIndex();
      assert(
        isKnownDead || index < this.#leaderFirstLiveIndex,
        `Cannot drop entry ${index}: no pack holds its live records`,
      );
      // After a restart without the trims that make these entries dead, the
      // dropped records would appear to be missing.
      if (!await this.#parts.checkpoints.syncApplied()) return;
      const state = await snapshots.moveTo(index, {
        configurations: () => pendingEntries.configurations,
        repair,
        space,
      });
      if (state !== undefined) await this.#switchToBase(state, { isKnownDead });
    });
  }

  /**
   * Removes the sealed segments that the base snapshot already covers. A segment
   * is left over if, when the base advanced, it was still active or its
   * successor was not yet durable.
   */
  async #removeLeftoverSegments(): Promise<void> {
    const { snapshots, log, space } = this.#parts;
    const { index } = snapshots.current.lastIncluded;
    if (log.firstIndex > index) return;
    const [, second] = log.segmentStats();
    if (second === undefined || second.firstIndex > index + 1) return;
    // The fsync policy may never make the successor durable.
    await log.sync();
    await log.dropBefore(logIndex(index + 1));
    space.check();
  }

  /**
   * Adopts the base snapshot of a peer that has dropped entries that are
   * damaged on this node.
   */
  async #adoptPeerBase(base: AppliedState): Promise<void> {
    const { snapshots, options, log, space } = this.#parts;
    // Two logs are identical up to an entry that both nodes know to be
    // committed.
    const { index } = base.lastIncluded;
    if (index >= this.#firstUnappliedIndex || index > log.durableIndex) return;
    const state = await snapshots.adopt(base, space);
    if (state === undefined) return;
    await this.#switchToBase(state, { isKnownDead: false });
    options.watcher.warn?.(
      "dropped damaged entries that hold no live records, as other nodes have",
    );
  }

  /**
   * Switches the log to a durable base snapshot and removes the segments before
   * it. Unless they are known to be dead, it searches for missing records.
   */
  async #switchToBase(
    state: AppliedState,
    { isKnownDead }: { readonly isKnownDead: boolean },
  ): Promise<void> {
    const { snapshots, pendingEntries, view, loop, log, missing } = this.#parts;
    const { index } = state.lastIncluded;
    await loop.call(() => {
      if (snapshots.current !== state) return;
      view.setBase(state);
      pendingEntries.pruneConfigurations(index);
      if (missing.mayExist || !isKnownDead) missing.check();
    });
    assert(
      index <= snapshots.current.lastIncluded.index,
      `Cannot drop entry ${index}: no durable snapshot covers it`,
    );
    await log.dropBefore(logIndex(index + 1));
    // Let the reserve claim the freed space before another program can.
    this.#parts.space.check();
  }

  /**
   * Runs an operation after all earlier ones, and resolves to the number of
   * bytes that it freed.
   */
  #serialize(operation: () => Promise<void>): Promise<number> {
    const { log, installer, onFailure } = this.#parts;
    const run = async (): Promise<number> => {
      if (this.#isStopped) throw stoppingError();
      if (installer.isResetting) return 0;
      const { sizeBytes } = log;
      await operation();
      return Math.max(0, sizeBytes - log.sizeBytes);
    };
    const running = this.#lastOperation.then(run);
    this.#lastOperation = running.catch((error) => {
      // After any other failure the log accepts no more writes.
      const isTransient = isProglogError(error, "disk_full") ||
        isProglogError(error, "unavailable");
      if (!isTransient) onFailure(error);
    });
    return running;
  }
}

/**
 * Ignores an error from `#serialize`, which has already reported fatal errors.
 */
function ignoreReportedError(): void {}
