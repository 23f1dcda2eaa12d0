/**
 * Merges the partitions of a topic by append time, and then by partition, into one
 * response. A partition is read only when the lower bound on its next time is the
 * smallest, so the work depends on the response rather than on the partition count.
 */
import type { BufferSource } from "../../../core/bytes/buffer_pool.ts";
import {
  type Cold,
  isCold,
  type ReadAdmission,
} from "../../../core/cold_read.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { Heap, type HeapItem } from "../../../core/collections/heap.ts";
import { offset } from "../../../core/ids.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { recordEnd } from "../../../core/log/record/record_walk.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import type { EncodedTopicRecord } from "../../rpc/types.ts";
import { readBatch } from "../records/fetch.ts";
import { extendEnd } from "../records/gaps.ts";
import { findCleanOffset } from "../records/missed_deletions.ts";
import { batchRecords, emptyBatch } from "../records/record_batch.ts";
import type { ServedLog } from "../replica.ts";
import type { RecordBatch } from "../types.ts";
import type { PartitionPosition } from "./position.ts";

/** Minimum size of the first read of a partition. Each further read is larger. */
const READ_BYTES_MIN = 512;
const READ_GROWTH = 4;
/** Maximum size of the records that are read ahead, as a multiple of the response. */
const READ_AHEAD_FACTOR = 2;
/** The number of partitions whose cold reads run at once. */
const COLD_READS_MAX = 16;

/** The partitions to merge, and the dependencies of a `Merge`. */
export interface MergeOptions {
  readonly topic: string;
  /** The positions, which the merge advances. */
  readonly positions: readonly PartitionPosition[];
  readonly getLog: (partition: number) => ServedLog;
  readonly recordsMax: number;
  readonly skipsDeleted: boolean;
  readonly timeSlicer: TimeSlicer;
  readonly buffers: BufferSource;
  readonly readAdmission?: ReadAdmission | undefined;
}

/** Why a merge has stopped: it is done, has used its turn, or waits for storage. */
export type MergeStep =
  | { readonly kind: "done" }
  | { readonly kind: "paced" | "cold"; readonly wait: Cold };

/** A partition with unread records. */
interface Source extends HeapItem {
  readonly position: PartitionPosition;
  readonly log: ServedLog;
  /** The end of the partition when the merge began. */
  readonly endOffset: number;
  readCount: number;
  chunk: Chunk | undefined;
}

/** Records that were read ahead. */
interface Chunk {
  readonly batch: RecordBatch;
  /** The index of the next record, its position in the buffer, and its time change. */
  index: number;
  at: number;
  timeIndex: number;
}

/**
 * One response in the making. It covers the records that were committed when it
 * was created, so that an append between two steps cannot break the order.
 */
export class Merge {
  readonly records: EncodedTopicRecord[] = [];
  /** The number of offsets that were skipped because their records were deleted. */
  deletedCount = 0;
  /** Whether a read has succeeded, so that the positions may have advanced. */
  hasProgress = false;
  readonly #options: MergeOptions;
  readonly #heap = new Heap<Source>(({ position: a }, { position: b }) =>
    (a.timeMs - b.timeMs || a.partition - b.partition) < 0
  );
  /** The sources that have a chunk. */
  readonly #loaded = new Set<Source>();
  #loadedBytes = 0;
  #responseBytes = 0;

  constructor(options: MergeOptions) {
    this.#options = options;
    for (const position of options.positions) {
      const log = options.getLog(position.partition);
      position.cleanOffset = findCleanOffset(log, {
        offset: position.offset,
        needsDeletions: position.cleanOffset !== undefined,
        cleanOffset: position.cleanOffset,
      });
      const endOffset = extendEnd(
        log,
        offset(Math.min(position.endOffset, log.stableOffset)),
      );
      const state = { readCount: 0, chunk: undefined, heapIndex: 0 };
      this.#requeue({ position, log, endOffset, ...state });
    }
  }

  /** Whether every partition has been read to its end. */
  get isAtEnd(): boolean {
    return this.#heap.size === 0;
  }

  /**
   * Adds records up to a total size of `bytesMax`, or at least one. Throws like
   * `ServedLog.read`, or `offset_out_of_range`; the positions then still match
   * `records`.
   */
  step(bytesMax: number): MergeStep {
    const { timeSlicer, recordsMax } = this.#options;
    const heap = this.#heap;
    for (let source; (source = heap.first) !== undefined;) {
      if (this.records.length >= recordsMax) break;
      if (source.chunk !== undefined) {
        if (!this.#takeRecord(source, source.chunk, bytesMax)) break;
        continue;
      }
      const turn = timeSlicer.deferIfDue("catch_up");
      if (turn !== undefined) return { kind: "paced", wait: turn };
      const cold = this.#load(source, bytesMax);
      if (cold !== undefined) return { kind: "cold", wait: cold };
    }
    return { kind: "done" };
  }

  /** Starts the reads of the partitions that follow a cold one. */
  prefetch(bytesMax: number): void {
    const next: Source[] = [];
    while (next.length < COLD_READS_MAX && this.#heap.first !== undefined) {
      next.push(this.#heap.first);
      this.#heap.remove(this.#heap.first);
    }
    for (const source of next) this.#heap.add(source);
    for (const source of next.slice(1)) {
      if (source.chunk !== undefined) continue;
      try {
        this.#load(source, bytesMax);
      } catch (error) {
        // The read is repeated, and fails, when the partition's turn comes.
        if (!isProglogError(error)) throw error;
      }
    }
  }

  /** Frees the records that were read ahead. Their times remain known. */
  dropChunks(): void {
    for (const source of this.#loaded) this.#dropChunk(source);
  }

  /** Moves the next record of a source to the response. Reports whether it fit. */
  #takeRecord(source: Source, chunk: Chunk, bytesMax: number): boolean {
    const { position } = source;
    const { batch, at } = chunk;
    const end = recordEnd(batch.buffer, at);
    const size = this.#responseBytes + end - at;
    if (size > bytesMax && this.records.length > 0) return false;
    this.#responseBytes = size;
    position.offset = recordOffset(batch, chunk.index) + 1;
    this.records.push({
      partition: position.partition,
      offset: position.offset - 1,
      appendTimeMs: position.timeMs,
      encoded: batch.buffer.subarray(at, end),
    });
    chunk.at = end;
    chunk.index += 1;
    const change = batch.laterTimes?.[chunk.timeIndex];
    if (chunk.index === batch.count) this.#dropChunk(source);
    else if (change?.first === chunk.index) {
      position.timeMs = change.appendTimeMs;
      chunk.timeIndex += 1;
    } else return true;
    this.#heap.remove(source);
    this.#requeue(source);
    return true;
  }

  /** Reads the next records of a source, which reveals their exact time. */
  #load(source: Source, bytesMax: number): Cold | undefined {
    const { position } = source;
    const batch = this.#read(source, bytesMax);
    if (isCold(batch)) return batch;
    this.hasProgress = true;
    this.#heap.remove(source);
    if (batch.count === 0) position.offset = offsetAfter(batch);
    else {
      position.timeMs = batch.appendTimeMs;
      source.chunk = { batch, index: 0, at: 0, timeIndex: 0 };
      this.#loaded.add(source);
      this.#loadedBytes += batch.buffer.length;
    }
    this.#requeue(source);
    const isOverBudget = this.#loadedBytes > READ_AHEAD_FACTOR * bytesMax;
    if (isOverBudget && this.#heap.first !== source) this.#dropChunk(source);
    return undefined;
  }

  /** Returns a copy of the next records, or an empty batch that ends a gap. */
  #read(source: Source, bytesMax: number): RecordBatch | Cold {
    const { position, log } = source;
    const { recordsMax, buffers, topic, readAdmission, skipsDeleted } =
      this.#options;
    if (position.offset < log.lowestOffset) return this.#skipDeleted(source);
    const shareBytes = Math.max(READ_BYTES_MIN, bytesMax / this.#heap.size);
    const batch = readBatch(log, {
      from: offset(position.offset),
      end: offset(source.endOffset),
      bytesMax: Math.ceil(
        Math.min(shareBytes * READ_GROWTH ** source.readCount, bytesMax),
      ),
      appendTimes: "all",
      acceptsGaps: true,
      cleanOffset: skipsDeleted ? undefined : position.cleanOffset,
      call: { recordsMax: recordsMax - this.records.length, readAdmission },
      buffers,
    });
    if (isCold(batch)) return batch;
    if (batch === undefined || offsetAfter(batch) <= position.offset) {
      throw new ProglogError(
        "unavailable",
        `Cannot read offset ${position.offset} of partition ${position.partition} of topic "${topic}": this node does not have the record`,
        { outcome: "not_done" },
      );
    }
    source.readCount += 1;
    const buffer = new Uint8Array(batchRecords(batch));
    buffers.giveBack(batch.buffer.buffer);
    return { ...batch, buffer, recordsStart: 0 };
  }

  /** Counts the deleted records of a source, or throws if the reader needs them. */
  #skipDeleted({ position, log, endOffset }: Source): RecordBatch {
    const { topic, skipsDeleted } = this.#options;
    const { partition, offset } = position;
    const resumeOffset = Math.min(log.lowestOffset, endOffset);
    const count = resumeOffset - offset;
    if (skipsDeleted) {
      this.deletedCount += count;
      return emptyBatch(resumeOffset);
    }
    throw new ProglogError(
      "offset_out_of_range",
      `Cannot continue reading topic "${topic}": trim or retention deleted ${count} unread ${
        count === 1 ? "record" : "records"
      } of partition ${partition}, from offset ${offset} on`,
      {
        details: {
          kind: "deleted_records",
          topic,
          partition,
          offset,
          lowest_offset: log.lowestOffset,
        },
      },
    );
  }

  /** Adds a source to the heap, unless it has reached its end. */
  #requeue(source: Source): void {
    if (source.position.offset < source.endOffset) this.#heap.add(source);
    else source.position.timeMs = 0;
  }

  #dropChunk(source: Source): void {
    this.#loadedBytes -= source.chunk?.batch.buffer.length ?? 0;
    this.#loaded.delete(source);
    source.chunk = undefined;
  }
}
