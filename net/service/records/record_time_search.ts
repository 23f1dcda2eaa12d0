/**
 * Searches a log by the timestamps of its records. Producers set them, so they
 * are in no particular order. The first search of a log reads it up to the
 * result, and later ones read only what record_time_index.ts cannot rule out.
 * A stored Kafka batch is decoded only if its header says that it has the result.
 */
import { byteWindow } from "../../../core/bytes/bytes.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, type LogId, offset } from "../../../core/ids.ts";
import { BATCH_PREFIX_BYTES } from "../../../core/log/entry.ts";
import {
  hasLogAppendTime,
  MAX_TIMESTAMP_AT,
  NO_TIMESTAMP,
} from "../../../core/log/kafka/batch_format.ts";
import { readUnlessLost } from "../../../core/pack/lost_records.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { NO_TIMESTAMP_FLAG } from "../../../core/log/record/record.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { readWhenWarm } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";
import type { Call, RecordBatch } from "../types.ts";
import { extendEnd } from "./gaps.ts";
import { batchRecords } from "./record_batch.ts";
import {
  joinRanges,
  RANGE_BYTES,
  type RecordTimeIndex,
  type TimedOffset,
  type TimeRange,
} from "./record_time_index.ts";

/** The target size of one read. */
const READ_BYTES = 256 * 1024;

type SearchedGroup = Pick<RaftGroup, "replica" | "timeSlicer" | "recordTimes">;
type SearchCall = Pick<Call, "signal" | "deadlineMs">;
type OffsetRange = Pick<TimeRange, "fromOffset" | "endOffset">;

/** The result of reading a range. */
interface Scan {
  /** The part of the range that was read. */
  readonly range: TimeRange;
  /** The first record at or after the requested time. The scan ends there. */
  readonly match: TimedOffset | undefined;
}

/** The result of one read. */
interface BatchScan extends Pick<Scan, "match"> {
  /** The consecutive parts of the range that were read. There is at least one. */
  readonly ranges: readonly TimeRange[];
}

/**
 * Returns the first record whose timestamp is at least `target.timeMs` or, for
 * "max", the first record with the largest timestamp. Returns undefined if there
 * is none. A record without a timestamp has its append time, unless it has
 * `NO_TIMESTAMP_FLAG`, in which case it never matches. The search ends at the stable
 * offset or, with `includesOpen`, at the end offset.
 *
 * Throws like `ServedLog.read`, `not_found` if the log is deleted, and the reason
 * of the call's signal if it aborts. A search can take long, so the caller must
 * check permissions and leadership again afterwards.
 */
export async function findByRecordTime(
  group: SearchedGroup,
  log: ServedLog,
  call: SearchCall,
  target: { readonly timeMs: number } | "max",
  { includesOpen = false }: { readonly includesOpen?: boolean } = {},
): Promise<TimedOffset | undefined> {
  const search = new RecordTimeSearch(group, log, call);
  try {
    let found = target === "max"
      ? await search.findLatest()
      : await search.findFirst(target.timeMs);
    if (includesOpen && target === "max") {
      const { timeMaxMs } = (await search.scanWithheld(Infinity)).range;
      if (timeMaxMs > (found?.timeMs ?? -Infinity)) {
        found = (await search.scanWithheld(timeMaxMs)).match ?? found;
      }
    } else if (includesOpen && target !== "max") {
      found ??= (await search.scanWithheld(target.timeMs)).match;
    }
    search.check();
    return found;
  } finally {
    search.close();
  }
}

/** One search. The log and the shared index may change at every `await`. */
class RecordTimeSearch {
  readonly #group: SearchedGroup;
  readonly #log: ServedLog;
  readonly #logId: LogId;
  readonly #call: SearchCall;
  readonly #restoreId: string;
  readonly #index: RecordTimeIndex;
  /** The stable offset when the search started. */
  readonly #stableOffset: number;
  #isRepairAttempted = false;

  constructor(group: SearchedGroup, log: ServedLog, call: SearchCall) {
    this.#group = group;
    this.#log = log;
    this.#logId = log.id ?? DEFAULT_LOG_ID;
    this.#call = call;
    this.#restoreId = getRestoreId(group.replica);
    this.#index = group.recordTimes.acquire(this.#logId, this.#restoreId);
    this.#stableOffset = log.stableOffset;
  }

  /** Returns the first record with a timestamp of at least `timeMs`. */
  async findFirst(timeMs: number): Promise<TimedOffset | undefined> {
    for (let from = 0;;) {
      this.#index.trim(this.#log.lowestOffset);
      const range = this.#index.findFirst({ offset: from, timeMs });
      if (range !== undefined) {
        const match = await this.#rescan(range, timeMs);
        if (match !== undefined) return match;
        from = range.endOffset;
      } else if (this.#unindexedRange === undefined) return undefined;
      else await this.#extendIndex();
    }
  }

  /** Returns the first record with the largest timestamp. */
  async findLatest(): Promise<TimedOffset | undefined> {
    for (;;) {
      while (this.#unindexedRange !== undefined) await this.#extendIndex();
      this.#index.trim(this.#log.lowestOffset);
      const range = this.#index.findLatest();
      if (range === undefined) return undefined;
      // The record may have been trimmed or compacted since it was indexed.
      const match = await this.#rescan(range, range.timeMaxMs);
      if (match !== undefined) return match;
    }
  }

  /** Searches the withheld records. They are not indexed, because they may be aborted. */
  scanWithheld(timeMs: number): Promise<Scan> {
    const { endOffset } = this.#log;
    return this.#scan({ fromOffset: this.#stableOffset, endOffset }, timeMs);
  }

  /** Throws if the call has ended or the log no longer exists. */
  check(): void {
    this.#call.signal.throwIfAborted();
    const { replica } = this.#group;
    const isReplaced = getRestoreId(replica) !== this.#restoreId;
    if (!isReplaced && replica.logs.get(this.#logId) !== undefined) return;
    throw new ProglogError(
      "not_found",
      "Cannot search the topic by time: it was deleted",
      { details: { kind: "unknown_log", reason: "deleted" } },
    );
  }

  /** Releases the index. */
  close(): void {
    this.#group.recordTimes.release(this.#logId);
  }

  /** The live records that the search needs and the index lacks, if any. */
  get #unindexedRange(): OffsetRange | undefined {
    const log = this.#log;
    const fromOffset = Math.max(this.#index.endOffset, log.lowestOffset);
    const endOffset = extendEnd(log, offset(this.#stableOffset));
    return fromOffset < endOffset ? { fromOffset, endOffset } : undefined;
  }

  /**
   * Adds one batch to the index. It chooses, reads and adds the batch without
   * yielding, so concurrent searches never index the same records twice.
   */
  async #extendIndex(): Promise<void> {
    await this.#runStep(() => {
      const range = this.#unindexedRange;
      if (range === undefined) return undefined;
      const scan = this.#scanBatch(range, Infinity);
      if (isCold(scan)) return scan;
      for (const part of scan.ranges) this.#index.append(part);
      return undefined;
    });
  }

  /** Searches a range of the index, and corrects it if it has no match. */
  async #rescan(
    range: TimeRange,
    timeMs: number,
  ): Promise<TimedOffset | undefined> {
    const scan = await this.#scan(range, timeMs);
    if (scan.match === undefined) this.#index.replace(range, scan.range);
    return scan.match;
  }

  /** Reads a range up to the first record with a timestamp of at least `timeMs`. */
  async #scan(
    { fromOffset, endOffset }: OffsetRange,
    timeMs: number,
  ): Promise<Scan> {
    let range = emptyRange({ fromOffset, endOffset: fromOffset });
    while (range.endOffset < endOffset) {
      const rest = { fromOffset: range.endOffset, endOffset };
      const scan = await this.#runStep(() => this.#scanBatch(rest, timeMs));
      range = scan.ranges.reduce(joinRanges, range);
      if (scan.match !== undefined) return { range, match: scan.match };
    }
    return { range, match: undefined };
  }

  /** Runs one read in a time slice. It repeats the first read that finds damage. */
  async #runStep<T>(read: () => T | Cold): Promise<T> {
    await this.#group.timeSlicer.yieldIfDue();
    try {
      return await readWhenWarm<T>(this.#call, () => {
        this.check();
        return read();
      });
    } catch (error) {
      if (this.#isRepairAttempted || !isProglogError(error, "corrupt")) {
        throw error;
      }
      this.#isRepairAttempted = true;
      await this.#log.repairDamage();
      return await this.#runStep(read);
    }
  }

  /** Reads the first live records of a range. */
  #scanBatch(range: OffsetRange, timeMs: number): BatchScan | Cold {
    const from = Math.max(range.fromOffset, this.#log.lowestOffset);
    if (from >= range.endOffset) {
      return { ranges: [emptyRange(range)], match: undefined };
    }
    const { buffers } = this.#group.recordTimes;
    const batch = readUnlessLost(() =>
      this.#log.read({
        offset: offset(from),
        endOffset: offset(range.endOffset),
        bytesMax: READ_BYTES,
        headroomBytes: 0,
        buffers,
        appendTimes: "all",
        gaps: "span",
        includesOpen: true,
        // The append time is not known yet, so it counts as the latest possible one.
        keepsBatch: (batch) =>
          getBatchTimeMs(batch, Number.MAX_SAFE_INTEGER) < timeMs,
      })
    );
    if (isCold(batch)) return batch;
    if (batch !== undefined && "endOffset" in batch) {
      const endOffset = Math.min(batch.endOffset, range.endOffset);
      return {
        ranges: [emptyRange({ ...range, endOffset })],
        match: undefined,
      };
    }
    if (batch !== undefined) {
      const scan = scanRecords(batch, { from, timeMs });
      buffers.giveBack(batch.buffer.buffer);
      return scan;
    }
    throw new ProglogError(
      "unavailable",
      `Cannot search the topic by time: this node does not have offset ${from} now`,
    );
  }
}

/** Returns a value that changes when a restored backup replaces the logs. */
function getRestoreId({ resetIndex, restored }: GroupReplica): string {
  return `${resetIndex} ${restored.backup}`;
}

function emptyRange({ fromOffset, endOffset }: OffsetRange): TimeRange {
  return { fromOffset, endOffset, bytes: 0, timeMaxMs: -Infinity };
}

/**
 * Scans the result of a read at `from` for a timestamp of at least `timeMs`. Its kept
 * batches must have none.
 */
function scanRecords(
  batch: RecordBatch,
  { from, timeMs }: { readonly from: number; readonly timeMs: number },
): BatchScan {
  const cursor = new RecordCursor(batchRecords(batch));
  const ranges: TimeRange[] = [];
  let [fromOffset, start, timeMaxMs] = [from, 0, -Infinity];
  const endRange = (endOffset: number): void => {
    ranges.push({
      fromOffset,
      endOffset,
      bytes: cursor.end - start,
      timeMaxMs,
    });
    [fromOffset, start, timeMaxMs] = [endOffset, cursor.end, -Infinity];
  };
  let { appendTimeMs } = batch;
  let [count, timeIndex, keptIndex] = [0, 0, 0];
  while (count < batch.count && timeMaxMs < timeMs) {
    if (cursor.end - start >= RANGE_BYTES) endRange(recordOffset(batch, count));
    if (batch.laterTimes?.[timeIndex]?.first === count) {
      appendTimeMs = batch.laterTimes[timeIndex++]!.appendTimeMs;
    }
    if (batch.keptBatches?.[keptIndex]?.first === count) {
      const { header, end } = batch.keptBatches[keptIndex++]!;
      const kept = cursor.bytes.subarray(cursor.end + BATCH_PREFIX_BYTES, end);
      timeMaxMs = Math.max(timeMaxMs, getBatchTimeMs(kept, appendTimeMs));
      cursor.end = end;
      count += header.recordCount;
    } else if (cursor.next()) {
      timeMaxMs = Math.max(timeMaxMs, getRecordTimeMs(cursor, appendTimeMs));
      count += 1;
    } else {
      throw new ProglogError(
        "corrupt",
        `Cannot decode the record at offset ${recordOffset(batch, count)}`,
      );
    }
  }
  const match = timeMaxMs >= timeMs
    ? { offset: recordOffset(batch, count - 1), timeMs: timeMaxMs }
    : undefined;
  endRange(match ? match.offset + 1 : offsetAfter(batch));
  return { ranges, match };
}

/**
 * Returns the largest timestamp in a stored batch, or -Infinity if it has none. The
 * leader has computed that field of the header from the records.
 */
function getBatchTimeMs(batch: Uint8Array, appendTimeMs: number): number {
  if (hasLogAppendTime(batch)) return appendTimeMs;
  const timeMs = Number(byteWindow(batch).view.getBigInt64(MAX_TIMESTAMP_AT));
  return timeMs === NO_TIMESTAMP ? -Infinity : timeMs;
}

/** Returns the timestamp of the current record, or -Infinity if it has none. */
function getRecordTimeMs(
  cursor: RecordCursor,
  appendTimeMs: number,
): number {
  if (cursor.usesAppendTime) return appendTimeMs;
  const { timestampMs, flags } = cursor;
  if (timestampMs === 0 && flags & NO_TIMESTAMP_FLAG) return -Infinity;
  return Math.min(timestampMs, Number.MAX_SAFE_INTEGER);
}
