/**
 * Detects live records that this node lacks: the replicated state locates them
 * in entries at or before the base snapshot, which the log no longer holds.
 *
 * The condition is transient on a node that has received a snapshot but not yet
 * applied the entries that deleted or moved the records. On a node where
 * version 0.1.0 or 0.2.0 dropped segments on its own, it persists until the
 * leader has carried the records forward.
 */
import type { Logs } from "../cluster/logs.ts";
import type { Sections } from "../cluster/sections.ts";
import { type LogId, logIndex, offset } from "../ids.ts";
import type { Log } from "../log/log.ts";
import { TimeSlicer } from "../time_slicer.ts";
import { getElectionTimeoutMs } from "./election_timeout.ts";
import { isDamage } from "./errors.ts";
import type { SnapshotInstaller } from "./loop/snapshot_installer.ts";
import type { ReplicaLogView } from "./stored/log_view.ts";
import type { ReplicaOptions } from "./types.ts";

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
  readonly installer: SnapshotInstaller;
  /** Called when `exist` changes. */
  readonly onChange: () => void;
  readonly onFailure: (cause: unknown) => void;
}

/** Searches in the background for live records that this node lacks. */
export class MissingRecords {
  readonly #parts: MissingRecordsParts;
  readonly #slicer: TimeSlicer;
  #exist = false;
  #gap: RecordGap | undefined;
  /**
   * The number of the current search. A search with an older number is
   * abandoned.
   */
  #searchNumber = 0;
  #cancelSearch: (() => void) | undefined;

  constructor(parts: MissingRecordsParts) {
    this.#parts = parts;
    this.#slicer = new TimeSlicer(parts.options);
  }

  /**
   * Whether records may be missing. It stays true until a search proves
   * otherwise.
   */
  get exist(): boolean {
    return this.#exist;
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
    this.#cancel();
    this.#gap = undefined;
    const mayBeMissing = this.#logs.firstLiveIndex() <= this.#baseIndex;
    if (mayBeMissing) this.#searchAfter(0);
    this.#set(mayBeMissing);
  }

  /** Cancels the search. */
  stop(): void {
    this.#cancel();
  }

  /** Reports whether the live record at offset `at` is missing. */
  includes(logId: LogId, at: number): boolean {
    const range = this.#logs.locate(logId, at);
    if (range === undefined || range.firstIndex > this.#baseIndex) return false;
    if (range.lastIndex <= this.#baseIndex) return true;
    // The index range may start before its first live entry, so only a read can
    // tell.
    try {
      return !this.#parts.log.records.read({
        logId,
        offset: offset(at),
        fromIndex: logIndex(this.#baseIndex + 1),
        limitIndex: logIndex(range.lastIndex + 1),
        bytesMax: 1,
      }).ok;
    } catch (error) {
      if (!isDamage(error)) throw error;
      return true;
    }
  }

  #searchAfter(delayMs: number): void {
    const { options: { scheduler }, onFailure } = this.#parts;
    this.#cancelSearch = scheduler.after(delayMs, () => {
      this.#search().catch(onFailure);
    });
  }

  /**
   * Searches for the first gap, and reschedules itself until no record is
   * missing.
   */
  async #search(): Promise<void> {
    const { options, installer } = this.#parts;
    const number = this.#searchNumber;
    const nameChangeCount = this.#logs.nameChangeCount;
    const candidates = this.#logs.scanNonEmptyLogs(({ firstIndex }) =>
      firstIndex <= this.#baseIndex
    );
    let gap: RecordGap | undefined;
    for (const id of candidates) {
      await this.#slicer.yieldIfDue();
      // A snapshot installation starts a new search when it completes.
      if (number !== this.#searchNumber || installer.isResetting) return;
      gap = id === undefined ? undefined : this.#findFirstGap(id);
      if (gap !== undefined) break;
    }
    this.#gap = gap;
    // The iteration may skip logs if others are deleted concurrently.
    const isComplete = gap === undefined &&
      nameChangeCount === this.#logs.nameChangeCount;
    if (isComplete) this.#set(false);
    else this.#searchAfter(getElectionTimeoutMs(options) / 2);
  }

  #findFirstGap(logId: LogId): RecordGap | undefined {
    const name = this.#logs.get(logId)?.name ?? "";
    for (const { offset, endOffset } of this.#logs.locations(logId)) {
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

  #set(exist: boolean): void {
    if (exist === this.#exist) return;
    this.#exist = exist;
    this.#parts.onChange();
  }

  #cancel(): void {
    this.#searchNumber += 1;
    this.#cancelSearch?.();
  }

  get #logs(): Logs {
    return this.#parts.sections.logs;
  }

  get #baseIndex(): number {
    return this.#parts.view.start.index;
  }
}
