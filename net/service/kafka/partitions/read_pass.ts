/**
 * Reads the available records of several partitions into one response. A pass is
 * synchronous, so a fetch holds no records while it waits.
 */
import type { BufferSource } from "../../../../core/bytes/buffer_pool.ts";
import type { TopicSettings } from "../../../../core/cluster/topics/topic_settings.ts";
import {
  type Cold,
  isCold,
  type ReadAdmission,
} from "../../../../core/cold_read.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { type LogId, type Offset, offset } from "../../../../core/ids.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../../../core/limits.ts";
import { offsetAfter } from "../../../../core/log/record/batch_offsets.ts";
import { LARGE_ENTRY_BYTES } from "../../../../core/log/read/large_entry.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { limitChunk } from "../../records/gaps.ts";
import type { RecordBatch } from "../../types.ts";
import { type CompressedBatch, splitKeptBatches } from "./kept_batches.ts";
import {
  type Outcome,
  type Partition,
  toFailure,
} from "../partition_lookup.ts";
import { Redirects } from "./read_replicas.ts";
import { StaleOffsets } from "./stale_offsets.ts";
import { TopicNames } from "./topic_names.ts";
import { chargePartition } from "./transcode_cost.ts";

/** The time after which a partition whose reads stay cold reports an error. */
const STALL_MAX_MS = 10_000;
/** Number of cold partitions after which a pass starts no more reads of packs. */
const COLD_READS_MAX = 16;
/** Number of records that exceed the limit of their partition after which a pass ends. */
const DISCARDED_READS_MAX = 8;
/**
 * The part of a limit that a read aims for. Producers fill batches to 1,000,000
 * bytes, which must fit a limit of 1 MiB, because a split entry is read twice.
 */
const READ_FRACTION = 63 / 64;
/** The part of a limit that is kept of records whose encoding has exceeded it. */
const SHRINK_FRACTION = 7 / 8;

/** Converts stored records to the encoding of a protocol. */
export interface RecordEncoder {
  encodeBatch(batch: RecordBatch, settings: TopicSettings): Uint8Array;
  /** Reports whether the reader can be sent a compressed batch as it is stored. */
  canSendCompressed(batch: Uint8Array, settings: TopicSettings): boolean;
  /** Encodes compressed batches. The result has their total size. */
  encodeCompressed(batches: readonly CompressedBatch[]): Uint8Array;
  /** Encodes a range of offsets without records, which the reader must skip. */
  encodeGap(gap: { fromOffset: number; endOffset: number }): Uint8Array;
}

/** The progress of a fetch in one partition. */
export interface PartitionCursor {
  readonly partition: Partition;
  /** Maximum size of `parts`. */
  readonly bytesMax: number;
  /** Selects the compressed batches that are sent without being decoded, given a size limit. */
  readonly keepsBatch: (batch: Uint8Array, bytesMax?: number) => boolean;
  /** Whether the fetch reads past the stable offset. */
  readonly includesOpen: boolean;
  /** The next offset to read. */
  offset: number;
  /** The encoded records. */
  readonly parts: Uint8Array[];
  error: ProglogError | undefined;
  /** The follower to which the consumer is redirected, instead of being served. */
  followerId?: number;
}

/** The state that one connection keeps between its fetches. */
export class FetchHistory {
  /** The first partition that the last response had no room for. */
  starvedLogId: LogId | undefined;
  /** The partitions that were cold in the last pass, and since when. */
  coldSinceMs: ReadonlyMap<LogId, number> = new Map();
  /** When a fetch last waited for those partitions before reading others. */
  warmedAtMs = -Infinity;
  /** The factor by which the encoding of the last large read grew, at least 1. */
  expansion = 1;
  readonly redirects = new Redirects();
  readonly staleOffsets = new StaleOffsets();
  readonly topicNames = new TopicNames();
}

/** The dependencies and the limit of a `ReadPass`. */
export interface ReadPassOptions {
  readonly raftGroup: RaftGroup;
  readonly buffers: BufferSource;
  readonly admission?: ReadAdmission | undefined;
  readonly encoder: RecordEncoder;
  readonly history: FetchHistory;
  readonly bytesMax: number;
  /** The size up to which the first batch is returned whole, whatever the limits. */
  readonly firstBatchBytesMax: number;
}

/**
 * One attempt to fill a response. It observes the limits of the response and of
 * each partition, except that the first batch may exceed both.
 */
export class ReadPass {
  /** The size of the encoded records. */
  bytes = 0;
  /** Whether a limit kept available records out of the response. */
  isLimited = false;
  /** The loads that cold partitions wait for. */
  readonly loads: Promise<void>[] = [];
  readonly #options: ReadPassOptions;
  readonly #coldSinceMs = new Map<LogId, number>();
  #starvedLogId: LogId | undefined;
  #discardedCount = 0;
  #isFull = false;
  /** Whether a read must wait for the next turn's decoding budget, or for memory. */
  #isDeferred = false;

  constructor(options: ReadPassOptions) {
    this.#options = options;
  }

  /** Reads the partitions, starting with the one that was last left out. */
  run(cursors: readonly PartitionCursor[]): void {
    const { history } = this.#options;
    const { starvedLogId } = history;
    const first = starvedLogId === undefined ? 0 : Math.max(
      0,
      cursors.findIndex(({ partition }) => partition.logId === starvedLogId),
    );
    for (let step = 0; step < cursors.length; step++) {
      const cursor = cursors[(first + step) % cursors.length]!;
      if (hasRecords(cursor)) this.#visit(cursor);
    }
    history.starvedLogId = this.#starvedLogId;
    history.coldSinceMs = this.#coldSinceMs;
  }

  #visit(cursor: PartitionCursor): void {
    const { log, logId } = cursor.partition;
    this.#isFull ||= this.#isNearlyFull(cursor);
    if (this.#isFull) return this.#leaveOut(logId);
    if (
      this.#isDeferred ||
      (this.loads.length >= COLD_READS_MAX && cursor.offset < log.packedOffset)
    ) {
      this.#starvedLogId ??= logId;
      return;
    }
    const { timeSlicer } = this.#options.raftGroup;
    const bytesBefore = this.bytes;
    try {
      this.#readPartition(cursor);
    } catch (error) {
      const failure = toFailure(error);
      if (failure.code === "corrupt") log.repairDamage().catch(toFailure);
      // The records before the failure are valid. The next fetch reports it.
      if (cursor.parts.length === 0) cursor.error = failure;
    }
    chargePartition(timeSlicer, this.bytes - bytesBefore);
    // Every response lists all partitions, so a small one is inefficient.
    const isSubstantial = this.bytes >= CONSUME_BATCH_BYTES_MAX;
    if (isSubstantial && timeSlicer.isSpent("transcode")) {
      this.#isFull = true;
    }
  }

  /** Reports whether the rest of the response is too small to justify splitting an entry. */
  #isNearlyFull(cursor: PartitionCursor): boolean {
    const room = this.#options.bytesMax - this.bytes;
    return this.bytes >= LARGE_ENTRY_BYTES &&
      room < Math.min(cursor.bytesMax, CONSUME_BATCH_BYTES_MAX, this.bytes);
  }

  #readPartition(cursor: PartitionCursor): void {
    const { buffers, admission, bytesMax, firstBatchBytesMax, history } =
      this.#options;
    // A consumer that waits for memory repeats its fetch, which must not repeat the read.
    const wait = admission?.getWait();
    if (wait !== undefined) return this.#markCold(cursor, wait);
    const responseRoom = bytesMax - this.bytes;
    const limit = Math.min(cursor.bytesMax, responseRoom);
    const start = this.bytes;
    do {
      const room = limit - (this.bytes - start);
      const readBytes = room * READ_FRACTION / history.expansion;
      // An entry consists of whole batches.
      const takesEntry = this.bytes === 0 && limit < firstBatchBytesMax;
      const batch = takesEntry
        ? readRecords(cursor, 1, {
          buffers,
          admission,
          wholeBytesMax: firstBatchBytesMax,
        })
        : readRecords(cursor, readBytes, { buffers, admission });
      if (isCold(batch)) return this.#markCold(cursor, batch);
      const isWhole = splitKeptBatches(batch).every((part) => {
        const partRoom = takesEntry ? Infinity : limit - (this.bytes - start);
        return Array.isArray(part)
          ? this.#addCompressed(cursor, part, partRoom)
          : this.#add(cursor, part, partRoom);
      });
      buffers.giveBack(batch.buffer.buffer);
      if (!isWhole) break;
      if (takesEntry) continue;
      // Another read would split the next entry.
      if (batch.isFull && readBytes <= CONSUME_BATCH_BYTES_MAX) break;
    } while (hasRecords(cursor) && this.bytes - start < limit / 2);
    if (!hasRecords(cursor)) return;
    this.isLimited = true;
    this.#isFull = responseRoom <= cursor.bytesMax;
    if (cursor.parts.length > 0) return;
    this.#leaveOut(cursor.partition.logId);
    this.#discardedCount += 1;
    this.#isFull ||= this.#discardedCount >= DISCARDED_READS_MAX;
  }

  /** Adds as much of a batch as fits. Returns whether all of it did. */
  #add(cursor: PartitionCursor, batch: RecordBatch, room: number): boolean {
    const { encoder, history } = this.#options;
    const { settings } = cursor.partition;
    const gap = { fromOffset: cursor.offset, endOffset: batch.baseOffset };
    let kept = batch;
    let encoded = batch.count === 0
      ? encoder.encodeGap(gap)
      : encoder.encodeBatch(batch, settings);
    const storedBytes = batch.buffer.length - batch.recordsStart;
    if (storedBytes >= LARGE_ENTRY_BYTES) {
      history.expansion = Math.max(1, encoded.length / storedBytes);
    }
    while (encoded.length > room && kept.count > 1) {
      const count = kept.count * SHRINK_FRACTION * room / encoded.length;
      kept = limitChunk(kept, Math.max(1, Math.floor(count)));
      encoded = encoder.encodeBatch(kept, settings);
    }
    if (encoded.length > room && this.bytes > 0) return false;
    cursor.parts.push(encoded);
    cursor.offset = offsetAfter(kept);
    this.bytes += encoded.length;
    return kept === batch;
  }

  /** Adds as many compressed batches as fit. Returns whether all did. */
  #addCompressed(
    cursor: PartitionCursor,
    batches: readonly CompressedBatch[],
    room: number,
  ): boolean {
    let sizeBytes = 0;
    const fitting = batches.filter(({ bytes }) =>
      (sizeBytes += bytes.length) <= room
    );
    if (fitting.length === 0) return false;
    const encoded = this.#options.encoder.encodeCompressed(fitting);
    cursor.parts.push(encoded);
    cursor.offset = offsetAfter(fitting.at(-1)!);
    this.bytes += encoded.length;
    return fitting.length === batches.length;
  }

  #leaveOut(logId: LogId): void {
    this.isLimited = true;
    this.#starvedLogId ??= logId;
  }

  /** Records a cold read. Throws if the partition has been cold for too long. */
  #markCold(
    { partition, parts }: PartitionCursor,
    { cold, isDeferred }: Cold,
  ): void {
    if (isDeferred) {
      // Other partitions would be deferred too, so the next pass starts here.
      this.#isDeferred = true;
      this.isLimited ||= this.bytes > 0;
      if (parts.length === 0) this.#starvedLogId ??= partition.logId;
      this.loads.push(cold);
      return;
    }
    if (parts.length > 0) {
      this.isLimited = true;
      return;
    }
    const { raftGroup, history } = this.#options;
    const nowMs = raftGroup.clock.monotonicMs();
    const sinceMs = history.coldSinceMs.get(partition.logId) ?? nowMs;
    if (nowMs - sinceMs >= STALL_MAX_MS) {
      throw new ProglogError(
        "unavailable",
        `Cannot read the partition: its storage has not responded for ${STALL_MAX_MS} ms`,
        { outcome: "not_done" },
      );
    }
    this.#coldSinceMs.set(partition.logId, sinceMs);
    this.loads.push(cold);
  }
}

/** Reports whether a partition has offsets that the fetch has not read. */
export function hasRecords(cursor: PartitionCursor): boolean {
  return cursor.offset < getReadableEnd(cursor);
}

/** Returns the offset at which the reads of a partition stop. */
function getReadableEnd(
  { partition: { log }, includesOpen }: PartitionCursor,
): Offset {
  return includesOpen ? log.endOffset : log.stableOffset;
}

/**
 * Reads at least one record at or after an offset within a log. The result is
 * empty if the offset is in a gap, and then starts at the end of that gap.
 */
function readRecords(
  cursor: PartitionCursor,
  bytesMax: number,
  { buffers, admission, wholeBytesMax }: {
    readonly admission?: ReadAdmission | undefined;
    readonly buffers?: BufferSource;
    readonly wholeBytesMax?: number;
  } = {},
): RecordBatch | Cold {
  const { partition: { log }, offset: from, keepsBatch, includesOpen } = cursor;
  const batch = log.read({
    offset: offset(from),
    endOffset: getReadableEnd(cursor),
    includesOpen,
    bytesMax: Math.max(
      1,
      Math.min(Math.floor(bytesMax), CONSUME_BATCH_BYTES_MAX),
    ),
    headroomBytes: 0,
    buffers,
    admission,
    wholeBytesMax,
    keepsBatch: (batch) => keepsBatch(batch, wholeBytesMax),
    appendTimes: "all",
    gaps: log.mayHaveGaps ? "span" : "stop",
  });
  if (isCold(batch)) return batch;
  if (batch !== undefined && offsetAfter(batch) > from) return batch;
  throw new ProglogError(
    "unavailable",
    `Cannot read offset ${from}: this node does not have the record`,
    { outcome: "not_done" },
  );
}

/** Reads at a cursor without moving it. Returns an expected error as a value. */
export function probeRecords(
  cursor: PartitionCursor,
  bytesMax: number,
): Outcome<RecordBatch | Cold> {
  try {
    return readRecords(cursor, bytesMax);
  } catch (error) {
    return toFailure(error);
  }
}
