/**
 * Reads the open (unfinished) jobs of a queue from its log into the dispatcher,
 * in small steps.
 */
import type { JobDispatcher } from "../../../core/cluster/job_dispatcher.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import { crc32 } from "../../../core/bytes/crc32.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offset as toOffset } from "../../../core/ids.ts";
import { parseNotBefore } from "../../../core/log/job_headers.ts";
import { RecordCursor } from "../../../core/log/record_walk.ts";
import { findLostRange } from "../../../core/pack/lost_records.ts";
import type { OffsetRange } from "../../../core/pack/run.ts";
import { recordOffset } from "../../../core/log/batch_offsets.ts";
import type { RecordBatch } from "../types.ts";
import type { ServedLog } from "../replica.ts";

/** The limits on the bytes and records that one step reads. */
const STEP_BYTES_MAX = 256 * 1024;
const STEP_RECORDS_MAX = 1_024;
/** Steps start small, because most queues need only their first due job. */
const STEP_RECORDS_INITIAL = 64;
/**
 * Maximum length of a key that is kept in full. Longer keys are hashed; a
 * collision merely makes two unrelated jobs run one after the other.
 */
const KEY_BYTES_MAX = 64;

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
  /** Called for jobs that the scan skips because their loss has been accepted. */
  readonly onLost: (range: OffsetRange) => void;
  /** Called for offsets without a record, such as those of an aborted transaction. */
  readonly onGap: (range: OffsetRange) => void;
}

/** Tracks how far the log of one queue has been read. */
export class JobScanner {
  readonly #options: JobScannerOptions;
  #nextOffset = 0;
  #recordsPerStep = STEP_RECORDS_INITIAL;

  constructor(options: JobScannerOptions) {
    this.#options = options;
  }

  /** The first offset that is still to be read. */
  get nextOffset(): number {
    const { log, state } = this.#options;
    return state.finished.nextOpenOffset(
      Math.max(this.#nextOffset, log.lowestOffset),
    );
  }

  /** Whether all records of the log have been read. */
  get isAtEnd(): boolean {
    return this.nextOffset >= this.#options.log.stableOffset;
  }

  /** Reads the next records, and adds their open jobs to the dispatcher. */
  step(nowMs: number): ScanResult {
    if (this.isAtEnd) return "at_end";
    this.#nextOffset = this.nextOffset;
    const batch = this.#read(this.#nextOffset);
    if (isCold(batch)) return batch;
    if (batch === undefined) return "unreadable";
    const { state, dispatcher, onLost } = this.#options;
    if ("endOffset" in batch) {
      this.#skipGapBefore(batch.fromOffset);
      this.#nextOffset = batch.endOffset;
      onLost(batch);
      return "read";
    }
    const { buffer, recordsStart } = batch;
    const cursor = new RecordCursor(buffer, {
      from: recordsStart,
      end: buffer.length,
    });
    this.#skipGapBefore(batch.baseOffset);
    for (let index = 0; cursor.next(); index++) {
      const offset = recordOffset(batch, index);
      this.#skipGapBefore(offset);
      this.#nextOffset = offset + 1;
      if (state.finished.has(offset) || state.deadOffsets.has(offset)) continue;
      const { attempts = 0, dueMs = readDueTime(cursor) } =
        state.failed.get(offset) ?? {};
      const key = state.isByKey ? readKey(cursor) : undefined;
      dispatcher.add({ offset, key, attempts, dueMs }, nowMs);
    }
    this.#recordsPerStep = Math.min(STEP_RECORDS_MAX, 2 * this.#recordsPerStep);
    return "read";
  }

  /** Advances the scan to an offset, and reports the gap before it, if any. */
  #skipGapBefore(endOffset: number): void {
    if (endOffset <= this.#nextOffset) return;
    this.#options.onGap({ fromOffset: this.#nextOffset, endOffset });
    this.#nextOffset = endOffset;
  }

  /** Returns the next records, the range if they are lost, or undefined if they are unreadable. */
  #read(from: number): RecordBatch | OffsetRange | undefined | Cold {
    const { log } = this.#options;
    try {
      const request = {
        offset: toOffset(from),
        endOffset: toOffset(
          Math.min(log.stableOffset, from + this.#recordsPerStep),
        ),
        bytesMax: STEP_BYTES_MAX,
        headroomBytes: 0,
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
  if (keyEnd === keyStart) return undefined;
  const key = bytes.subarray(keyStart, keyEnd);
  if (key.length <= KEY_BYTES_MAX) return decodeLatin1(key);
  return `${decodeLatin1(key.subarray(-KEY_BYTES_MAX))} ${key.length} ${
    crc32(key)
  }`;
}

function decodeLatin1(bytes: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, undefined, bytes);
}

function readDueTime(cursor: RecordCursor): number {
  return cursor.headerCount === 0 ? 0 : parseNotBefore(cursor.headers());
}
