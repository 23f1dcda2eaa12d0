/**
 * Encodes records. The bytes of ProduceRequest.records on the wire are stored
 * on disk unchanged. Each record is length-delimited protobuf field 11 of the
 * enclosing message, so batches can be merged by concatenation.
 *
 *   5a <varint length> <fields of log.v1.Record>
 *
 *   field       number  wire type  tag byte
 *   value            1  length     0a
 *   offset           2  varint     10   set by the server, never stored
 *   term             3  varint     18   set by the server, never stored
 *   type             4  varint     20
 *   key             10  length     52
 *   headers         11  length     5a   { name = 1 (0a), value = 2 (12), is_null = 3 (18) }
 *   timestamp_ms    12  varint     60
 *   flags           13  varint     68
 *   pre_epoch_ms    14  varint     70
 *
 * A time before 1970 is stored as its magnitude in pre_epoch_ms, with
 * NO_TIMESTAMP_FLAG. A reader that lacks that field finds no time instead of a wrong one.
 *
 * Validation and decoding are in record_walk.ts.
 */
import {
  utf8Bytes,
  varintLength,
  writeShortText,
  writeVarint,
} from "../../bytes/bytes.ts";

// The protobuf tag bytes of the fields in the table above.
export const RECORD_TAG = 0x5a;
export const VALUE_TAG = 0x0a;
export const TYPE_TAG = 0x20;
export const KEY_TAG = 0x52;
export const HEADER_TAG = 0x5a;
export const TIMESTAMP_TAG = 0x60;
export const FLAGS_TAG = 0x68;
export const PRE_EPOCH_TAG = 0x70;
export const HEADER_NAME_TAG = 0x0a;
export const HEADER_VALUE_TAG = 0x12;
export const HEADER_NULL_TAG = 0x18;

/** The bit of a record's `flags` that marks a tombstone, which deletes its key. */
export const TOMBSTONE_FLAG = 1;
/** The bit of `flags` that marks a record without key bytes as having an empty key. */
export const EMPTY_KEY_FLAG = 2;
/** The bit of `flags` that marks a `timestamp_ms` of 0 as the epoch itself. */
export const ZERO_TIMESTAMP_FLAG = 4;
/**
 * The bit of `flags` that marks a `timestamp_ms` of 0 as Kafka's timestamp -1, for
 * which the append time is not substituted.
 */
export const NO_TIMESTAMP_FLAG = 8;

/**
 * The boolean fields that represent the bits of `flags` in JSON. The other fields
 * cannot imply them, because in input an empty key and a timestamp of 0 mean none.
 */
export const FLAG_FIELDS: Readonly<Record<string, number>> = {
  tombstone: TOMBSTONE_FLAG,
  empty_key: EMPTY_KEY_FLAG,
  zero_timestamp: ZERO_TIMESTAMP_FLAG,
  no_timestamp: NO_TIMESTAMP_FLAG,
};

/** The earliest timestamp. Its distance from any time up to 2^52 is a safe integer. */
export const TIMESTAMP_MIN_MS: number = 1 - 2 ** 52;

/** A name-value pair attached to a record. Names may repeat. */
export interface RecordHeader {
  /** The header name, stored as UTF-8. */
  readonly name: string;
  /** The header value. */
  readonly value: Uint8Array;
  /**
   * Whether the empty `value` stands for a null value, as written by a Kafka
   * client. It is ignored if `value` is not empty.
   */
  readonly isNull?: boolean | undefined;
}

/** A record that has not been assigned an offset yet. */
export interface NewRecord {
  /** The payload, which may be empty. */
  readonly value: Uint8Array;
  /** An optional key. The log stores it without interpreting it. */
  readonly key?: Uint8Array;
  /** The headers. Their order is preserved. */
  readonly headers?: readonly RecordHeader[];
  /**
   * A timestamp set by the producer, in milliseconds since the epoch; 0 means
   * none. It is negative before 1970.
   */
  readonly timestampMs?: number;
  /**
   * The `type` field of `log.v1.Record`, kept for compatibility. It is 0 for
   * client records.
   */
  readonly type?: number;
  /**
   * The `flags` field of `log.v1.Record`, a bit set: 1 marks a tombstone, 2 an
   * empty key, 4 the timestamp 0, and 8 the explicit absence of a timestamp.
   */
  readonly flags?: number;
}

/** Encodes records into one buffer. Empty fields are omitted, as in proto3. */
export function encodeRecords(
  records: readonly NewRecord[],
): Uint8Array<ArrayBuffer> {
  const measuredRecords = records.map(measureRecord);
  let length = 0;
  for (const { bodyLength } of measuredRecords) {
    length += 1 + varintLength(bodyLength) + bodyLength;
  }
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const { record, bodyLength } of measuredRecords) {
    at = writeTagAndLength(bytes, at, { tag: RECORD_TAG, length: bodyLength });
    at = writeBody(bytes, at, record);
  }
  return bytes;
}

function measureRecord(record: NewRecord) {
  let bodyLength = fieldLength(record.value.length) +
    fieldLength(record.key?.length);
  if (record.type) bodyLength += 1 + varintLength(record.type);
  if (record.timestampMs) {
    bodyLength += 1 + varintLength(Math.abs(record.timestampMs));
  }
  const flags = getStoredFlags(record);
  if (flags) bodyLength += 1 + varintLength(flags);
  for (const header of record.headers ?? []) {
    const length = headerLength(header);
    bodyLength += 1 + varintLength(length) + length;
  }
  return { record, bodyLength };
}

function writeBody(
  bytes: Uint8Array,
  start: number,
  record: NewRecord,
): number {
  let at = writeField(bytes, start, { tag: VALUE_TAG, value: record.value });
  if (record.type) {
    bytes[at] = TYPE_TAG;
    at = writeVarint(bytes, at + 1, record.type);
  }
  at = writeField(bytes, at, { tag: KEY_TAG, value: record.key });
  for (const header of record.headers ?? []) {
    at = writeHeader(bytes, at, header);
  }
  const { timestampMs = 0 } = record;
  if (timestampMs > 0) {
    bytes[at] = TIMESTAMP_TAG;
    at = writeVarint(bytes, at + 1, timestampMs);
  }
  const flags = getStoredFlags(record);
  if (flags) {
    bytes[at] = FLAGS_TAG;
    at = writeVarint(bytes, at + 1, flags);
  }
  if (timestampMs < 0) {
    bytes[at] = PRE_EPOCH_TAG;
    at = writeVarint(bytes, at + 1, -timestampMs);
  }
  return at;
}

function writeHeader(
  bytes: Uint8Array,
  start: number,
  header: RecordHeader,
): number {
  const { name, value } = header;
  const length = headerLength(header);
  let at = writeTagAndLength(bytes, start, { tag: HEADER_TAG, length });
  if (name !== "") {
    const field = { tag: HEADER_NAME_TAG, length: utf8Bytes(name) };
    at = writeShortText(bytes, writeTagAndLength(bytes, at, field), name);
  }
  at = writeField(bytes, at, { tag: HEADER_VALUE_TAG, value });
  if (hasNullValue(header)) {
    bytes[at++] = HEADER_NULL_TAG;
    bytes[at++] = 1;
  }
  return at;
}

function getStoredFlags(
  { timestampMs = 0, flags = 0 }: Partial<RecordTime>,
): number {
  return timestampMs < 0 ? (flags | NO_TIMESTAMP_FLAG) >>> 0 : flags;
}

/** The signed timestamp of a record, and its flags. */
export interface RecordTime {
  readonly timestampMs: number;
  readonly flags: number;
}

/** Returns the unsigned fields of `log.v1.Record` that represent a time. */
export function toTimeFields(
  record: Partial<RecordTime>,
): RecordTime & { readonly preEpochMs: number } {
  const { timestampMs = 0 } = record;
  return {
    timestampMs: Math.max(0, timestampMs),
    flags: getStoredFlags(record),
    preEpochMs: Math.max(0, -timestampMs),
  };
}

/** Returns the time that the fields of a `log.v1.Record` represent. */
export function fromTimeFields(fields: {
  readonly timestampMs?: number | bigint | string;
  readonly flags?: number;
  readonly preEpochMs?: number | bigint | string;
}): RecordTime {
  const { flags = 0 } = fields;
  const timestampMs = Number(fields.timestampMs ?? 0);
  const preEpochMs = Number(fields.preEpochMs ?? 0);
  if (preEpochMs === 0 || timestampMs !== 0 || !(flags & NO_TIMESTAMP_FLAG)) {
    return { timestampMs, flags };
  }
  return {
    timestampMs: Math.max(-preEpochMs, TIMESTAMP_MIN_MS),
    flags: (flags & ~NO_TIMESTAMP_FLAG) >>> 0,
  };
}

/** Reports whether the value of a header is null, as opposed to empty. */
export function hasNullValue({ value, isNull }: RecordHeader): boolean {
  return isNull === true && value.length === 0;
}

/** Returns a plain header that has `isNull` only if its value is null. */
export function normalizeHeader(header: RecordHeader): RecordHeader {
  const { name, value } = header;
  return hasNullValue(header) ? { name, value, isNull: true } : { name, value };
}

function headerLength(header: RecordHeader): number {
  const { name, value } = header;
  const valueLength = hasNullValue(header) ? 2 : fieldLength(value.length);
  return fieldLength(utf8Bytes(name)) + valueLength;
}

/** Returns the size of a length-delimited field, which is omitted if it is empty. */
function fieldLength(contentLength = 0): number {
  if (contentLength === 0) return 0;
  return 1 + varintLength(contentLength) + contentLength;
}

/**
 * Writes a length-delimited field, unless it is empty, and returns the position
 * after it.
 */
export function writeField(
  bytes: Uint8Array,
  at: number,
  { tag, value }: {
    readonly tag: number;
    readonly value: Uint8Array | undefined;
  },
): number {
  if (value === undefined || value.length === 0) return at;
  const valueAt = writeTagAndLength(bytes, at, { tag, length: value.length });
  bytes.set(value, valueAt);
  return valueAt + value.length;
}

function writeTagAndLength(
  bytes: Uint8Array,
  at: number,
  { tag, length }: { readonly tag: number; readonly length: number },
): number {
  bytes[at] = tag;
  return writeVarint(bytes, at + 1, length);
}
