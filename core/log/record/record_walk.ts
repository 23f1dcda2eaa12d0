/**
 * Validates, skips and decodes encoded records; record.ts describes the layout.
 * `RecordCursor` reads them without allocating an object per record.
 */
import { assert } from "../../assert.ts";
import { decodeUtf8 } from "../../bytes/bytes.ts";
import {
  EMPTY_KEY_FLAG,
  FLAGS_TAG,
  fromTimeFields,
  HEADER_NAME_TAG,
  HEADER_NULL_TAG,
  HEADER_TAG,
  HEADER_VALUE_TAG,
  KEY_TAG,
  type NewRecord,
  NO_TIMESTAMP_FLAG,
  PRE_EPOCH_TAG,
  RECORD_TAG,
  type RecordHeader,
  TIMESTAMP_TAG,
  TOMBSTONE_FLAG,
  TYPE_TAG,
  VALUE_TAG,
  ZERO_TIMESTAMP_FLAG,
} from "./record.ts";

/** The reason why bytes are not valid records. */
export type RecordFault =
  | "not_a_record" // a top-level field other than field 11
  | "truncated" // a length or varint runs past the end
  | "wire_type" // a known field has the wrong wire type, or a field is a group
  | "server_field"; // an offset or term field, which only the server may set

/** The result of `checkRecords`. */
export type RecordCheck =
  | {
    readonly ok: true;
    readonly count: number;
    /** The size of the largest record, including its tag and length. */
    readonly longestBytes: number;
    /** The number of headers in all records. */
    readonly headerCount: number;
  }
  | {
    readonly ok: false;
    readonly reason: RecordFault;
    readonly position: number;
  };

/** A decoded record. Omitted fields are empty or 0, except as noted. */
export interface DecodedRecord extends Required<Omit<NewRecord, "flags">> {
  /** The payload. */
  readonly value: Uint8Array;
  /** The `flags` field of `log.v1.Record`. It is absent if no flag is set. */
  readonly flags?: number;
  /** True for a tombstone, which deletes its key. Absent for other records. */
  readonly tombstone?: true;
}

const OFFSET_FIELD = 2;
const TERM_FIELD = 3;
const VARINT_BYTES_MAX = 10;
/**
 * The wire type of each known field, indexed by field number; -1 for unused
 * numbers. Fields 13 and 14 are not listed: stored records may have them
 * with any wire type, so they are ignored unless they are varints.
 */
const WIRE_TYPES = [-1, 2, 0, 0, 0, -1, -1, -1, -1, -1, 2, 2, 0];

/**
 * Validates and counts untrusted encoded records. An error position is relative
 * to the start of `bytes`.
 */
export function checkRecords(bytes: Uint8Array): RecordCheck {
  const cursor = new RecordCursor(bytes);
  let count = 0;
  let longestBytes = 0;
  let headerCount = 0;
  while (cursor.next()) {
    count += 1;
    headerCount += cursor.headerCount;
    longestBytes = Math.max(longestBytes, cursor.end - cursor.start);
  }
  return cursor.fault === undefined
    ? { ok: true, count, longestBytes, headerCount }
    : { ok: false, reason: cursor.fault, position: cursor.faultPosition };
}

/**
 * Returns the position after `count` records starting at `from`. The bytes must
 * already be validated.
 */
export function skipRecords(
  bytes: Uint8Array,
  from: number,
  count: number,
): number {
  let at = from;
  for (let i = 0; i < count; i++) at = recordEnd(bytes, at);
  return at;
}

/**
 * Returns the position after the record at `at`. The bytes must already be
 * validated.
 */
export function recordEnd(bytes: Uint8Array, at: number): number {
  assert(bytes[at] === RECORD_TAG, `Cannot find a record at byte ${at}`);
  let length = 0;
  let scale = 1;
  let next = at + 1;
  while (true) {
    const byte = bytes[next++] ?? 0;
    length += (byte & 0x7f) * scale;
    if (byte < 0x80) return next + length;
    scale *= 0x80;
  }
}

/**
 * Iterates over encoded records without allocating. After `next()` returns
 * true, the fields describe the current record. Iteration stops at the first
 * invalid record.
 */
export class RecordCursor {
  readonly bytes: Uint8Array;
  /** The record, including its tag and length, occupies `start..end`. */
  start = 0;
  end = 0;
  /** The record's fields occupy `bodyStart..end`. */
  bodyStart = 0;
  /**
   * The value occupies `valueStart..valueEnd`, which is empty if there is none.
   */
  valueStart = 0;
  valueEnd = 0;
  keyStart = 0;
  keyEnd = 0;
  type = 0;
  /** The timestamp, which is negative before 1970. */
  timestampMs = 0;
  /** The low 32 bits of the `flags` field, including unknown bits. */
  flags = 0;
  headerCount = 0;
  /** The reason why iteration stopped early, if it did. */
  fault: RecordFault | undefined = undefined;
  faultPosition = 0;
  readonly #limit: number;
  /**
   * The position after the last varint read, or past the limit if that varint
   * was truncated.
   */
  #at = 0;
  /** The field `pre_epoch_ms`, until it is applied to `timestampMs`. */
  #preEpochMs = 0;

  constructor(
    bytes: Uint8Array,
    range: { readonly from: number; readonly end: number } = {
      from: 0,
      end: bytes.length,
    },
  ) {
    this.bytes = bytes;
    this.end = range.from;
    this.#limit = range.end;
  }

  /** Whether the current record is a tombstone. */
  get isTombstone(): boolean {
    return (this.flags & TOMBSTONE_FLAG) !== 0;
  }

  /** Whether the current record has a key, which may be empty. */
  get hasKey(): boolean {
    return this.keyEnd > this.keyStart || (this.flags & EMPTY_KEY_FLAG) !== 0;
  }

  /** Whether the append time stands in for the timestamp of the current record. */
  get usesAppendTime(): boolean {
    return this.timestampMs === 0 &&
      (this.flags & (ZERO_TIMESTAMP_FLAG | NO_TIMESTAMP_FLAG)) === 0;
  }

  /**
   * Advances to the next record. Returns false at the end or at an invalid
   * record.
   */
  next(): boolean {
    const { bytes } = this;
    const start = this.end;
    if (start >= this.#limit || this.fault !== undefined) return false;
    if (bytes[start] !== RECORD_TAG) return this.#fail("not_a_record", start);
    const length = this.#readVarint(start + 1, this.#limit);
    if (length > this.#limit - this.#at) return this.#fail("truncated", start);
    this.start = start;
    this.bodyStart = this.#at;
    this.end = this.#at + length;
    this.valueStart =
      this.valueEnd =
      this.keyStart =
      this.keyEnd =
        this.#at;
    this.type =
      this.timestampMs =
      this.flags =
      this.headerCount =
        0;
    return this.#readFields(this.#at, this.end);
  }

  /** Decodes the headers of the current record into new objects. */
  headers(): RecordHeader[] {
    const headers: RecordHeader[] = [];
    let at = skipVarint(this.bytes, this.start + 1);
    while (at < this.end && headers.length < this.headerCount) {
      const tag = this.#readVarint(at, this.end);
      const from = this.#at;
      at = this.#skipField(tag, from, this.end);
      if (tag !== HEADER_TAG) continue;
      const length = this.#readVarint(from, this.end);
      headers.push(this.#readHeader(at - length, at));
    }
    return headers;
  }

  /** Reports whether the current record has a header with a name, without allocating. */
  hasHeader(name: Uint8Array): boolean {
    if (this.headerCount === 0) return false;
    for (let at = this.bodyStart; at < this.end;) {
      const tag = this.#readVarint(at, this.end);
      at = this.#skipField(tag, this.#at, this.end);
      if (tag === HEADER_TAG && this.#hasName(name, this.#at, at)) return true;
    }
    return false;
  }

  /** Reports whether the header in `from..end` has a name. */
  #hasName(name: Uint8Array, from: number, end: number): boolean {
    for (let at = from; at < end;) {
      const tag = this.#readVarint(at, end);
      at = this.#skipField(tag, this.#at, end);
      const start = this.#at;
      if (tag !== HEADER_NAME_TAG || at - start !== name.length) continue;
      let count = 0;
      while (count < name.length && this.bytes[start + count] === name[count]) {
        count += 1;
      }
      if (count === name.length) return true;
    }
    return false;
  }

  #readFields(from: number, end: number): boolean {
    let at = from;
    while (at < end) {
      const fieldAt = at;
      const tag = this.#readVarint(at, end);
      const fieldNumber = Math.floor(tag / 8);
      const bodyAt = this.#at;
      at = this.#skipField(tag, bodyAt, end);
      if (at > end) return this.#fail("truncated", fieldAt);
      if (tag === VALUE_TAG) {
        this.valueStart = this.#at;
        this.valueEnd = at;
        continue;
      }
      if (fieldNumber === OFFSET_FIELD || fieldNumber === TERM_FIELD) {
        return this.#fail("server_field", fieldAt);
      }
      const expectedWireType = WIRE_TYPES[fieldNumber] ?? -1;
      if (
        at < 0 || fieldNumber === 0 ||
        (expectedWireType >= 0 && expectedWireType !== tag % 8)
      ) {
        return this.#fail("wire_type", fieldAt);
      }
      if (!this.#storeField(tag, bodyAt, at)) {
        return this.#fail("truncated", fieldAt);
      }
    }
    if (this.#preEpochMs !== 0) this.#applyPreEpoch();
    return true;
  }

  #applyPreEpoch(): void {
    const { timestampMs, flags } = this;
    const time = fromTimeFields({
      timestampMs,
      flags,
      preEpochMs: this.#preEpochMs,
    });
    this.timestampMs = time.timestampMs;
    this.flags = time.flags;
    this.#preEpochMs = 0;
  }

  /**
   * Records the position or value of a field other than the payload, located at
   * `from..end`. Returns false if it is malformed.
   */
  #storeField(tag: number, from: number, end: number): boolean {
    switch (tag) {
      case KEY_TAG:
        this.keyStart = skipVarint(this.bytes, from);
        this.keyEnd = end;
        return true;
      case TYPE_TAG:
        this.type = this.#readVarint(from, end);
        return true;
      case TIMESTAMP_TAG:
        this.timestampMs = this.#readVarint(from, end);
        return true;
      case FLAGS_TAG:
        this.flags = readUint32(this.bytes, from, end);
        return true;
      case HEADER_TAG:
        this.headerCount += 1;
        return this.#isValidHeader(skipVarint(this.bytes, from), end);
      case PRE_EPOCH_TAG:
        this.#preEpochMs = this.#readVarint(from, end);
        return true;
      default:
        return true;
    }
  }

  #isValidHeader(from: number, end: number): boolean {
    let at = from;
    while (at < end) {
      const tag = this.#readVarint(at, end);
      at = this.#skipField(tag, this.#at, end);
      if (at < 0 || at > end) return false;
    }
    return true;
  }

  #readHeader(from: number, end: number): RecordHeader {
    let name = "";
    let value = this.bytes.subarray(from, from);
    let isNull = false;
    let at = from;
    while (at < end) {
      const tag = this.#readVarint(at, end);
      const bodyAt = this.#at;
      at = this.#skipField(tag, bodyAt, end);
      const content = this.bytes.subarray(skipVarint(this.bytes, bodyAt), at);
      if (tag === HEADER_NAME_TAG) name = decodeUtf8(content);
      if (tag === HEADER_VALUE_TAG) value = content;
      if (tag === HEADER_NULL_TAG) isNull = this.#readVarint(bodyAt, end) !== 0;
    }
    return isNull && value.length === 0
      ? { name, value, isNull }
      : { name, value };
  }

  /**
   * Returns the end of a field: a position past `end` if it is truncated, or -1
   * for a group. For a length-delimited field, `#at` is left at the start of
   * the content.
   */
  #skipField(tag: number, at: number, end: number): number {
    switch (tag % 8) {
      case 0:
        this.#readVarint(at, end);
        return this.#at;
      case 1:
        return at + 8;
      case 2: {
        const length = this.#readVarint(at, end);
        return this.#at + length;
      }
      case 5:
        return at + 4;
      default:
        return at > end ? at : -1;
    }
  }

  /**
   * Reads a varint and leaves `#at` after it, or past `end` if it is truncated.
   */
  #readVarint(from: number, end: number): number {
    const { bytes } = this;
    if (from < end) {
      const firstByte = bytes[from] ?? 0;
      if (firstByte < 0x80) {
        this.#at = from + 1;
        return firstByte;
      }
    }
    let value = 0;
    let scale = 1;
    const scanEnd = Math.min(end, from + VARINT_BYTES_MAX);
    for (let at = from; at < scanEnd; at++) {
      const byte = bytes[at] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        this.#at = at + 1;
        return value;
      }
      scale *= 0x80;
    }
    this.#at = end + 1;
    return 0;
  }

  #fail(reason: RecordFault, position: number): false {
    this.fault = reason;
    this.faultPosition = position;
    return false;
  }
}

/** Decodes the record at `at`. Its fields are views into `bytes`. */
export function decodeRecord(bytes: Uint8Array, at: number): DecodedRecord {
  const cursor = new RecordCursor(bytes, { from: at, end: bytes.length });
  assert(cursor.next(), `Cannot decode a record at byte ${at}`);
  return toDecodedRecord(cursor);
}

/**
 * Decodes validated records into objects whose fields are views into `bytes`.
 */
export function decodeRecords(bytes: Uint8Array): DecodedRecord[] {
  const cursor = new RecordCursor(bytes);
  const records: DecodedRecord[] = [];
  while (cursor.next()) records.push(toDecodedRecord(cursor));
  return records;
}

function toDecodedRecord(cursor: RecordCursor): DecodedRecord {
  const { bytes } = cursor;
  return {
    value: bytes.subarray(cursor.valueStart, cursor.valueEnd),
    key: bytes.subarray(cursor.keyStart, cursor.keyEnd),
    headers: cursor.headers(),
    timestampMs: cursor.timestampMs,
    type: cursor.type,
    ...flagProperties(cursor.flags),
  };
}

/** Returns the timestamp and the flags of a `DecodedRecord`, given a `log.v1.Record`. */
export function timeAndFlagProperties(
  fields: Parameters<typeof fromTimeFields>[0],
): Pick<DecodedRecord, "timestampMs" | "flags" | "tombstone"> {
  const { timestampMs, flags } = fromTimeFields(fields);
  return { timestampMs, ...flagProperties(flags) };
}

/** Returns the properties of a `DecodedRecord` that represent `flags`. */
function flagProperties(
  flags: number,
): Pick<DecodedRecord, "flags" | "tombstone"> | undefined {
  if (flags === 0) return undefined;
  return flags & TOMBSTONE_FLAG ? { flags, tombstone: true } : { flags };
}

/**
 * Returns the low 32 bits of the varint at `from..end`, as protobuf does for a
 * uint32. Reading a longer varint as a number would round those bits away.
 */
function readUint32(bytes: Uint8Array, from: number, end: number): number {
  let value = 0;
  for (let at = from, shift = 0; at < end && shift < 32; at++, shift += 7) {
    value |= ((bytes[at] ?? 0) & 0x7f) << shift;
  }
  return value >>> 0;
}

/** Returns the position after the varint at `from`. */
export function skipVarint(bytes: Uint8Array, from: number): number {
  let at = from;
  while ((bytes[at] ?? 0) >= 0x80) at += 1;
  return at + 1;
}
