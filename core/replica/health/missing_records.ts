/**
 * Detects live (not deleted) records that this node is missing. A record is
 * missing if the replicated state places it in an entry that the local log no
 * longer holds, that is, at or before the base snapshot from which the log
 * starts, and no pack holds it.
 *
 * The condition is transient on a node that has received a snapshot but not yet
 * applied the entries that deleted or moved the records. On a node whose data
 * directory lacks segments that the leader never released, it persists until the
 * node has installed packs that hold the records.
 *
 * The node does not reset its log instead, which would discard entries that it has
 * acknowledged.
 */
import type { Logs } from "../../cluster/logs/logs.ts";
import type { Sections } from "../../cluster/sections.ts";
import { whenWarm } from "../../cold_read.ts";
import { type LogId, logIndex, offset } from "../../ids.ts";
import type { Log } from "../../log/log.ts";
import { getElectionTimeoutMs } from "../election_timeout.ts";
import { isDamageError } from "../errors.ts";
import type { SnapshotInstaller } from "../stored/snapshot_installer.ts";
import type { ManifestStore } from "../pack_store/manifest_store.ts";
import type { ReplicaLogView } from "../stored/log_view.ts";
import type { Task, TaskScheduler } from "../tasks/scheduler.ts";
import type { ReplicaOptions } from "../types.ts";

/** A range of live records of one log that this node lacks. */
export interface RecordGap {
  readonly log: string;
  readonly fromOffset: number;
  /** The offset after the last missing record. */
  readonly endOffset: number;
}

/** The dependencies of `MissingRecords`. */
export interface MissingRecordsParts {
  readonly options: ReplicaOptions;
  readonly log: Log;
  readonly view: ReplicaLogView;
  readonly sections: Sections;
  readonly manifests: ManifestStore;
  readonly installer: SnapshotInstaller;
  /** Called when `mayExist` changes. */
  readonly onChange: () => void;
  readonly tasks: TaskScheduler;
}

/** Searches in the background for live records that this node lacks. */
export class MissingRecords {
  readonly #parts: MissingRecordsParts;
  #mayExist = false;
  #gap: RecordGap | undefined;
  /**
   * The number of the current search. A search with an older number is
   * abandoned.
   */
  #searchNumber = 0;
  readonly #task: Task;

  constructor(parts: MissingRecordsParts) {
    this.#parts = parts;
    this.#task = parts.tasks.add({
      name: "search for missing records",
      isDue: () => this.#mayExist,
      run: () => this.#search(),
      getIntervalMs: () =>
        this.#mayExist ? getElectionTimeoutMs(parts.options) / 2 : undefined,
    });
  }

  /**
   * Whether records may be missing. It stays true until a search proves
   * otherwise.
   */
  get mayExist(): boolean {
    return this.#mayExist;
  }

  /** The first gap that the last search found. */
  get gap(): RecordGap | undefined {
    return this.#gap;
  }

  /**
   * Restarts the search. Must be called at startup and whenever the base
   * snapshot changes.
   */
  check(): void {
    this.#searchNumber += 1;
    this.#gap = undefined;
    const mayBeMissing =
      this.#parts.manifests.findFirstUnpackedIndex() <= this.#baseIndex;
    if (mayBeMissing) this.#task.wake();
    this.#setMayExist(mayBeMissing);
  }

  /** Cancels the search. */
  stop(): void {
    this.#searchNumber += 1;
    this.#task.stop();
  }

  /** Reports whether the live record at `recordOffset` is missing. */
  includes(logId: LogId, recordOffset: number): boolean {
    if (this.#parts.manifests.current.findExtent(logId, recordOffset)) {
      return false;
    }
    const range = this.#logs.locate(logId, recordOffset);
    if (range === undefined || range.firstIndex > this.#baseIndex) return false;
    if (range.lastIndex <= this.#baseIndex) return true;
    // The index range may start before its first live entry, so the record must
    // be read to find out.
    try {
      return !this.#parts.log.records.has({
        logId,
        offset: offset(recordOffset),
        fromIndex: logIndex(this.#baseIndex + 1),
        limitIndex: logIndex(range.lastIndex + 1),
        gaps: "stop",
      });
    } catch (error) {
      if (!isDamageError(error)) throw error;
      return true;
    }
  }

  /** Searches for the first gap, and clears `mayExist` if there is none. */
  async #search(): Promise<void> {
    const { installer, log } = this.#parts;
    const searchNumber = this.#searchNumber;
    const nameChangeCount = this.#logs.nameChangeCount;
    const candidates = this.#logs.scanNonEmptyLogs(({ firstIndex }) =>
      firstIndex <= this.#baseIndex
    );
    // A snapshot installation starts a new search when it completes.
    const isAbandoned = () =>
      searchNumber !== this.#searchNumber || installer.isResetting;
    let gap: RecordGap | undefined;
    for (const id of candidates) {
      await this.#parts.options.timeSlicer.yieldIfDue();
      gap = await whenWarm(() =>
        id === undefined || isAbandoned()
          ? undefined
          : log.withoutBlocking(() => this.#findFirstGap(id))
      );
      if (isAbandoned()) return;
      if (gap !== undefined) break;
    }
    this.#gap = gap;
    // The iteration may skip logs if others are deleted concurrently.
    const isComplete = gap === undefined &&
      nameChangeCount === this.#logs.nameChangeCount;
    if (isComplete) this.#setMayExist(false);
  }

  /** Returns the first range of missing records in a log, if there is one. */
  #findFirstGap(logId: LogId): RecordGap | undefined {
    const name = this.#logs.get(logId)?.name ?? "";
    const { current } = this.#parts.manifests;
    const unpackedRanges = this.#logs.locations(logId).flatMap((location) =>
      current.findUncovered(logId, { ...location, fromOffset: location.offset })
    );
    for (const { fromOffset: offset, endOffset } of unpackedRanges) {
      if (!this.includes(logId, offset)) continue;
      if (this.#gap?.log === name && this.#gap.fromOffset === offset) {
        return this.#gap;
      }
      // The missing records are a prefix of the range, so binary search finds
      // their end.
      let [missing, present] = [offset, endOffset];
      while (present - missing > 1) {
        const middle = Math.floor((missing + present) / 2);
        if (this.includes(logId, middle)) missing = middle;
        else present = middle;
      }
      return { log: name, fromOffset: offset, endOffset: present };
    }
    return undefined;
  }

  #setMayExist(mayExist: boolean): void {
    if (mayExist === this.#mayExist) return;
    this.#mayExist = mayExist;
    this.#parts.onChange();
  }

  get #logs(): Logs {
    return this.#parts.sections.logs;
  }

  get #baseIndex(): number {
    return this.#parts.view.start.index;
  }
}
