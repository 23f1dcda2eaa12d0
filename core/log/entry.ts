/**
 * Encodes and validates log entries: a fixed header, opaque metadata, and
 * records. It does no I/O. The layout is permanent (see docs/contributing/formats.md); any
 * change requires a new version in the magic number.
 *
 *    0  4  magic "plg", version 3
 *    4  4  crc: CRC-32 of bytes 16..length
 *    8  4  unsynced: number of preceding entries not yet durable when written
 *   12  4  location check: CRC-32 of bytes 0..12, seeded with salt XOR file
 *          position XOR a hash of bytes 16..68; validates the header by itself
 *   16  4  length of the entry in bytes, including this header
 *   20  1  kind: 1 data, 2 noop, 3 configuration, 4 control
 *   21  1  codec of the records: 0 none, 1 compressed
 *   22  1  1 if the records were carried forward, else 0
 *   23  1  reserved, zero
 *   24  8  index
 *   32  8  term
 *   40  4  log ID of the records; 0 unless the kind is data
 *   44  8  base offset: offset of the first record; 0 unless the kind is data
 *   52  8  append time, milliseconds since the epoch
 *   60  4  record count: at least 1 for data, 0 for other kinds
 *   64  4  meta length in bytes
 *   68     meta, then records up to length
 *
 * Bytes 8..16 depend on the entry's location: its file position and the salt, a
 * random number in the header of its segment file. `stampLocation` writes them.
 * All other bytes are replicated unchanged.
 *
 * Compressed records name their format with a magic number: a Kafka batch
 * (compressed_batch.ts), or else zstd, which only embedding programs write.
 */
import { assert, failAssertion } from "../assert.ts";
import {
  type ByteWindow,
  byteWindow,
  EMPTY_BYTES,
  readU64,
  writeU64,
} from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import {
  type LogId,
  type LogIndex,
  type LogPoint,
  NO_LOG,
  type Offset,
  type Term,
} from "../ids.ts";
import { ENTRY_BYTES_MAX } from "../limits.ts";
import {
  decodeImportMarker,
  type ImportMarker,
} from "./record/import_marker.ts";

/** The size of an entry header. */
export const ENTRY_HEADER_BYTES = 68;
/** The magic number of an entry: "plg" and version 3. */
export const ENTRY_MAGIC = 0x706c6703;
/** The magic number of records that are a compressed batch: "plk" and version 1. */
export const BATCH_MAGIC = 0x706c6b01;
/** The size of that magic number and of the decoded size, which precede the batch. */
export const BATCH_PREFIX_BYTES = 8;

/** The entry kinds. A kind is stored as its position in this list plus 1. */
export const KINDS = ["data", "noop", "configuration", "control"] as const;
/** The record codecs. A codec is stored as its position in this list. */
export const CODECS = ["none", "zstd"] as const;

/** The kind of an entry. Only "data" entries hold records. */
export type EntryKind = typeof KINDS[number];
/** The compression of an entry's records. */
export type Codec = typeof CODECS[number] | "kafka";

/** An entry to append. */
export interface NewEntry {
  readonly index: LogIndex;
  readonly term: Term;
  readonly kind: EntryKind;
  readonly codec?: Codec;
  /**
   * The log that the records belong to. This and the other record fields apply
   * only to kind "data".
   */
  readonly logId?: LogId;
  /** The offset of the first record, assigned by the caller. */
  readonly baseOffset?: Offset;
  /** The number of records in `records`, at least 1. */
  readonly recordCount?: number;
  /**
   * Whether the records were carried forward, that is, copied to the end of the
   * log so that their original segment can be deleted.
   */
  readonly isCarried?: boolean;
  readonly appendTimeMs: number;
  /** Metadata that the log stores without interpreting it. */
  readonly meta?: Uint8Array;
  readonly records?: Uint8Array;
}

/** The decoded header of an entry. See `NewEntry` for the shared fields. */
export interface EntryHeader {
  /** The size of the entry, including the header. */
  readonly lengthBytes: number;
  readonly kind: EntryKind;
  readonly codec: Codec;
  readonly index: LogIndex;
  readonly term: Term;
  /** The log that the records belong to, or 0 unless the kind is "data". */
  readonly logId: LogId;
  readonly baseOffset: Offset;
  readonly appendTimeMs: number;
  readonly recordCount: number;
  readonly isCarried: boolean;
  readonly metaLengthBytes: number;
  /**
   * The number of bytes by which the records grow when they are decoded. It is set
   * if, and only if, the codec is "kafka". Without compression, it may be 0 or negative.
   */
  readonly expansionBytes?: number;
  /** The decoded metadata, if the records were imported. */
  readonly imported?: ImportMarker;
}

/** An entry without its records. */
export interface EntrySummary extends EntryHeader {
  readonly meta: Uint8Array;
}

/** A decoded entry. `meta` and `records` are views into the source buffer. */
export interface Entry extends EntryHeader {
  readonly meta: Uint8Array<ArrayBuffer>;
  readonly records: Uint8Array<ArrayBuffer>;
}

/** The reason why bytes are not a valid entry. */
export type EntryFault =
  | "short" // the header or the body is truncated
  | "magic" // the magic number is wrong
  | "length" // the length is out of range
  | "checksum" // the CRC does not match
  | "place" // written for another location, or the header is damaged
  | "field" // a field has an invalid value
  | "unreadable" // the device returned an I/O error
  | "order"; // the index or term does not follow the previous entry

/** The result of validating an entry. */
export type EntryCheck =
  | { readonly ok: true; readonly header: EntryHeader }
  | { readonly ok: false; readonly reason: EntryFault };

/** The location of an entry: its segment's salt and its file position. */
export interface EntryLocation {
  readonly salt: number;
  readonly position: number;
}

/** Returns the encoded size of an entry. */
export function entryLengthBytes(entry: NewEntry): number {
  return ENTRY_HEADER_BYTES + (entry.meta?.length ?? 0) +
    (entry.records?.length ?? 0);
}

/**
 * Encodes `entry` at `at` and returns its header. It leaves bytes 8..16 for
 * `stampLocation` to fill in.
 */
export function encodeEntry(
  entry: NewEntry,
  into: ByteWindow,
  at: number,
): EntryHeader {
  const { kind, index, term, appendTimeMs } = entry;
  const { codec = "none", isCarried = false, recordCount = 0 } = entry;
  const { logId = NO_LOG, baseOffset = 0 as Offset } = entry;
  const length = entryLengthBytes(entry);
  const metaLength = entry.meta?.length ?? 0;
  assertEncodable(entry, recordCount, length);
  const { bytes, view } = into;
  view.setUint32(at, ENTRY_MAGIC);
  view.setUint32(at + 16, length);
  view.setUint8(at + 20, KINDS.indexOf(kind) + 1);
  view.setUint8(at + 21, codec === "none" ? 0 : 1);
  view.setUint8(at + 22, isCarried ? 1 : 0);
  view.setUint8(at + 23, 0);
  writeU64(view, at + 24, index);
  writeU64(view, at + 32, term);
  view.setUint32(at + 40, logId);
  writeU64(view, at + 44, baseOffset);
  writeU64(view, at + 52, appendTimeMs);
  view.setUint32(at + 60, recordCount);
  view.setUint32(at + 64, metaLength);
  if (entry.meta) bytes.set(entry.meta, at + ENTRY_HEADER_BYTES);
  if (entry.records) {
    bytes.set(entry.records, at + ENTRY_HEADER_BYTES + metaLength);
  }
  view.setUint32(at + 4, crc32(bytes.subarray(at + 16, at + length)));
  return completeHeader(view, at, {
    lengthBytes: length,
    kind,
    codec,
    index,
    term,
    logId,
    baseOffset,
    appendTimeMs,
    recordCount,
    isCarried,
    metaLengthBytes: metaLength,
  });
}

/** Completes the header of the intact entry at `at` if it is imported or compressed. */
function completeHeader(
  view: DataView,
  at: number,
  header: EntryHeader,
): EntryHeader {
  const metaAt = at + ENTRY_HEADER_BYTES;
  const imported = decodeImportMarker(view, metaAt, header.metaLengthBytes);
  if (imported !== undefined) header = { ...header, imported };
  if (header.codec === "none") return header;
  const recordsAt = metaAt + header.metaLengthBytes;
  const recordBytes = at + header.lengthBytes - recordsAt;
  if (
    recordBytes < BATCH_PREFIX_BYTES ||
    view.getUint32(recordsAt) !== BATCH_MAGIC
  ) return header;
  const expansionBytes = view.getUint32(recordsAt + 4) - recordBytes;
  return { ...header, codec: "kafka", expansionBytes };
}

/**
 * Returns the source size of an entry: the size that it would have with decoded
 * records. The size of a log counts it, so compression does not affect retention.
 */
export function getEntrySourceBytes(header: EntryHeader): number {
  return header.lengthBytes + (header.expansionBytes ?? 0);
}

function assertEncodable(
  entry: NewEntry,
  recordCount: number,
  length: number,
): void {
  const { index, term, kind, logId = NO_LOG, baseOffset } = entry;
  const hasRecords = recordCount > 0;
  if (!(index >= 1 && term >= 1)) {
    failAssertion(
      `Cannot encode an entry with index ${index} and term ${term}`,
    );
  }
  if ((kind === "data") !== hasRecords) {
    failAssertion(
      `Cannot encode ${recordCount} records in an entry of kind ${kind}`,
    );
  }
  if ((logId !== NO_LOG) !== hasRecords || (!hasRecords && baseOffset)) {
    failAssertion(`Cannot encode an entry of kind ${kind} for log ${logId}`);
  }
  const { meta = EMPTY_BYTES, records = EMPTY_BYTES } = entry;
  // JavaScript callers can pass any type, which would silently be written as
  // zeros.
  assert(
    meta instanceof Uint8Array && records instanceof Uint8Array,
    "Cannot encode an entry whose records or meta are not a Uint8Array",
  );
  assert(
    !hasRecords || records.length > 0 ||
      !(records.buffer as ArrayBuffer).detached,
    "Cannot encode an entry whose records have been released",
  );
  assert(
    Number.isInteger(logId),
    "Cannot encode an entry whose logId is not an integer",
  );
  if (length > ENTRY_BYTES_MAX) {
    failAssertion(
      `Cannot encode an entry of ${length} bytes: ${ENTRY_BYTES_MAX} is the limit`,
    );
  }
}

/**
 * Writes bytes 8..16 of the encoded entry at `at`, which bind it to a location
 * in a file.
 */
export function stampLocation(
  window: ByteWindow,
  at: number,
  location: EntryLocation & { readonly unsyncedEntries: number },
): void {
  window.view.setUint32(at + 8, location.unsyncedEntries);
  window.view.setUint32(at + 12, computeLocationCheck(window, at, location));
}

/**
 * Computes the location check. The 13 header words from byte 16 on are hashed
 * into the CRC seed, so that changing any one of them changes the result. This
 * is cheaper for readers than a second CRC call per entry.
 */
function computeLocationCheck(
  { bytes, view }: ByteWindow,
  at: number,
  { salt, position }: EntryLocation,
): number {
  let headerHash = 0;
  for (let wordAt = at + 16; wordAt < at + ENTRY_HEADER_BYTES; wordAt += 4) {
    headerHash = Math.imul(headerHash ^ view.getUint32(wordAt), 0x9e3779b1);
  }
  return crc32(
    bytes.subarray(at, at + 12),
    (salt ^ position ^ headerHash) >>> 0,
  );
}

/**
 * Reports whether the header at `at` is intact and was written for this
 * location. It does not check the body.
 */
export function matchesLocation(
  window: ByteWindow,
  at: number,
  location: EntryLocation,
): boolean {
  return window.view.getUint32(at + 12) ===
    computeLocationCheck(window, at, location);
}

/**
 * Returns the highest index that was known to be durable when the entry at `at`
 * was written.
 */
export function provenDurableIndex(
  { view }: ByteWindow,
  at: number,
): number {
  return readU64(view, at + 24) - 1 - view.getUint32(at + 8);
}

/**
 * Validates the entry at `at`, using only the bytes before `end`. It does not
 * check the location.
 */
export function checkEntry(
  window: ByteWindow,
  at: number,
  end: number,
): EntryCheck {
  const length = peekEntryLength(window, at, end);
  if (typeof length === "string") return { ok: false, reason: length };
  if (length > end - at) return { ok: false, reason: "short" };
  const { bytes, view } = window;
  if (crc32(bytes.subarray(at + 16, at + length)) !== view.getUint32(at + 4)) {
    return { ok: false, reason: "checksum" };
  }
  const header = readHeader(view, at, length);
  return header === undefined
    ? { ok: false, reason: "field" }
    : { ok: true, header: completeHeader(view, at, header) };
}

/** Validates an entry like `checkEntry` and also checks its location. */
export function checkStoredEntry(
  window: ByteWindow,
  range: { readonly at: number; readonly end: number },
  location: EntryLocation,
): EntryCheck {
  const check = checkEntry(window, range.at, range.end);
  if (!check.ok) return check;
  return matchesLocation(window, range.at, location)
    ? check
    : { ok: false, reason: "place" };
}

/** Returns the header at `at` if it is intact, even if the body is damaged. */
export function readIntactHeader(
  window: ByteWindow,
  at: number,
  location: EntryLocation,
): EntryHeader | undefined {
  const length = peekEntryLength(window, at, at + ENTRY_HEADER_BYTES);
  if (typeof length === "string" || !matchesLocation(window, at, location)) {
    return undefined;
  }
  return readHeader(window.view, at, length);
}

/**
 * Returns the length in the header at `at`, or the reason why it is invalid.
 * The checksum is not verified.
 */
export function peekEntryLength(
  { view }: ByteWindow,
  at: number,
  end: number,
): number | "short" | "magic" | "length" {
  if (end - at < ENTRY_HEADER_BYTES) return "short";
  if (view.getUint32(at) !== ENTRY_MAGIC) return "magic";
  const length = view.getUint32(at + 16);
  return length < ENTRY_HEADER_BYTES || length > ENTRY_BYTES_MAX
    ? "length"
    : length;
}

/** Returns the log ID in the header at `at`. The checksum is not verified. */
export function peekLogId({ view }: ByteWindow, at: number): LogId {
  return view.getUint32(at + 40) as LogId;
}

/** Returns the header of an entry that has already been validated. */
export function peekHeader({ view }: ByteWindow, at: number): EntryHeader {
  const header = readHeader(view, at, view.getUint32(at + 16))!;
  return completeHeader(view, at, header);
}

function readHeader(
  view: DataView,
  at: number,
  lengthBytes: number,
): EntryHeader | undefined {
  const kind = KINDS[view.getUint8(at + 20) - 1];
  const codec = CODECS[view.getUint8(at + 21)];
  const carriedFlag = view.getUint8(at + 22);
  const index = readU64(view, at + 24) as LogIndex;
  const term = readU64(view, at + 32) as Term;
  const logId = view.getUint32(at + 40) as LogId;
  const baseOffset = readU64(view, at + 44) as Offset;
  const appendTimeMs = readU64(view, at + 52);
  const recordCount = view.getUint32(at + 60);
  const metaLengthBytes = view.getUint32(at + 64);
  if (
    kind === undefined || codec === undefined ||
    carriedFlag > 1 || view.getUint8(at + 23) !== 0 || index < 1 || term < 1 ||
    (kind === "data") !== (recordCount > 0) ||
    (kind === "data") !== (logId !== NO_LOG) ||
    (kind !== "data" && (baseOffset !== 0 || carriedFlag !== 0)) ||
    metaLengthBytes > lengthBytes - ENTRY_HEADER_BYTES ||
    !Number.isSafeInteger(index) || !Number.isSafeInteger(term) ||
    !Number.isSafeInteger(baseOffset + recordCount) ||
    !Number.isSafeInteger(appendTimeMs)
  ) return undefined;
  return {
    lengthBytes,
    kind,
    codec,
    index,
    term,
    logId,
    baseOffset,
    appendTimeMs,
    recordCount,
    isCarried: carriedFlag === 1,
    metaLengthBytes,
  };
}

/**
 * Returns the validated entry at `at`, with views of its metadata and records.
 */
export function toEntry(
  { bytes }: ByteWindow,
  at: number,
  header: EntryHeader,
): Entry {
  const recordsAt = at + ENTRY_HEADER_BYTES + header.metaLengthBytes;
  return {
    ...header,
    meta: bytes.subarray(at + ENTRY_HEADER_BYTES, recordsAt),
    records: bytes.subarray(recordsAt, at + header.lengthBytes),
  };
}

/**
 * Reports whether an entry may directly follow the entry with the index and
 * term in `point`.
 */
export function canFollow(point: LogPoint, header: EntryHeader): boolean {
  return header.index === point.index + 1 && header.term >= point.term;
}

/**
 * Returns the index and term of the entry before `index`. The term is unknown,
 * so it is set to 0, which any entry may follow.
 */
export function pointBefore(
  { index }: { readonly index: LogIndex },
): LogPoint {
  return { index: index - 1 as LogIndex, term: 0 as Term };
}

/** The result of `decodeEntries`. */
export type DecodedEntries =
  | { readonly ok: true; readonly entries: Entry[] }
  | {
    readonly ok: false;
    readonly reason: EntryFault;
    readonly position: number;
  };

/**
 * Validates and decodes concatenated entries. The results are views into
 * `bytes`.
 */
export function decodeEntries(bytes: Uint8Array): DecodedEntries {
  const window = byteWindow(bytes);
  const entries: Entry[] = [];
  for (let at = 0; at < bytes.length;) {
    const check = checkEntry(window, at, bytes.length);
    if (!check.ok) return { ...check, position: at };
    entries.push(toEntry(window, at, check.header));
    at += check.header.lengthBytes;
  }
  return { ok: true, entries };
}
