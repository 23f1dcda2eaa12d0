/**
 * Reads committed records and waits for new ones. The replicated state defines
 * the bounds of each log. A record within those bounds that this node lacks is
 * reported as `unavailable`, never as deleted. A read that would block on disk
 * I/O returns `Cold` instead, and the caller retries once the data is in
 * memory.
 *
 * A record is live from its commit until it is trimmed or its log is deleted.
 */
import type { Sections } from "../cluster/sections.ts";
import type { Logs } from "../cluster/logs.ts";
import { type Cold, isCold } from "../cold_read.ts";
import type { Clock, Scheduler } from "../env.ts";
import { type LogId, logIndex, type Offset, offset } from "../ids.ts";
import { ProglogError } from "../errors.ts";
import type { Log } from "../log/log.ts";
import type { CommittedReadRequest } from "../log/record_run.ts";
import type { RecordSpan } from "../log/size_search.ts";
import { TimeSlicer } from "../time_slicer.ts";
import { BytesByLog } from "./bytes_by_log.ts";
import {
  findLatestByKey,
  type ScannedBatch,
  type ScannedLog,
} from "./latest_by_key.ts";
import type { MissingRecords } from "./missing_records.ts";
import type { SnapshotInstaller } from "./loop/snapshot_installer.ts";

/** The dependencies of `ReplicaReader`. */
export interface ReaderParts {
  readonly log: Log;
  readonly missing: MissingRecords;
  readonly sections: Sections;
  readonly installer: SnapshotInstaller;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /**
   * The loop, which is notified when a reader starts waiting for new records.
   */
  readonly loop: { awaitCommits(): void };
}

/** A suffix of a log: its first offset and its size. */
export interface NewestRecords {
  readonly offset: Offset;
  /** The size on disk, including entry headers. */
  readonly bytes: number;
}

/** The result of searching one segment for the newest records of a log. */
interface SegmentSearchResult {
  /** The size of the log's records in the segment. */
  readonly bytes: number;
  readonly segmentFirstIndex: number;
  /** The first offset of the suffix, if the segment holds enough bytes. */
  readonly offset: Offset | undefined;
}

/** Serves reads of committed records for all logs of a replica. */
export class ReplicaReader {
  readonly #parts: ReaderParts;
  /** The total size of the records read, per log. */
  readonly readBytes = new BytesByLog();
  /** The readers that are waiting for new records, by log. */
  readonly #waiting = new Map<LogId, Waiters>();
  readonly #slicer: TimeSlicer;
  #closeError: Error | undefined;

  constructor(parts: ReaderParts) {
    this.#parts = parts;
    this.#slicer = new TimeSlicer(parts);
  }

  /**
   * Returns the offset of the first live record, whether or not this node has
   * it.
   */
  lowestOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.startOffset(logId) ?? 0);
  }

  /** Whether any reader is waiting for new records. */
  get hasWaiters(): boolean {
    return this.#waiting.size > 0;
  }

  /** Returns the offset after the last committed record. */
  nextOffset(logId: LogId): Offset {
    return offset(this.#parts.sections.logs.nextOffset(logId) ?? 0);
  }

  /** Reports whether a log is or was compacted, so that its offsets may have gaps. */
  mayHaveGaps(logId: LogId): boolean {
    return this.#parts.sections.logs.mayHaveGaps(logId);
  }

  /**
   * Returns the offset from which the records of a log are stored in segments.
   * Earlier records are in packs or deleted.
   */
  packedOffset(logId: LogId): Offset {
    return this.lowestOffset(logId);
  }

  /**
   * Whether a snapshot is being installed, during which nothing can be read.
   */
  get isResetting(): boolean {
    return this.#parts.installer.isResetting;
  }

  /**
   * Returns committed records starting at `request.offset`, undefined if the
   * offset is outside the log, or `Cold`. Throws `unavailable` if this node
   * lacks the record, and `corrupt` if it is damaged.
   */
  read(logId: LogId, request: CommittedReadRequest) {
    return this.#parts.log.withoutBlocking(() => this.#read(logId, request));
  }

  #read(logId: LogId, request: CommittedReadRequest) {
    if (request.offset < this.lowestOffset(logId)) return undefined;
    const { log, sections } = this.#parts;
    const location = sections.logs.locate(logId, request.offset);
    const limitOffset = offset(
      Math.min(request.endOffset, location?.endOffset ?? 0),
    );
    if (location === undefined || request.offset >= limitOffset) {
      return undefined;
    }
    this.#checkReadable(logId, request.offset);
    const query = {
      logId,
      offset: request.offset,
      bytesMax: request.bytesMax,
      limitOffset,
      headroomBytes: request.headroomBytes,
      buffers: request.buffers,
      appendTimes: request.appendTimes ?? "first",
      oversized: "split",
      gaps: request.gaps ?? "stop",
    } as const;
    const boundedQuery = {
      ...query,
      fromIndex: logIndex(location.firstIndex),
      limitIndex: logIndex(location.lastIndex + 1),
    };
    const { isSuspended } = sections;
    let result = log.records.read(isSuspended ? query : boundedQuery);
    // If damaged entries were skipped, the replicated state may hold wrong
    // locations, so the entire log is searched first. That search misses
    // records stored out of order, so fall back to the recorded location.
    if (!result.ok && isSuspended) result = log.records.read(boundedQuery);
    if (!result.ok) throw this.#missingRecordError(logId, request.offset);
    const { records, baseOffset, count, term, ...times } = result;
    const { appendTimeMs, laterTimes = [] } = times;
    const recordsStart = records.byteOffset;
    const recordsEnd = recordsStart + records.length;
    this.readBytes.add(logId, records.length);
    const buffer = new Uint8Array(records.buffer, 0, recordsEnd);
    const range = { buffer, recordsStart };
    const batch = {
      baseOffset,
      count,
      appendTimeMs,
      laterTimes,
      term,
      ...range,
    };
    const { offsetDeltas } = result;
    return offsetDeltas === undefined ? batch : { ...batch, offsetDeltas };
  }

  /** Throws if the replica has stopped or is installing a snapshot. */
  #checkReadable(logId: LogId, recordOffset: Offset): void {
    if (this.#closeError !== undefined) throw this.#closeError;
    if (this.isResetting) throw this.#unavailableError(logId, recordOffset);
  }

  /**
   * Returns the error for a live record that is not in the entries that should
   * hold it.
   */
  #missingRecordError(logId: LogId, recordOffset: Offset): ProglogError {
    const { sections, missing } = this.#parts;
    // After damage, the state may point to the wrong entries.
    if (sections.isSuspended || missing.includes(logId, recordOffset)) {
      return this.#unavailableError(logId, recordOffset);
    }
    return new ProglogError(
      "corrupt",
      `Cannot read offset ${recordOffset} of log "${
        this.#logName(logId)
      }": no entry holds it`,
    );
  }

  #unavailableError(logId: LogId, recordOffset: number): ProglogError {
    const log = this.#logName(logId);
    return new ProglogError(
      "unavailable",
      `Cannot read offset ${recordOffset} of log "${log}": this node does not have the record now; another node may have it`,
      { outcome: "not_done", details: { log, offset: recordOffset } },
    );
  }

  #logName(logId: LogId): string {
    return this.#parts.sections.logs.get(logId)?.name ?? String(logId);
  }

  /**
   * Returns the offset of the first record appended at or after a time, or
   * `Cold`. Throws `unavailable` if that may be a record which this node lacks.
   */
  offsetAtTime(logId: LogId, timeMs: number): Offset | Cold {
    const { log } = this.#parts;
    return log.withoutBlocking(() => this.#offsetAtTime(logId, timeMs));
  }

  #offsetAtTime(logId: LogId, timeMs: number): Offset {
    const { log, clock, sections, missing } = this.#parts;
    const [startOffset, endOffset] = [
      this.lowestOffset(logId),
      this.nextOffset(logId),
    ];
    if (startOffset === endOffset) return endOffset;
    this.#checkReadable(logId, startOffset);
    const spans = iterateRecordSpans(sections.logs, logId);
    const timeQuery = {
      logId,
      fromMs: timeMs,
      nowMs: clock.wallMs(),
      places: spans,
    };
    const foundOffset = Math.min(
      log.records.offsetAtTime(timeQuery) ?? endOffset,
      endOffset,
    );
    if (foundOffset <= startOffset) return startOffset;
    if (missing.includes(logId, foundOffset - 1)) {
      throw this.#unavailableError(logId, foundOffset - 1);
    }
    return offset(foundOffset);
  }

  /**
   * Returns the shortest suffix of a log that has at least `bytesMin` bytes, or
   * the entire log if it is smaller. It scans backward, and yields to other
   * work periodically and during disk I/O. Records that this node lacks count
   * as empty, so the returned offset is never too high.
   */
  async newest(logId: LogId, bytesMin: number): Promise<NewestRecords> {
    const { log, sections } = this.#parts;
    const spans = this.isResetting
      ? []
      : [...iterateRecordSpans(sections.logs, logId)];
    let bytes = 0;
    for (const span of spans.reverse()) {
      let { limitIndex = Infinity } = span;
      // Segments may be dropped, replaced or closed during each wait.
      while (limitIndex > Math.max(span.fromIndex ?? 0, log.firstIndex)) {
        if (this.#closeError !== undefined) throw this.#closeError;
        if (this.isResetting) break;
        const result = log.withoutBlocking(() =>
          searchNewestSegment(log, { ...span, limitIndex }, bytesMin - bytes)
        );
        if (isCold(result)) {
          await result.cold;
          continue;
        }
        if (result === undefined) break;
        if (result.offset !== undefined) {
          return { offset: result.offset, bytes: bytesMin };
        }
        bytes += result.bytes;
        limitIndex = result.segmentFirstIndex;
        await this.#slicer.yieldIfDue();
      }
    }
    return { offset: this.lowestOffset(logId), bytes };
  }

  /**
   * Returns the newest live record of a key as a batch of one, or undefined if
   * there is none. The record may be a tombstone. Rejects like `read`.
   */
  findLatest(
    log: ScannedLog & { readonly id: LogId },
    key: Uint8Array,
    signal: AbortSignal,
  ): Promise<ScannedBatch | undefined> {
    return findLatestByKey({ log, key, signal, slicer: this.#slicer });
  }

  /**
   * Resolves when the record at `from` is readable or `signal` aborts. Rejects
   * if the reader is closed.
   */
  async whenReadable(
    logId: LogId,
    from: Offset,
    signal: AbortSignal,
  ): Promise<void> {
    if (signal.aborted) return;
    if (from < this.nextOffset(logId)) return;
    if (this.#closeError !== undefined) throw this.#closeError;
    const waiters = this.#waiting.get(logId) ?? new Waiters();
    this.#waiting.set(logId, waiters);
    this.#parts.loop.awaitCommits();
    try {
      await waiters.wait(signal);
    } finally {
      if (waiters.isEmpty && this.#waiting.get(logId) === waiters) {
        this.#waiting.delete(logId);
      }
    }
  }

  /** Wakes the readers waiting on `logs`, or on all logs if omitted. */
  wake(logs?: ReadonlySet<LogId>): void {
    if (!this.hasWaiters) return;
    for (const logId of logs ?? [...this.#waiting.keys()]) {
      this.#waiting.get(logId)?.wake();
    }
  }

  /** Rejects all current and future waits with `reason`. */
  close(reason: Error): void {
    this.#closeError ??= reason;
    for (const waiters of [...this.#waiting.values()]) waiters.close(reason);
  }
}

/** Searches the newest segment of `span` for a suffix of `bytesMin` bytes. */
function searchNewestSegment(
  log: Log,
  span: RecordSpan,
  bytesMin: number,
): SegmentSearchResult | undefined {
  const [part] = log.records.partsNewestFirst(span);
  if (part === undefined) return undefined;
  const { bytes, segmentFirstIndex } = part;
  const offset = bytes >= bytesMin ? part.newest(bytesMin) : undefined;
  return { bytes, segmentFirstIndex, offset };
}

/**
 * Yields the offset and index ranges of a log's live records, in offset order.
 */
function* iterateRecordSpans(logs: Logs, logId: LogId): Generator<RecordSpan> {
  for (const location of logs.locations(logId)) {
    yield {
      logId,
      fromOffset: offset(location.offset),
      endOffset: offset(location.endOffset),
      fromIndex: location.firstIndex,
      limitIndex: location.lastIndex + 1,
    };
  }
}

/**
 * The readers that are waiting at the end of one log. They are all woken
 * together.
 */
export class Waiters {
  readonly #waiting = new Set<(reason?: Error) => void>();
  #closeError: Error | undefined;

  /** Whether no reader is waiting. */
  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Resolves at the next `wake` or when `signal` aborts. Rejects with the
   * reason passed to `close`.
   */
  wait(signal: AbortSignal): Promise<void> {
    if (this.#closeError !== undefined) return Promise.reject(this.#closeError);
    return new Promise((resolve, reject) => {
      const settle = (reason?: Error) => {
        this.#waiting.delete(settle);
        signal.removeEventListener("abort", onAbort);
        if (reason === undefined) resolve();
        else reject(reason);
      };
      const onAbort = () => settle();
      signal.addEventListener("abort", onAbort, { once: true });
      this.#waiting.add(settle);
    });
  }

  /** Resolves all current waits. */
  wake(): void {
    if (this.#waiting.size === 0) return;
    for (const settle of [...this.#waiting]) settle();
  }

  /** Rejects all current and future waits with `reason`. */
  close(reason: Error): void {
    this.#closeError ??= reason;
    for (const settle of [...this.#waiting]) settle(reason);
  }
}
