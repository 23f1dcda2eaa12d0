/** Reads the open jobs of a queue from its log into the dispatcher, in small steps. */
import type { JobDispatcher } from "../../../core/cluster/job_dispatcher.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import { crc32 } from "../../../core/crc32.ts";
import { isProglogError } from "../../../core/errors.ts";
import { offset as offsetOf } from "../../../core/ids.ts";
import { parseNotBefore } from "../../../core/log/job_headers.ts";
import { RecordCursor } from "../../../core/log/record_walk.ts";
import type { RecordBatch } from "../types.ts";
import type { ServedLog } from "../replica.ts";

/** Maximum size of one step. */
const STEP_BYTES_MAX = 256 * 1024;
const STEP_RECORDS_MAX = 1_024;
/** Steps start small, because most queues need only their first due job. */
const STEP_RECORDS_FIRST = 64;
/** Longer keys are abbreviated. Keys that collide only run one after another. */
const KEY_BYTES_MAX = 64;

/** "unreadable": the next record is damaged or missing on this node. */
export type ScanResult = "read" | "at_end" | "unreadable";

export interface JobScannerParts {
  readonly log: ServedLog;
  readonly state: QueueState;
  readonly dispatch: JobDispatcher;
}

export class JobScanner {
  readonly #parts: JobScannerParts;
  #nextOffset = 0;
  #stepRecords = STEP_RECORDS_FIRST;

  constructor(parts: JobScannerParts) {
    this.#parts = parts;
  }

  /** The first offset that is still to be read. */
  get nextOffset(): number {
    const { log, state } = this.#parts;
    return state.finished.nextOpenOffset(
      Math.max(this.#nextOffset, log.lowestOffset),
    );
  }

  get isAtEnd(): boolean {
    return this.nextOffset >= this.#parts.log.nextOffset;
  }

  /** Reads the next records. */
  step(nowMs: number): ScanResult {
    if (this.isAtEnd) return "at_end";
    const batch = this.#read(this.nextOffset);
    if (batch === undefined) return "unreadable";
    const { state, dispatch } = this.#parts;
    const { buffer, recordsStart } = batch;
    const cursor = new RecordCursor(buffer, {
      from: recordsStart,
      end: buffer.length,
    });
    for (let offset: number = batch.baseOffset; cursor.next(); offset++) {
      this.#nextOffset = offset + 1;
      if (state.finished.has(offset) || state.deadOffsets.has(offset)) continue;
      const { attempts = 0, dueMs = delayIn(cursor) } =
        state.failed.get(offset) ?? {};
      const key = state.isByKey ? keyIn(cursor) : undefined;
      dispatch.add({ offset, key, attempts, dueMs }, nowMs);
    }
    this.#stepRecords = Math.min(STEP_RECORDS_MAX, 2 * this.#stepRecords);
    return "read";
  }

  #read(from: number): RecordBatch | undefined {
    const { log } = this.#parts;
    try {
      return log.read({
        offset: offsetOf(from),
        endOffset: offsetOf(Math.min(log.nextOffset, from + this.#stepRecords)),
        bytesMax: STEP_BYTES_MAX,
        headroomBytes: 0,
      });
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      return undefined;
    }
  }
}

/** Reports whether a read failed on a record that other nodes may yet supply. */
export function isUnreadable(error: unknown): boolean {
  return isProglogError(error, "corrupt") ||
    isProglogError(error, "unavailable");
}

function keyIn({ bytes, keyStart, keyEnd }: RecordCursor): string | undefined {
  if (keyEnd === keyStart) return undefined;
  const key = bytes.subarray(keyStart, keyEnd);
  if (key.length <= KEY_BYTES_MAX) return latin1(key);
  return `${latin1(key.subarray(-KEY_BYTES_MAX))} ${key.length} ${crc32(key)}`;
}

function latin1(bytes: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, undefined, bytes);
}

function delayIn(cursor: RecordCursor): number {
  return cursor.headerCount === 0 ? 0 : parseNotBefore(cursor.headers());
}
