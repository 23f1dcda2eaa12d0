/**
 * Validates the record batch of a Produce request and transcodes it to stored
 * records, without an object per record. batch_format.ts describes the input,
 * and core/log/record.ts the output.
 */
import { isUtf8 } from "node:buffer";
import {
  EMPTY_KEY_FLAG,
  FLAGS_TAG,
  HEADER_NAME_TAG,
  HEADER_NULL_TAG,
  HEADER_TAG,
  HEADER_VALUE_TAG,
  KEY_TAG,
  NO_TIMESTAMP_FLAG,
  RECORD_TAG,
  TIMESTAMP_TAG,
  TOMBSTONE_FLAG,
  VALUE_TAG,
  ZERO_TIMESTAMP_FLAG,
} from "../../../../core/log/record.ts";
import { KAFKA_ERROR, type KafkaErrorCode } from "../error_codes.ts";
import {
  ATTRIBUTES_AT,
  BASE_SEQUENCE_AT,
  BASE_TIMESTAMP_AT,
  BATCH_HEADER_BYTES,
  BatchError,
  CODEC_MASK,
  CONTROL_BIT,
  CRC_AT,
  invalidBatchError,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LENGTH_AT,
  MAGIC,
  MAGIC_AT,
  NO_TIMESTAMP,
  NULL_LENGTH,
  PRODUCER_EPOCH_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  TRANSACTIONAL_BIT,
} from "./batch_format.ts";
import type { DecompressionBudget } from "./budget.ts";
import { crc32c } from "./crc32c.ts";
import { decompress, releaseDecompressed } from "./decompress.ts";
import { openWorkspace, varintBytes, type Workspace } from "./workspace.ts";

/** The options of `decodeBatches`. */
export interface DecodeOptions {
  /** The maximum size of a stored record, including its tag and length. */
  readonly recordBytesMax: number;
  /** The limit on the decompressed size. */
  readonly budget: DecompressionBudget;
  /** Whether the producer's timestamps are stored. False for LogAppendTime. */
  readonly keepsTimestamps: boolean;
  /** The inclusive range of the timestamps that may be stored. By default, all may. */
  readonly timestampRange?: { readonly minMs: number; readonly maxMs: number };
}

/** The idempotent producer of a batch. No field is negative. */
export interface BatchProducer {
  readonly id: bigint;
  readonly epoch: number;
  readonly baseSequence: number;
}

/** A valid batch. */
export interface DecodedBatch {
  readonly ok: true;
  /** The records in their stored encoding, in a buffer of their own. */
  readonly records: Uint8Array<ArrayBuffer>;
  /** The number of records, which is at least 1. */
  readonly count: number;
  /** The size of the largest stored record, including its tag and length. */
  readonly longestBytes: number;
  readonly isTransactional: boolean;
  readonly producer: BatchProducer | undefined;
}

/** The result of `decodeBatches`. */
export type DecodeResult = DecodedBatch | {
  readonly ok: false;
  readonly errorCode: KafkaErrorCode;
  readonly message: string;
};

/**
 * An upper bound on the ratio of stored size to Kafka size. The worst case is a
 * header with a one-byte name and a null value, which grows from 3 to 7 bytes.
 */
const EXPANSION_MAX = 3;
/** The size of a stored varint field whose value is below 128. */
const SMALL_FIELD_BYTES = 2;

/**
 * Transcodes the `records` field of one partition of a Produce request. As in
 * Kafka, the field must hold exactly one batch.
 */
export function decodeBatches(
  bytes: Uint8Array,
  options: DecodeOptions,
): DecodeResult {
  try {
    return decodeBatch(bytes, options);
  } catch (error) {
    if (!(error instanceof BatchError)) throw error;
    return { ok: false, errorCode: error.errorCode, message: error.message };
  }
}

function decodeBatch(bytes: Uint8Array, options: DecodeOptions): DecodedBatch {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  checkEnvelope(bytes, view);
  const attributes = view.getUint16(ATTRIBUTES_AT);
  if (attributes & CONTROL_BIT) {
    throw invalidBatchError("clients may not write control batches");
  }
  const count = readCount(view);
  const producer = readProducer(view);
  const body = decompress(
    attributes & CODEC_MASK,
    bytes.subarray(BATCH_HEADER_BYTES),
    options.budget,
  );
  const workspace = openWorkspace(body, body.length * EXPANSION_MAX);
  releaseDecompressed(attributes & CODEC_MASK, body);
  const decoder = new RecordDecoder(workspace, readBaseTime(view), options);
  for (let index = 0; index < count; index++) decoder.transcode(index);
  if (workspace.readAt !== workspace.inputEnd) {
    throw invalidBatchError(`it has data after its ${count} records`);
  }
  return {
    ok: true,
    records: workspace.takeOutput(),
    count,
    longestBytes: decoder.longestBytes,
    isTransactional: (attributes & TRANSACTIONAL_BIT) !== 0,
    producer,
  };
}

/** Checks the message format, the length and the CRC. */
function checkEnvelope(bytes: Uint8Array, view: DataView): void {
  const magic = bytes[MAGIC_AT];
  if (magic === 0 || magic === 1) {
    throw new BatchError(
      KAFKA_ERROR.UNSUPPORTED_FOR_MESSAGE_FORMAT,
      `message format ${magic} is not supported; configure the client for Kafka 0.11 or later`,
    );
  }
  if (bytes.length < BATCH_HEADER_BYTES) {
    throw invalidBatchError(`it has only ${bytes.length} bytes`);
  }
  if (magic !== MAGIC) {
    throw invalidBatchError(`message format ${magic} is unknown`);
  }
  const sizeBytes = LEADER_EPOCH_AT + view.getInt32(LENGTH_AT);
  if (sizeBytes !== bytes.length) {
    throw invalidBatchError(
      `expected exactly one batch of ${bytes.length} bytes, but its size is ${sizeBytes}`,
    );
  }
  if (crc32c(bytes.subarray(ATTRIBUTES_AT)) !== view.getInt32(CRC_AT)) {
    throw new BatchError(KAFKA_ERROR.CORRUPT_MESSAGE, "its CRC does not match");
  }
}

function readCount(view: DataView): number {
  const count = view.getInt32(RECORD_COUNT_AT);
  const lastOffsetDelta = view.getInt32(LAST_OFFSET_DELTA_AT);
  if (count < 1 || lastOffsetDelta !== count - 1) {
    throw invalidBatchError(
      `it has ${count} records and the last offset delta ${lastOffsetDelta}`,
    );
  }
  return count;
}

function readProducer(view: DataView): BatchProducer | undefined {
  if (view.getInt8(PRODUCER_ID_AT) < 0) return undefined;
  const epoch = view.getInt16(PRODUCER_EPOCH_AT);
  const baseSequence = view.getInt32(BASE_SEQUENCE_AT);
  if (epoch < 0 || baseSequence < 0) {
    throw invalidBatchError(
      `its producer has the epoch ${epoch} and the sequence ${baseSequence}`,
    );
  }
  return { id: view.getBigInt64(PRODUCER_ID_AT), epoch, baseSequence };
}

/** Returns the base timestamp, or NaN if it is not a safe integer. */
function readBaseTime(view: DataView): number {
  const timeMs = view.getInt32(BASE_TIMESTAMP_AT) * 2 ** 32 +
    view.getUint32(BASE_TIMESTAMP_AT + 4);
  return Number.isSafeInteger(timeMs) ? timeMs : NaN;
}

/** Transcodes the records in a workspace, one at a time. */
class RecordDecoder {
  longestBytes = 0;
  readonly #workspace: Workspace;
  readonly #baseTimeMs: number;
  readonly #options: DecodeOptions;
  /** The position of the current record in the batch. */
  #index = 0;
  /** The end of the current record. */
  #end = 0;

  constructor(
    workspace: Workspace,
    baseTimeMs: number,
    options: DecodeOptions,
  ) {
    this.#workspace = workspace;
    this.#baseTimeMs = baseTimeMs;
    this.#options = options;
  }

  /** Validates the next record, and appends its stored encoding. */
  transcode(index: number): void {
    const workspace = this.#workspace;
    const timeMs = this.#readPrefix(index);
    const keyLength = this.#skipField();
    const keyAt = workspace.readAt - keyLength;
    const valueLength = this.#skipField();
    const valueAt = workspace.readAt - valueLength;
    const headerCount = workspace.readZigzag();
    const headersBytes = this.#measureHeaders(headerCount);
    const flags = (valueLength === NULL_LENGTH ? TOMBSTONE_FLAG : 0) |
      (keyLength === 0 ? EMPTY_KEY_FLAG : 0) | this.#getTimeFlag(timeMs);
    this.#writeRecordStart(
      fieldBytes(valueLength) + fieldBytes(keyLength) + headersBytes +
        (timeMs > 0 ? 1 + varintBytes(timeMs) : 0) +
        (flags === 0 ? 0 : SMALL_FIELD_BYTES),
    );
    this.#writeField(VALUE_TAG, valueAt, valueLength);
    this.#writeField(KEY_TAG, keyAt, keyLength);
    for (let i = 0; i < headerCount; i++) this.#transcodeHeader();
    if (timeMs > 0) this.#writeNumber(TIMESTAMP_TAG, timeMs);
    if (flags !== 0) this.#writeNumber(FLAGS_TAG, flags);
  }

  /**
   * Reads the fields before the key. Returns the timestamp, or 0 if timestamps
   * are not stored.
   */
  #readPrefix(index: number): number {
    const workspace = this.#workspace;
    this.#index = index;
    const length = workspace.readZigzag();
    if (length < 0 || length > workspace.inputEnd - workspace.readAt) {
      throw this.#invalidError("is truncated");
    }
    this.#end = workspace.readAt + length;
    workspace.readAt += 1; // The attributes of a record are unused.
    const deltaMs = workspace.readZigzag();
    if (workspace.readZigzag() !== index || !Number.isFinite(deltaMs)) {
      throw this.#invalidError("has an invalid offset or timestamp delta");
    }
    return this.#options.keepsTimestamps ? this.#baseTimeMs + deltaMs : 0;
  }

  /** Validates a timestamp, and returns the flag that represents it, or 0. */
  #getTimeFlag(timeMs: number): number {
    const { keepsTimestamps, timestampRange: range } = this.#options;
    if (!keepsTimestamps) return 0;
    if (timeMs === NO_TIMESTAMP) return NO_TIMESTAMP_FLAG;
    if (!(timeMs >= 0 && timeMs <= Number.MAX_SAFE_INTEGER)) {
      throw this.#timestampError("is not between -1 and 2^53 - 1");
    }
    if (range !== undefined && (timeMs < range.minMs || timeMs > range.maxMs)) {
      throw this.#timestampError(
        `is ${timeMs}, and the topic's message.timestamp settings allow ${range.minMs} to ${range.maxMs}`,
      );
    }
    return timeMs === 0 ? ZERO_TIMESTAMP_FLAG : 0;
  }

  #timestampError(problem: string): BatchError {
    return new BatchError(
      KAFKA_ERROR.INVALID_TIMESTAMP,
      `the timestamp of record ${this.#index} ${problem}`,
    );
  }

  /** Skips a length and its bytes, and returns the length. */
  #skipField(): number {
    const workspace = this.#workspace;
    const length = workspace.readZigzag();
    if (length < NULL_LENGTH || length > this.#end - workspace.readAt) {
      throw this.#invalidError("has a field with an invalid length");
    }
    if (length > 0) workspace.readAt += length;
    return length;
  }

  /**
   * Validates the headers and the end of the record, and returns the stored
   * size of the headers. The read position does not change.
   */
  #measureHeaders(count: number): number {
    const workspace = this.#workspace;
    const start = workspace.readAt;
    let sizeBytes = 0;
    for (let i = 0; i < count; i++) {
      const nameLength = this.#skipField();
      if (nameLength < 0 || !endsWithUtf8(workspace, nameLength)) {
        throw this.#invalidError("has a header name that is null or not UTF-8");
      }
      const length = headerBytes(nameLength, this.#skipField());
      sizeBytes += 1 + varintBytes(length) + length;
      this.#checkSize(sizeBytes);
    }
    if (count < 0 || workspace.readAt !== this.#end) {
      throw this.#invalidError("does not match its length or header count");
    }
    workspace.readAt = start;
    return sizeBytes;
  }

  #transcodeHeader(): void {
    const workspace = this.#workspace;
    const nameLength = this.#skipField();
    const nameAt = workspace.readAt - nameLength;
    const valueLength = this.#skipField();
    const valueAt = workspace.readAt - valueLength;
    this.#writeNumber(HEADER_TAG, headerBytes(nameLength, valueLength));
    this.#writeField(HEADER_NAME_TAG, nameAt, nameLength);
    this.#writeField(HEADER_VALUE_TAG, valueAt, valueLength);
    if (valueLength === NULL_LENGTH) this.#writeNumber(HEADER_NULL_TAG, 1);
  }

  #writeRecordStart(bodyBytes: number): void {
    const sizeBytes = 1 + varintBytes(bodyBytes) + bodyBytes;
    if (sizeBytes > this.longestBytes) {
      this.#checkSize(sizeBytes);
      this.longestBytes = sizeBytes;
    }
    this.#writeNumber(RECORD_TAG, bodyBytes);
  }

  /** Writes a length-delimited field, unless it is null or empty. */
  #writeField(tag: number, from: number, length: number): void {
    if (length <= 0) return;
    this.#writeNumber(tag, length);
    this.#workspace.copy(from, length);
  }

  #writeNumber(tag: number, value: number): void {
    this.#workspace.writeByte(tag);
    this.#workspace.writeVarint(value);
  }

  #checkSize(sizeBytes: number): void {
    const { recordBytesMax } = this.#options;
    if (sizeBytes <= recordBytesMax) return;
    throw new BatchError(
      KAFKA_ERROR.MESSAGE_TOO_LARGE,
      `record ${this.#index} exceeds the limit of ${recordBytesMax} bytes; raise --record-bytes-max, or the topic's max.message.bytes, which applies up to --message-bytes-max`,
    );
  }

  #invalidError(problem: string): BatchError {
    return invalidBatchError(`record ${this.#index} ${problem}`);
  }
}

/** Returns the stored size of a length-delimited field. */
function fieldBytes(length: number): number {
  return length > 0 ? 1 + varintBytes(length) + length : 0;
}

/** Returns the stored size of the fields of a header. */
function headerBytes(nameLength: number, valueLength: number): number {
  return fieldBytes(nameLength) +
    (valueLength === NULL_LENGTH ? SMALL_FIELD_BYTES : fieldBytes(valueLength));
}

/** Reports whether the `length` bytes before the read position are UTF-8. */
function endsWithUtf8({ bytes, readAt }: Workspace, length: number): boolean {
  for (let at = readAt - length; at < readAt; at++) {
    if ((bytes[at] ?? 0) >= 0x80) return isUtf8(bytes.subarray(at, readAt));
  }
  return true;
}
