/**
 * Reads the open (unfinished) jobs of a queue from its log into the dispatcher,
 * in small steps. Until the queue has had a worker, delayed jobs that do not fit
 * into memory are deferred, and read again when they are due.
 *
 * With order by key, the scan first reads the jobs that have failed under earlier leaders,
 * because they precede the other jobs of their keys, whatever their offsets. It then waits
 * at a job until the stored jobs that were due at its append have returned, because one of
 * them may have the same key.
 */
import type {
  JobDispatcher,
  UnfinishedJob,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import {
  hasStarted,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import type { Timer } from "../../../../core/cluster/queues/store_state.ts";
import { type Cold, isCold } from "../../../../core/cold_read.ts";
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { offset as toOffset } from "../../../../core/ids.ts";
import {
  findUnreadableDueTime,
  parseNotBefore,
  readDelayHeaders,
} from "../../../../core/log/record/job_headers.ts";
import { RecordCursor } from "../../../../core/log/record/record_walk.ts";
import { findLostRange } from "../../../../core/pack/lost_records.ts";
import type { OffsetRange } from "../../../../core/pack/run.ts";
import { recordOffset } from "../../../../core/log/record/batch_offsets.ts";
import type { RecordBatch } from "../../types.ts";
import type { ServedLog } from "../../replica.ts";
import type { DeferredJobs } from "./deferred_jobs.ts";
import type { JobShare } from "./job_memory.ts";

/** The limits on the bytes and records that one step reads. */
const STEP_BYTES_MAX = 256 * 1024;
const STEP_RECORDS_MAX = 1_024;
/** A step reads fewer records if it seeks deferred or failed jobs, which others may separate. */
const SPARSE_RECORDS_MAX = 256;
/** Steps start small, because most queues need only their first due job. */
const STEP_RECORDS_INITIAL = 64;
/**
 * The result of a step. "unreadable" means that the next record is damaged or
 * missing on this node. After `Cold`, the step must be repeated.
 */
export type ScanResult = "read" | "at_end" | "unreadable" | Cold;

/** The dependencies of a `JobScanner`. */
export interface JobScannerOptions {
  readonly log: ServedLog;
  readonly state: QueueState;
  readonly dispatcher: JobDispatcher;
  readonly deferred: DeferredJobs;
  readonly share: JobShare;
  /** Reports whether the queue ignores the header that delays a job. */
  readonly ignoresDelays: () => boolean;
  /** Reports whether the jobs that wait long can move to the store. */
  readonly canPark: () => boolean;
  /** The offset below which a worker of an earlier leader may be running a job. */
  readonly inheritedEnd: number;
  /** Returns the earliest timer of the store if it is due. */
  readonly findDueTimer: () => Timer | undefined;
  /** Called when a step has added all open jobs below an offset. */
  readonly onAdvance: (offset: number) => void;
  /** Called for jobs that the scan skips because their loss has been accepted. */
  readonly onLost: (range: OffsetRange) => void;
  /** Called for offsets without a record, such as those of an aborted transaction. */
  readonly onGap: (range: OffsetRange) => void;
  /** Called before a job is added if its due time is unreadable, and it has never run. */
  readonly onUnreadableDueTime: (offset: number, problem: string) => void;
}

/** The position and the time of a record. */
interface AppendedRecord {
  readonly offset: number;
  readonly appendTimeMs: number;
}

/** Tracks how far the log of one queue has been read. */
export class JobScanner {
  readonly #options: JobScannerOptions;
  #nextOffset = 0;
  #recordsPerStep = STEP_RECORDS_INITIAL;
  /** The record before which the last step has stopped for a stored job, if it has. */
  #waitingRecord: AppendedRecord | undefined;
  /** The failed jobs that must be read before all others, highest offset first. */
  readonly #failedOffsets: number[];

  constructor(options: JobScannerOptions) {
    const { log, state: { isByKey, failed, finished } } = options;
    this.#options = options;
    this.#failedOffsets = (isByKey ? [...failed.keys()] : [])
      .filter((offset) => offset < log.stableOffset && !finished.has(offset))
      .sort((a, b) => b - a);
  }

  /** The first offset that is still to be read. It is 0 while failed jobs are being read. */
  get nextOffset(): number {
    if (this.#failedOffsets.length > 0) return 0;
    return this.#findOpenOffset(this.#nextOffset);
  }

  /** Whether all records of the log have been read. */
  get isAtEnd(): boolean {
    return this.nextOffset >= this.#options.log.stableOffset;
  }

  /** Whether the next record must wait until a stored job has returned. */
  get isWaitingForStore(): boolean {
    const record = this.#waitingRecord;
    return record?.offset === this.nextOffset && this.#followsTimer(record);
  }

  /**
   * Reads up to `countMax` new records, and adds or defers their open jobs. It does not wait
   * for the store below `startedEnd`, because a worker may be running those jobs.
   */
  step(nowMs: number, countMax: number, startedEnd = 0): ScanResult {
    if (this.isAtEnd) return "at_end";
    if (this.#failedOffsets.length > 0) {
      return this.#readFailedJobs(nowMs, countMax);
    }
    const { dispatcher, deferred, onAdvance } = this.#options;
    const range = { fromOffset: this.nextOffset, endOffset: Infinity };
    const next = this.#scan(
      range,
      Math.min(countMax, this.#recordsPerStep),
      (job) => {
        onAdvance(job.offset);
        if (this.#mustDefer(job, nowMs)) deferred.add(job.offset, job.dueMs);
        else dispatcher.add(job, nowMs);
      },
      Math.max(startedEnd, this.#options.inheritedEnd),
    );
    if (typeof next !== "number") return next;
    this.#nextOffset = next;
    onAdvance(this.nextOffset);
    this.#recordsPerStep = Math.min(STEP_RECORDS_MAX, 2 * this.#recordsPerStep);
    return "read";
  }

  /**
   * Reads up to `countMax` records of deferred jobs, and adds those that are due soon.
   * Returns undefined if no sweep is due.
   */
  sweep(nowMs: number, countMax: number): ScanResult | undefined {
    const { dispatcher, deferred, share } = this.#options;
    const range = deferred.sweep(nowMs);
    if (range === undefined) return undefined;
    const next = this.#scan(
      range,
      Math.min(countMax, SPARSE_RECORDS_MAX),
      (job) => {
        if (!share.fitsDelayedJob("soon")) deferred.stopLookahead(nowMs);
        // Adding the job as delayed keeps it behind those that were due earlier.
        if (deferred.take(job)) dispatcher.add(job, 0);
      },
    );
    if (typeof next !== "number") return next;
    deferred.advance(next, nowMs);
    dispatcher.activateDueJobs(nowMs, SPARSE_RECORDS_MAX);
    return "read";
  }

  /** Forgets the deferred jobs, so that the next steps read them again. */
  rewind(): void {
    this.#options.deferred.clear();
    this.#nextOffset = 0;
  }

  /** Adds one open job, even if it is deferred or ahead of the scan. */
  load(offset: number, nowMs: number): ScanResult {
    const { dispatcher, deferred } = this.#options;
    const range = { fromOffset: offset, endOffset: offset + 1 };
    const next = this.#scan(range, 1, (job) => dispatcher.add(job, nowMs));
    if (typeof next !== "number") return next;
    deferred.invalidate(range, nowMs);
    return "read";
  }

  /** Reads up to `countMax` records from the next failed job on, and adds the failed jobs. */
  #readFailedJobs(nowMs: number, countMax: number): ScanResult {
    const { dispatcher } = this.#options;
    const offsets = this.#failedOffsets;
    const range = { fromOffset: offsets.at(-1)!, endOffset: offsets[0]! + 1 };
    const next = this.#scan(
      range,
      Math.min(countMax, SPARSE_RECORDS_MAX),
      (job) => {
        if (job.isRetry && hasStarted(job, nowMs)) dispatcher.add(job, nowMs);
      },
    );
    if (typeof next !== "number") return next;
    while ((offsets.at(-1) ?? Infinity) < next) offsets.pop();
    return "read";
  }

  #mustDefer({ offset, key, dueMs }: UnfinishedJob, nowMs: number): boolean {
    const { state, deferred, share, canPark } = this.#options;
    if (dueMs === 0 || state.failed.has(offset) || canPark()) return false;
    // The job must not overtake a deferred one, which may have the same key.
    if (key !== undefined && dueMs >= deferred.firstDueMs) return true;
    return dueMs > nowMs && !share.fitsDelayedJob("later");
  }

  /**
   * Reads up to `countMax` records of a range, and visits the open jobs that the
   * dispatcher does not have. From `waitsFrom` on, it stops at a job that follows a stored
   * one. Returns the offset at which to continue.
   */
  #scan(
    { fromOffset, endOffset }: OffsetRange,
    countMax: number,
    visit: (job: UnfinishedJob) => void,
    waitsFrom = Infinity,
  ): number | "unreadable" | Cold {
    const { log, state, onLost, onGap } = this.#options;
    let next = this.#findOpenOffset(fromOffset);
    if (next >= endOffset) return endOffset;
    const ignoresDelays = this.#options.ignoresDelays();
    if (ignoresDelays && !state.isByKey && !log.mayHaveGaps) {
      // Every offset is a job, and nothing in its record affects when it starts.
      const end = Math.min(next + countMax, endOffset, log.stableOffset);
      for (let offset = next; offset < end; offset++) {
        if (this.#isNew(offset)) visit(this.#toJob(offset, undefined, 0));
      }
      return Math.max(next, end);
    }
    const batch = this.#read(next, Math.min(countMax, endOffset - next));
    if (isCold(batch)) return batch;
    if (batch === undefined) return "unreadable";
    const skipTo = (offset: number, report: typeof onGap): void => {
      const end = Math.min(offset, endOffset);
      if (end <= next) return;
      report({ fromOffset: next, endOffset: end });
      next = end;
    };
    if ("endOffset" in batch) {
      skipTo(batch.fromOffset, onGap);
      skipTo(batch.endOffset, onLost);
      return next;
    }
    const { buffer, recordsStart, laterTimes = [] } = batch;
    const cursor = new RecordCursor(buffer, {
      from: recordsStart,
      end: buffer.length,
    });
    skipTo(batch.baseOffset, onGap);
    let { appendTimeMs } = batch;
    for (let index = 0, timeIndex = 0; cursor.next(); index++) {
      if (laterTimes[timeIndex]?.first === index) {
        appendTimeMs = laterTimes[timeIndex++]!.appendTimeMs;
      }
      const offset = recordOffset(batch, index);
      skipTo(offset, onGap);
      if (offset >= endOffset) break;
      next = offset + 1;
      if (!this.#isNew(offset)) continue;
      const key = state.isByKey ? readKey(cursor) : undefined;
      if (
        key !== undefined && offset >= waitsFrom && !state.failed.has(offset)
      ) {
        const record = { offset, appendTimeMs };
        if (this.#followsTimer(record)) {
          this.#waitingRecord = record;
          return offset;
        }
      }
      const dueMs = ignoresDelays ? 0 : this.#readDueTime(cursor, offset);
      visit(this.#toJob(offset, key, dueMs));
    }
    return next;
  }

  /** Returns the due time of a record, or 0 if it has none or an unreadable one. */
  #readDueTime(cursor: RecordCursor, offset: number): number {
    const headers = readDelayHeaders(cursor);
    if (headers === undefined) return 0;
    const problem = findUnreadableDueTime(headers);
    if (problem === undefined) return parseNotBefore(headers);
    const { state, onUnreadableDueTime } = this.#options;
    if (!state.failed.has(offset)) onUnreadableDueTime(offset, problem);
    return 0;
  }

  /** Reports whether an earlier job in the store was due when a record was appended. */
  #followsTimer({ offset, appendTimeMs }: AppendedRecord): boolean {
    const timer = this.#options.findDueTimer();
    return timer !== undefined && timer.offset < offset &&
      timer.dueMs <= appendTimeMs;
  }

  #toJob(
    offset: number,
    key: string | undefined,
    notBeforeMs: number,
  ): UnfinishedJob {
    const { state, inheritedEnd } = this.#options;
    const failure = state.failed.get(offset);
    return {
      offset,
      key,
      attempts: failure?.attempts ?? 0,
      dueMs: failure?.dueMs ?? notBeforeMs,
      reason: failure?.reason ?? "",
      isRetry: failure !== undefined,
      isInherited: offset < inheritedEnd,
    };
  }

  /** Reports whether a job is open, and the dispatcher does not have it. */
  #isNew(offset: number): boolean {
    const { state, dispatcher } = this.#options;
    return !state.finished.has(offset) && !state.deadOffsets.has(offset) &&
      dispatcher.get(offset) === undefined;
  }

  /** Returns the first offset from `from` on that is neither finished nor trimmed. */
  #findOpenOffset(from: number): number {
    const { log, state } = this.#options;
    return state.finished.nextOpenOffset(Math.max(from, log.lowestOffset));
  }

  /** Returns the next records, the range if they are lost, or undefined if they are unreadable. */
  #read(
    from: number,
    countMax: number,
  ): RecordBatch | OffsetRange | undefined | Cold {
    const { log, state } = this.#options;
    try {
      const request = {
        offset: toOffset(from),
        endOffset: toOffset(
          Math.min(log.stableOffset, from + countMax),
        ),
        bytesMax: STEP_BYTES_MAX,
        headroomBytes: 0,
        appendTimes: state.isByKey ? "all" : "first",
        gaps: log.mayHaveGaps ? "span" : "stop",
      } as const;
      const batch = log.read(request);
      if (isCold(batch) || batch?.count !== 0) return batch;
      // Cross a gap in one step, however long it is.
      return log.read({ ...request, endOffset: log.stableOffset, bytesMax: 1 });
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      return findLostRange(error);
    }
  }
}

/**
 * Reports whether a read failed on a damaged or missing record, which may still
 * be repaired from another node.
 */
export function isUnreadable(error: unknown): boolean {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "unavailable");
}

function readKey(
  { bytes, keyStart, keyEnd }: RecordCursor,
): string | undefined {
  return toOrderKey(bytes.subarray(keyStart, keyEnd));
}
