/**
 * Transcodes stored records to the uncompressed record batches of a Fetch
 * response, without an object per record. core/log/record/record.ts describes the
 * input, and batch_format.ts the output.
 */
import { assert } from "../../../../core/assert.ts";
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import {
  HEADER_NAME_TAG,
  HEADER_NULL_TAG,
  HEADER_TAG,
  HEADER_VALUE_TAG,
  NO_TIMESTAMP_FLAG,
} from "../../../../core/log/record/record.ts";
import type { AppendTimeChange } from "../../../../core/log/read/record_run.ts";
import { RecordCursor } from "../../../../core/log/record/record_walk.ts";
import {
  WIRE_BYTES,
  WIRE_FIXED64,
  WIRE_VARINT,
} from "../../../../core/bytes/wire_reader.ts";
import {
  ATTRIBUTES_AT,
  BASE_OFFSET_AT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  CONTROL_BIT,
  CRC_AT,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LENGTH_AT,
  LOG_APPEND_TIME_BIT,
  MAGIC,
  MAGIC_AT,
  MAX_TIMESTAMP_AT,
  NO_TIMESTAMP,
  NULL_LENGTH,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  TRANSACTIONAL_BIT,
} from "../../../../core/log/kafka/batch_format.ts";
import { crc32c } from "./crc32c.ts";
import {
  openWorkspace,
  type Workspace,
  zigzagBytes,
} from "../../../../core/log/kafka/workspace.ts";

/** Validated records of a log, in their stored encoding. */
export interface StoredBatch {
  readonly baseOffset: number;
  readonly count: number;
  /** The append time of the first record, in milliseconds since the epoch. */
  readonly appendTimeMs: number;
  /** The records at which the append time changes. */
  readonly laterTimes?: readonly AppendTimeChange[] | undefined;
  /** The offset of each record minus `baseOffset`, if there are gaps. */
  readonly offsetDeltas?: readonly number[] | undefined;
  /** The buffer whose bytes from `recordsStart` on are the records. */
  readonly buffer: Uint8Array;
  readonly recordsStart: number;
}

/** The options of `encodeBatch`. */
export interface EncodeOptions {
  /**
   * The type that consumers see for a record that is stored without a timestamp,
   * and therefore has its append time. A stored timestamp is always a CreateTime.
   */
  readonly timestampType: "CreateTime" | "LogAppendTime";
}

/** The variable fields of a batch header. */
interface BatchHeader {
  /** The position of the batch in the workspace. */
  readonly start: number;
  readonly attributes: number;
  readonly baseOffset: number;
  readonly baseTimeMs: number;
  maxTimeMs: number;
  lastOffsetDelta: number;
  count: number;
}

const BASE_TIME_MAX_MS = 2 ** 52;
const OFFSET_DELTA_MAX = 0x7fff_ffff;
/** An upper bound on the bytes by which a record grows in Kafka's encoding. */
const RECORD_GROWTH_BYTES_MAX = 32;
/**
 * A control record with a key of 4 bytes (version 0, type 0 for abort) and a
 * value of 6 bytes (version 0, coordinator epoch 0).
 */
const ABORT_MARKER = [32, 0, 0, 0, 8, 0, 0, 0, 0, 12, 0, 0, 0, 0, 0, 0, 0];

/**
 * Encodes records as Kafka batches, and returns no bytes if there are none. A
 * new batch starts where an offset delta would exceed 32 bits, where the
 * timestamp type changes and, for LogAppendTime, where the append time changes.
 */
export function encodeBatch(
  batch: StoredBatch,
  { timestampType }: EncodeOptions,
): Uint8Array<ArrayBuffer> {
  const { baseOffset, count, laterTimes, offsetDeltas } = batch;
  if (count === 0) return EMPTY_BYTES;
  const input = batch.buffer.subarray(batch.recordsStart);
  const outputBytesMax = input.length +
    getGrowthBytesMax(batch, { timestampType });
  const workspace = openWorkspace(input, { count, outputBytesMax });
  const encoder = new RecordEncoder(workspace, { timestampType });
  let { appendTimeMs } = batch;
  let changeIndex = 0;
  for (let index = 0; index < count; index++) {
    const change = laterTimes?.[changeIndex];
    if (change?.first === index) {
      appendTimeMs = change.appendTimeMs;
      changeIndex += 1;
    }
    const offset = baseOffset + (offsetDeltas?.[index] ?? index);
    encoder.transcode(offset, appendTimeMs);
  }
  encoder.finishBatch();
  return workspace.takeOutput();
}

/**
 * Returns a batch that moves a consumer to `endOffset` across offsets that have
 * no records. It is a transaction marker at the last of them, which clients
 * skip. An empty batch would make kafkajs fetch the same offset in a busy loop.
 */
export function encodeGap(
  { fromOffset, endOffset }: {
    readonly fromOffset: number;
    readonly endOffset: number;
  },
): Uint8Array<ArrayBuffer> {
  assert(fromOffset < endOffset, "Cannot encode an empty gap");
  const sizeBytes = BATCH_HEADER_BYTES + ABORT_MARKER.length;
  const workspace = openWorkspace(EMPTY_BYTES, {
    count: 0,
    outputBytesMax: sizeBytes,
  });
  workspace.bytes.set(ABORT_MARKER, BATCH_HEADER_BYTES);
  workspace.writeAt = sizeBytes;
  writeHeader(workspace, {
    start: 0,
    attributes: CONTROL_BIT | TRANSACTIONAL_BIT,
    baseOffset: endOffset - 1,
    baseTimeMs: 0,
    maxTimeMs: 0,
    lastOffsetDelta: 0,
    count: 1,
  });
  return workspace.takeOutput();
}

/** Returns an upper bound on the bytes by which records grow in Kafka's encoding. */
function getGrowthBytesMax(
  batch: StoredBatch,
  { timestampType }: EncodeOptions,
): number {
  const lastDelta = batch.offsetDeltas?.at(-1) ?? 0;
  const splitsMax = timestampType === "LogAppendTime"
    ? batch.count
    : Math.floor(lastDelta / OFFSET_DELTA_MAX);
  return batch.count * RECORD_GROWTH_BYTES_MAX +
    Math.min(batch.count, 1 + splitsMax) * BATCH_HEADER_BYTES;
}

/** Writes the header of the batch that ends at the write position. */
function writeHeader(workspace: Workspace, header: BatchHeader): void {
  const { bytes, view, writeAt: end } = workspace;
  const { start, attributes } = header;
  // A transaction marker must name a producer. Other batches have none.
  const producer = attributes & CONTROL_BIT ? 0 : -1;
  workspace.setInt64(start + BASE_OFFSET_AT, header.baseOffset);
  view.setInt32(start + LENGTH_AT, end - start - LEADER_EPOCH_AT);
  view.setInt32(start + LEADER_EPOCH_AT, -1);
  view.setInt8(start + MAGIC_AT, MAGIC);
  view.setInt16(start + ATTRIBUTES_AT, attributes);
  view.setInt32(start + LAST_OFFSET_DELTA_AT, header.lastOffsetDelta);
  workspace.setInt64(start + BASE_TIMESTAMP_AT, header.baseTimeMs);
  workspace.setInt64(start + MAX_TIMESTAMP_AT, header.maxTimeMs);
  workspace.setInt64(start + PRODUCER_ID_AT, producer);
  view.setInt16(start + PRODUCER_EPOCH_AT, producer);
  view.setInt32(start + BASE_SEQUENCE_AT, -1);
  view.setInt32(start + RECORD_COUNT_AT, header.count);
  const crc = crc32c(bytes.subarray(start + ATTRIBUTES_AT, end));
  view.setInt32(start + CRC_AT, crc);
}

/** Transcodes the stored records in a workspace, one at a time. */
class RecordEncoder {
  readonly #workspace: Workspace;
  readonly #cursor: RecordCursor;
  readonly #usesAppendTime: boolean;
  /** The header of the batch that is being written. */
  #batch: BatchHeader | undefined = undefined;
  // The fields of the record header that `#readHeader` has read.
  #nameAt = 0;
  #nameLength = 0;
  #valueAt = 0;
  #valueLength = 0;

  constructor(workspace: Workspace, { timestampType }: EncodeOptions) {
    this.#workspace = workspace;
    this.#cursor = new RecordCursor(workspace.input, {
      from: 0,
      end: workspace.inputEnd,
    });
    this.#usesAppendTime = timestampType === "LogAppendTime";
  }

  /** Appends the next record, in a new batch if necessary. */
  transcode(offset: number, appendTimeMs: number): void {
    assert(this.#cursor.next(), "Cannot encode a missing or invalid record");
    const timeMs = getRecordTime(this.#cursor, appendTimeMs);
    const isAppendTime = this.#usesAppendTime && this.#cursor.usesAppendTime;
    const attributes = isAppendTime ? LOG_APPEND_TIME_BIT : 0;
    let batch = this.#batch;
    if (
      batch === undefined || offset - batch.baseOffset > OFFSET_DELTA_MAX ||
      attributes !== batch.attributes ||
      (isAppendTime && timeMs !== batch.baseTimeMs)
    ) {
      batch = this.#startBatch({
        attributes,
        baseOffset: offset,
        baseTimeMs: timeMs,
      });
    }
    if (timeMs > batch.maxTimeMs) batch.maxTimeMs = timeMs;
    batch.lastOffsetDelta = offset - batch.baseOffset | 0;
    batch.count += 1;
    this.#writeRecord(timeMs - batch.baseTimeMs, batch.lastOffsetDelta);
  }

  /** Completes the current batch, if there is one. */
  finishBatch(): void {
    if (this.#batch !== undefined) writeHeader(this.#workspace, this.#batch);
  }

  #startBatch(
    { attributes, baseOffset, baseTimeMs }: Pick<
      BatchHeader,
      "attributes" | "baseOffset" | "baseTimeMs"
    >,
  ): BatchHeader {
    this.finishBatch();
    this.#batch = {
      start: this.#workspace.writeAt,
      attributes,
      baseOffset,
      // With a base in this range, the delta of every timestamp is exact.
      baseTimeMs: baseTimeMs < NO_TIMESTAMP || baseTimeMs > BASE_TIME_MAX_MS
        ? 0
        : baseTimeMs,
      maxTimeMs: baseTimeMs,
      lastOffsetDelta: 0,
      count: 0,
    };
    this.#workspace.writeAt += BATCH_HEADER_BYTES;
    return this.#batch;
  }

  #writeRecord(timeDeltaMs: number, offsetDelta: number): void {
    const workspace = this.#workspace;
    const cursor = this.#cursor;
    const { headerCount } = cursor;
    const keyLength = cursor.hasKey
      ? cursor.keyEnd - cursor.keyStart
      : NULL_LENGTH;
    const valueLength = cursor.isTombstone
      ? NULL_LENGTH
      : cursor.valueEnd - cursor.valueStart;
    workspace.writeZigzag(
      1 + zigzagBytes(timeDeltaMs) + zigzagBytes(offsetDelta) +
        fieldBytes(keyLength) + fieldBytes(valueLength) +
        zigzagBytes(headerCount) + this.#measureHeaders(),
    );
    workspace.writeByte(0); // The attributes of a record are unused.
    workspace.writeZigzag(timeDeltaMs);
    workspace.writeZigzag(offsetDelta);
    this.#writeField(cursor.keyStart, keyLength);
    this.#writeField(cursor.valueStart, valueLength);
    workspace.writeZigzag(headerCount);
    workspace.readAt = cursor.bodyStart;
    for (let i = 0; i < headerCount; i++) {
      this.#readHeader();
      this.#writeField(this.#nameAt, this.#nameLength);
      this.#writeField(this.#valueAt, this.#valueLength);
    }
  }

  /** Returns the size of the record's headers in Kafka's encoding. */
  #measureHeaders(): number {
    this.#workspace.readAt = this.#cursor.bodyStart;
    let sizeBytes = 0;
    for (let i = 0; i < this.#cursor.headerCount; i++) {
      this.#readHeader();
      sizeBytes += fieldBytes(this.#nameLength) + fieldBytes(this.#valueLength);
    }
    return sizeBytes;
  }

  /** Reads the next header of the record, which must have one. */
  #readHeader(): void {
    const workspace = this.#workspace;
    for (let tag; (tag = workspace.readVarint()) !== HEADER_TAG;) {
      this.#skipField(tag);
    }
    const end = workspace.readVarint() + workspace.readAt;
    let isNull = false;
    this.#nameLength = this.#valueLength = 0;
    while (workspace.readAt < end) {
      const tag = workspace.readVarint();
      const number = this.#skipField(tag);
      if (tag === HEADER_NAME_TAG) {
        this.#nameAt = workspace.readAt - number;
        this.#nameLength = number;
      } else if (tag === HEADER_VALUE_TAG) {
        this.#valueAt = workspace.readAt - number;
        this.#valueLength = number;
      } else if (tag === HEADER_NULL_TAG) isNull = number !== 0;
    }
    if (isNull && this.#valueLength === 0) this.#valueLength = NULL_LENGTH;
  }

  /**
   * Skips a protobuf field. Returns the value of a varint, the length of a
   * length-delimited field, and otherwise 0.
   */
  #skipField(tag: number): number {
    const workspace = this.#workspace;
    const wireType = tag & 7;
    if (wireType === WIRE_VARINT) return workspace.readVarint();
    if (wireType !== WIRE_BYTES) {
      workspace.readAt += wireType === WIRE_FIXED64 ? 8 : 4;
      return 0;
    }
    const length = workspace.readVarint();
    workspace.readAt += length;
    return length;
  }

  #writeField(from: number, length: number): void {
    this.#workspace.writeZigzag(length);
    this.#workspace.copy(from, length);
  }
}

/**
 * Returns the timestamp of a record, or its append time if it is stored
 * without one. A stored timestamp has 64 bits, and is capped at 2^53 - 1.
 */
function getRecordTime(cursor: RecordCursor, appendTimeMs: number): number {
  if (cursor.usesAppendTime) return appendTimeMs;
  const { timestampMs, flags } = cursor;
  if (timestampMs === 0 && flags & NO_TIMESTAMP_FLAG) return NO_TIMESTAMP;
  return Math.min(timestampMs, Number.MAX_SAFE_INTEGER);
}

/** Returns the size of a key or value and its length in Kafka's encoding. */
function fieldBytes(length: number): number {
  return length > 0 ? zigzagBytes(length) + length : 1;
}

/**
 * Writes a leader epoch into encoded batches, and returns them. Their checksums do
 * not cover the field.
 */
export function setLeaderEpoch(batches: Uint8Array, epoch: number): Uint8Array {
  const view = new DataView(batches.buffer, batches.byteOffset, batches.length);
  for (let start = 0; start < batches.length;) {
    view.setInt32(start + LEADER_EPOCH_AT, epoch);
    start += LEADER_EPOCH_AT + view.getInt32(start + LENGTH_AT);
  }
  return batches;
}
