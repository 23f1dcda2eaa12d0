/**
 * Validates the decompressed records of a Kafka batch and transcodes them to stored
 * records, without an object per record. batch_format.ts describes the input, and
 * ../record.ts the output. Entries store compressed batches, so the mapping is
 * permanent, and a record that was once valid must stay valid.
 */
import { byteWindow } from "../../bytes/bytes.ts";
import { isUtf8 } from "../../text/text_format.ts";
import {
  EMPTY_KEY_FLAG,
  FLAGS_TAG,
  HEADER_NAME_TAG,
  HEADER_NULL_TAG,
  HEADER_TAG,
  HEADER_VALUE_TAG,
  KEY_TAG,
  NO_TIMESTAMP_FLAG,
  PRE_EPOCH_TAG,
  RECORD_TAG,
  TIMESTAMP_MIN_MS,
  TIMESTAMP_TAG,
  TOMBSTONE_FLAG,
  VALUE_TAG,
  ZERO_TIMESTAMP_FLAG,
} from "../record/record.ts";
import {
  BASE_TIMESTAMP_AT,
  BatchError,
  invalidBatchError,
  NO_TIMESTAMP,
  NULL_LENGTH,
  RECORD_COUNT_AT,
} from "./batch_format.ts";
import {
  openWorkspace,
  varintBytes,
  type Workspace,
  wrapInput,
} from "./workspace.ts";

/** A batch and its decompressed records. */
export interface OpenedBatch {
  readonly batch: Uint8Array;
  readonly body: Uint8Array;
}

/** The rules for the records of a batch. */
export interface TranscodeOptions {
  /** The maximum size of a stored record, including its tag and length. */
  readonly recordBytesMax: number;
  /** Whether the producer's timestamps are stored. False for LogAppendTime. */
  readonly keepsTimestamps: boolean;
  /** The inclusive range of the timestamps that may be stored. By default, all may. */
  readonly timestampRange?: { readonly minMs: number; readonly maxMs: number };
  /** An array that receives the offset delta of each record. */
  readonly offsetDeltas?: number[];
}

/** The properties of the valid records of a batch. */
export interface RecordSummary {
  /** The size of the records in their stored encoding. */
  readonly sizeBytes: number;
  /** The size of the largest stored record, including its tag and length. */
  readonly longestBytes: number;
  /** The latest timestamp, or 0 if timestamps are not stored. */
  readonly timeMaxMs: number;
  readonly hasKeylessRecords: boolean;
  /**
   * Whether Kafka clients can read the batch as it is: no varint
   * is too long, the offset deltas are consecutive, and no time precedes 1970.
   */
  readonly isPortable: boolean;
}

/**
 * An upper bound on the ratio of stored size to Kafka size. The worst case is a
 * header with a one-byte name and a null value, which grows from 3 to 7 bytes.
 */
const EXPANSION_MAX = 3;
/** The size of a stored varint field whose value is below 128. */
const SMALL_FIELD_BYTES = 2;
/** The maximum sizes of Kafka's varints of 32 and 64 bits. */
const VARINT_BYTES_MAX = { int: 5, long: 10 };

/** Validates records without transcoding them. Throws a `BatchError`. */
export function summarizeRecords(
  { batch, body }: OpenedBatch,
  options: TranscodeOptions,
): RecordSummary {
  const decoder = new RecordDecoder(wrapInput(body), batch, options);
  decoder.readAll("validate");
  return decoder;
}

/**
 * Returns records in their stored encoding, in `target` or a new buffer. The caller must
 * check that they have the size of `target`. Throws a `BatchError`.
 */
export function transcodeRecords(
  { batch, body }: OpenedBatch,
  options: TranscodeOptions,
  target?: Uint8Array<ArrayBuffer>,
): {
  readonly records: Uint8Array<ArrayBuffer>;
  readonly longestBytes: number;
} {
  const workspace = openWorkspace(body, {
    count: byteWindow(batch).view.getInt32(RECORD_COUNT_AT),
    outputBytesMax: body.length * EXPANSION_MAX,
    target,
  });
  const decoder = new RecordDecoder(workspace, batch, options);
  decoder.readAll("transcode");
  return {
    records: workspace.takeOutput(target),
    longestBytes: decoder.longestBytes,
  };
}

/** Returns the base timestamp, or NaN if it is not a safe integer. */
function readBaseTime(view: DataView): number {
  const timeMs = view.getInt32(BASE_TIMESTAMP_AT) * 2 ** 32 +
    view.getUint32(BASE_TIMESTAMP_AT + 4);
  return Number.isSafeInteger(timeMs) ? timeMs : NaN;
}

/** Whether records are only validated, or also written in their stored encoding. */
type DecodeMode = "validate" | "transcode";

/** Reads the records in a workspace, one at a time. */
class RecordDecoder implements RecordSummary {
  sizeBytes = 0;
  longestBytes = 0;
  timeMaxMs = NO_TIMESTAMP;
  hasKeylessRecords = false;
  isPortable = true;
  readonly #count: number;
  readonly #workspace: Workspace;
  readonly #baseTimeMs: number;
  readonly #options: TranscodeOptions;
  /** The position of the current record in the batch. */
  #index = 0;
  /** The end of the current record. */
  #end = 0;
  /** The current timestamp delta. Consecutive records usually have the same one. */
  #deltaMs = NaN;
  /** The current timestamp, or 0 if timestamps are not stored. */
  #timeMs = 0;
  #timeFlag = 0;
  #timeFieldBytes = 0;

  constructor(
    workspace: Workspace,
    batch: Uint8Array,
    options: TranscodeOptions,
  ) {
    this.#workspace = workspace;
    const { view } = byteWindow(batch);
    this.#count = view.getInt32(RECORD_COUNT_AT);
    this.#baseTimeMs = readBaseTime(view);
    this.#options = options;
  }

  /** Reads all records, which must fill the input. */
  readAll(mode: DecodeMode): void {
    for (let index = 0; index < this.#count; index++) this.#read(index, mode);
    if (this.#workspace.readAt !== this.#workspace.inputEnd) {
      throw invalidBatchError(`it has data after its ${this.#count} records`);
    }
  }

  #read(index: number, mode: DecodeMode): void {
    const workspace = this.#workspace;
    const deltaMs = this.#readPrefix(index);
    const keyLength = this.#skipField();
    const keyAt = workspace.readAt - keyLength;
    const valueLength = this.#skipField();
    const valueAt = workspace.readAt - valueLength;
    const headerCount = this.#readInt();
    const headersBytes = this.#measureHeaders(headerCount);
    if (deltaMs !== this.#deltaMs) this.#setTime(deltaMs);
    const flags = (valueLength === NULL_LENGTH ? TOMBSTONE_FLAG : 0) |
      (keyLength === 0 ? EMPTY_KEY_FLAG : 0) | this.#timeFlag;
    const bodyBytes = fieldBytes(valueLength) + fieldBytes(keyLength) +
      headersBytes +
      this.#timeFieldBytes +
      (flags === 0 ? 0 : SMALL_FIELD_BYTES);
    this.#addSize(bodyBytes);
    if (keyLength === NULL_LENGTH) this.hasKeylessRecords = true;
    if (mode === "validate") {
      workspace.readAt = this.#end;
      return;
    }
    if (this.sizeBytes > workspace.bytes.length) {
      throw this.#invalidError("exceeds the decoded size of the batch");
    }
    this.#writeNumber(RECORD_TAG, bodyBytes);
    this.#writeField(VALUE_TAG, valueAt, valueLength);
    this.#writeField(KEY_TAG, keyAt, keyLength);
    for (let i = 0; i < headerCount; i++) this.#transcodeHeader();
    const timeMs = this.#timeMs;
    if (timeMs > 0) this.#writeNumber(TIMESTAMP_TAG, timeMs);
    if (flags !== 0) this.#writeNumber(FLAGS_TAG, flags);
    if (timeMs < NO_TIMESTAMP) this.#writeNumber(PRE_EPOCH_TAG, -timeMs);
  }

  /** Reads the fields before the key, and returns the timestamp delta. */
  #readPrefix(index: number): number {
    const workspace = this.#workspace;
    this.#index = index;
    const length = this.#readInt();
    if (length < 0 || length > workspace.inputEnd - workspace.readAt) {
      throw this.#invalidError("is truncated");
    }
    this.#end = workspace.readAt + length;
    workspace.readAt += 1; // The attributes of a record are unused.
    const deltaAt = workspace.readAt;
    const deltaMs = workspace.readZigzag();
    // The last byte of the longest varint can overflow.
    if (workspace.readAt - deltaAt >= VARINT_BYTES_MAX.long) {
      this.isPortable = false;
    }
    const offsetDelta = this.#readInt();
    const { offsetDeltas } = this.#options;
    if (offsetDeltas !== undefined) offsetDeltas[index] = offsetDelta;
    // Stored records have consecutive offsets, whatever their deltas.
    if (offsetDelta !== index) this.isPortable = false;
    if (!Number.isFinite(offsetDelta) || !Number.isFinite(deltaMs)) {
      throw this.#invalidError("has an invalid offset or timestamp delta");
    }
    return deltaMs;
  }

  #setTime(deltaMs: number): void {
    const timeMs = this.#options.keepsTimestamps
      ? this.#baseTimeMs + deltaMs
      : 0;
    this.#timeFlag = this.#getTimeFlag(timeMs);
    this.#timeFieldBytes = timeFieldBytes(timeMs);
    this.#deltaMs = deltaMs;
    this.#timeMs = timeMs;
    if (timeMs > this.timeMaxMs) this.timeMaxMs = timeMs;
  }

  /** Validates a timestamp, and returns the flag that represents it, or 0. */
  #getTimeFlag(timeMs: number): number {
    const { keepsTimestamps, timestampRange: range } = this.#options;
    if (!keepsTimestamps) return 0;
    if (timeMs === NO_TIMESTAMP) return NO_TIMESTAMP_FLAG;
    if (!(timeMs >= TIMESTAMP_MIN_MS && timeMs <= Number.MAX_SAFE_INTEGER)) {
      throw this.#timestampError("is not between 1 - 2^52 and 2^53 - 1");
    }
    if (range !== undefined && (timeMs < range.minMs || timeMs > range.maxMs)) {
      throw this.#timestampError(
        `is ${timeMs}, and the topic's message.timestamp settings allow ${range.minMs} to ${range.maxMs}`,
      );
    }
    if (timeMs >= 0) return timeMs === 0 ? ZERO_TIMESTAMP_FLAG : 0;
    this.isPortable = false;
    return NO_TIMESTAMP_FLAG;
  }

  #timestampError(problem: string): BatchError {
    return new BatchError(
      "INVALID_TIMESTAMP",
      `the timestamp of record ${this.#index} ${problem}`,
    );
  }

  /** Reads a varint that has 32 bits in Kafka. Most take one or two bytes. */
  #readInt(): number {
    const workspace = this.#workspace;
    const { input } = workspace;
    let at = workspace.readAt;
    let bits = input[at++] ?? 0;
    if (bits >= 0x80) bits = bits & 0x7f | (input[at++] ?? 0) << 7;
    if (bits >= 0x4000) return this.#readLongInt();
    workspace.readAt = at;
    return bits >> 1 ^ -(bits & 1);
  }

  #readLongInt(): number {
    const workspace = this.#workspace;
    const start = workspace.readAt;
    const value = workspace.readZigzag();
    if (workspace.readAt - start > VARINT_BYTES_MAX.int) {
      this.isPortable = false;
    }
    return value;
  }

  /** Skips a length and its bytes, and returns the length. */
  #skipField(): number {
    const workspace = this.#workspace;
    const length = this.#readInt();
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

  #addSize(bodyBytes: number): void {
    const sizeBytes = 1 + varintBytes(bodyBytes) + bodyBytes;
    if (sizeBytes > this.longestBytes) {
      this.#checkSize(sizeBytes);
      this.longestBytes = sizeBytes;
    }
    this.sizeBytes += sizeBytes;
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
      "MESSAGE_TOO_LARGE",
      `record ${this.#index} exceeds the limit of ${recordBytesMax} bytes; raise --record-bytes-max or the topic's max.message.bytes`,
    );
  }

  #invalidError(problem: string): BatchError {
    return invalidBatchError(`record ${this.#index} ${problem}`);
  }
}

/** Returns the stored size of a timestamp. Flags represent 0 and -1. */
function timeFieldBytes(timeMs: number): number {
  if (timeMs > 0) return 1 + varintBytes(timeMs);
  return timeMs < NO_TIMESTAMP ? 1 + varintBytes(-timeMs) : 0;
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
function endsWithUtf8({ input, readAt }: Workspace, length: number): boolean {
  for (let at = readAt - length; at < readAt; at++) {
    if ((input[at] ?? 0) >= 0x80) return isUtf8(input.subarray(at, readAt));
  }
  return true;
}
