/** Gathers runs from packs into the result of one read. */
import { type Offset, offset } from "../ids.ts";
import { BATCH_PREFIX_BYTES } from "../log/entry.ts";
import type {
  AppendTimeChange,
  CommittedReadRequest,
  KeptBatch,
  ReadRequest,
} from "../log/read/record_run.ts";
import { recordEnd } from "../log/record/record_walk.ts";
import { isAbortMarker } from "./abort_marker.ts";
import type { JoinedRun, ReadRoom } from "./block.ts";
import { decodeRunBatch, getRecordBytes, isBatch, type Run } from "./run.ts";

/**
 * Maximum number of runs in one read. It bounds the work of a read whose runs hold a
 * single small record each, which the requested size does not.
 */
export const READ_RUNS_MAX = 4_096;

/** A request to read packed records. */
export type PackReadRequest =
  & CommittedReadRequest
  & Pick<ReadRequest, "beforeDecode" | "checkMemory">;

/** The result of a read. net/service/types.ts describes the fields. */
export interface PackedBatch {
  readonly baseOffset: Offset;
  readonly count: number;
  readonly appendTimeMs: number;
  readonly laterTimes: readonly AppendTimeChange[];
  readonly offsetDeltas?: readonly number[];
  readonly keptBatches?: readonly KeptBatch[];
  readonly buffer: Uint8Array<ArrayBuffer>;
  readonly recordsStart: number;
  /** Whether the next entry is known not to fit in the rest of the requested size. */
  readonly isFull?: boolean;
}

/** Accumulates the records of one read, up to its size and `READ_RUNS_MAX` runs. */
export class BatchBuilder implements ReadRoom {
  readonly request: PackReadRequest;
  readonly #runs: JoinedRun[] = [];
  /** The number of runs that have been added, before they were joined. */
  #runCount = 0;
  /** The runs whose batches are returned as they are stored. */
  readonly #kept = new Set<Run>();
  #sizeBytes = 0;
  /** The part of `#sizeBytes` that `finish` must decode. */
  #decodedBytes = 0;
  #isFull = false;
  #markerEnd: number | undefined;

  constructor(request: PackReadRequest) {
    this.request = request;
  }

  /** Whether no records have been added. */
  get isEmpty(): boolean {
    return this.#runs.length === 0;
  }

  get endOffset(): number {
    return this.request.endOffset;
  }

  get freeBytes(): number {
    return this.request.bytesMax - this.#sizeBytes;
  }

  get freeRunCount(): number {
    return READ_RUNS_MAX - this.#runCount;
  }

  /** The offset after the last abort marker, if there was one. A marker adds no record. */
  get markerEnd(): number | undefined {
    return this.#markerEnd;
  }

  /**
   * Adds as much of the next run as fits, and reports whether more runs may be
   * added. The first record is always added. The run must not hold a batch,
   * and a joined one must fit.
   */
  add(run: JoinedRun): boolean {
    if (isAbortMarker(run)) {
      this.#markerEnd = run.baseOffset + run.count;
      return true;
    }
    if (!this.#mayFollow(run)) return false;
    const { freeBytes } = this;
    if (run.records.length <= freeBytes) {
      this.#runs.push(run);
      this.#runCount += 1 + (run.laterRuns?.length ?? 0);
      this.#sizeBytes += run.records.length;
      return this.freeBytes > 0 && this.freeRunCount > 0;
    }
    let [position, count] = [0, 0];
    while (count < run.count) {
      const end = recordEnd(run.records, position);
      if (end > freeBytes && (count > 0 || !this.isEmpty)) break;
      [position, count] = [end, count + 1];
    }
    const records = run.records.subarray(0, position);
    if (count > 0) this.#runs.push({ ...run, count, records });
    this.#sizeBytes += position;
    return false;
  }

  /**
   * Adds a run that holds a batch if all its records are requested and fit, and reports
   * whether it did. A first batch that the request keeps or takes whole may exceed its size.
   */
  addBatch(run: Run): boolean {
    const { offset, endOffset, bytesMax, keepsBatch } = this.request;
    const isRequested = offset <= run.baseOffset &&
      run.baseOffset + run.count <= endOffset;
    if (!isRequested || !this.#mayFollow(run)) return false;
    const isKept = keepsBatch?.(run.records.subarray(BATCH_PREFIX_BYTES));
    const sizeBytes = isKept ? run.records.length : getRecordBytes(run);
    const mayExceed = this.isEmpty &&
      (isKept || sizeBytes <= (this.request.wholeBytesMax ?? 0));
    if (this.#sizeBytes + sizeBytes > bytesMax && !mayExceed) {
      this.#isFull = true;
      return false;
    }
    this.#runs.push(run);
    this.#runCount += 1;
    this.#sizeBytes += sizeBytes;
    if (isKept) this.#kept.add(run);
    else this.#decodedBytes += sizeBytes;
    return true;
  }

  /** Reports whether the result can represent the gap, if any, before a run. */
  #mayFollow(run: Run): boolean {
    const last = this.#runs.at(-1);
    if (last === undefined || run.baseOffset === last.baseOffset + last.count) {
      return true;
    }
    const { gaps, offset } = this.request;
    // Offset deltas have 32 bits on the wire.
    return gaps === "span" && run.baseOffset + run.count - offset < 2 ** 32;
  }

  /** Copies the records into a new buffer, and returns the batch. */
  finish(): PackedBatch {
    const { headroomBytes, endOffset, appendTimes, buffers, beforeDecode } =
      this.request;
    const { baseOffset = endOffset, appendTimeMs = 0 } = this.#runs[0] ?? {};
    this.request.checkMemory?.(this.#sizeBytes);
    if (this.#decodedBytes > 0) beforeDecode?.(this.#decodedBytes);
    const length = headroomBytes + this.#sizeBytes;
    const buffer = (this.isEmpty ? undefined : buffers?.take(length)) ??
      new Uint8Array(length);
    const keptBatches: KeptBatch[] = [];
    const laterTimes: AppendTimeChange[] = [];
    let [position, count, timeMs] = [headroomBytes, 0, appendTimeMs];
    const addTime = (first: number, nextMs: number): void => {
      if (nextMs !== timeMs) laterTimes.push({ first, appendTimeMs: nextMs });
      timeMs = nextMs;
    };
    let hasGaps = false;
    for (const run of this.#runs) {
      if (appendTimes === "all") {
        addTime(count, run.appendTimeMs);
        for (const later of run.laterRuns ?? []) {
          addTime(count + later.first, later.appendTimeMs);
        }
      }
      hasGaps ||= run.baseOffset !== baseOffset + count;
      const isKept = this.#kept.has(run);
      if (isKept) {
        keptBatches.push(
          toKeptBatch(run, { first: count, start: position - headroomBytes }),
        );
      }
      const end = position +
        (isKept ? run.records.length : getRecordBytes(run));
      if (isKept || !isBatch(run)) buffer.set(run.records, position);
      else decodeRunBatch(run, buffer.subarray(position, end));
      position = end;
      count += run.count;
    }
    return {
      baseOffset: offset(baseOffset),
      count,
      appendTimeMs,
      laterTimes,
      ...(hasGaps && { offsetDeltas: this.#listOffsetDeltas(baseOffset) }),
      ...(keptBatches.length > 0 && { keptBatches }),
      ...(this.#isFull && { isFull: true }),
      buffer,
      recordsStart: headroomBytes,
    };
  }

  #listOffsetDeltas(baseOffset: number): number[] {
    const deltas: number[] = [];
    for (const run of this.#runs) {
      const first = run.baseOffset - baseOffset;
      for (let n = 0; n < run.count; n++) deltas.push(first + n);
    }
    return deltas;
  }
}

function toKeptBatch(
  run: Run,
  { first, start }: Pick<KeptBatch, "first" | "start">,
): KeptBatch {
  const { baseOffset, count, appendTimeMs, records: { length } } = run;
  const header = {
    baseOffset: offset(baseOffset),
    recordCount: count,
    appendTimeMs,
    expansionBytes: getRecordBytes(run) - length,
  };
  return { header, first, start, end: start + length };
}
