/**
 * Decodes segments in format 1, which held a single log. Only `proglog repair
 * upgrade` reads them. Records and metadata have the same encoding as in the
 * current format. All integers are big-endian.
 *
 *   segment header, 72 bytes               entry header, 64 bytes
 *    0  4  magic "pls", version 1           0  4  magic "plg", version 1
 *    4  4  CRC-32 of bytes 8..72            4  4  CRC-32 of bytes 16..length
 *    8  4  header length: 72                8  8  location fields
 *   12  4  salt                            16  4  length of the entry
 *   16  8  index of the previous entry     20  1  kind, as in entry.ts
 *   24  8  term of that entry              21  1  codec, as in entry.ts
 *   32  8  offset of the next record       22  2  zero
 *   40  8  durable index                   24  8  index
 *   48  8  size of the previous segment    32  8  term
 *   56  8  timestamp                       40  8  base offset
 *   64  8  first index of that segment     48  8  append time
 *                                          56  4  record count
 *                                          60  4  meta length
 *                                          64     meta, then records
 */
import { type ByteWindow, byteWindow, readU64 } from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import {
  DEFAULT_LOG_ID,
  type LogIndex,
  type LogPoint,
  type Offset,
  type Term,
} from "../ids.ts";
import { CODECS, KINDS, type NewEntry } from "../log/entry.ts";

/** The magic number of a format 1 segment. */
export const FORMAT_1_SEGMENT_MAGIC = 0x706c7301;
const FORMAT_1_ENTRY_MAGIC = 0x706c6701;
const SEGMENT_HEADER_BYTES = 72;
const ENTRY_HEADER_BYTES = 64;

/** A decoded format 1 segment. */
export interface Format1Segment {
  /** The index and term of the entry before the first one. */
  readonly start: LogPoint;
  /** The highest index that was durable when the segment was created. */
  readonly durableIndex: number;
  /**
   * Yields the entries up to the first damaged one, and returns that entry's
   * position, or undefined if none is damaged.
   */
  readonly entries: Generator<NewEntry, number | undefined>;
}

/**
 * Decodes a complete segment file. Returns undefined if its header is damaged.
 */
export function decodeFormat1Segment(
  file: Uint8Array,
): Format1Segment | undefined {
  if (file.length < SEGMENT_HEADER_BYTES) return undefined;
  const window = byteWindow(file);
  const { bytes, view } = window;
  const isIntact = view.getUint32(0) === FORMAT_1_SEGMENT_MAGIC &&
    view.getUint32(4) === crc32(bytes.subarray(8, SEGMENT_HEADER_BYTES));
  if (!isIntact) return undefined;
  const start = {
    index: readU64(view, 16) as LogIndex,
    term: readU64(view, 24) as Term,
  };
  return {
    start,
    durableIndex: readU64(view, 40),
    entries: decodeEntries(window, start),
  };
}

function* decodeEntries(
  window: ByteWindow,
  { index, term }: LogPoint,
): Generator<NewEntry, number | undefined> {
  let [lastIndex, lastTerm]: [number, number] = [index, term];
  for (let at = SEGMENT_HEADER_BYTES; at < window.bytes.length;) {
    const length = intactEntryLength(window, at);
    const entry = length === undefined
      ? undefined
      : decodeEntry(window, { at, length });
    const isInOrder = entry?.index === lastIndex + 1 && entry.term >= lastTerm;
    if (length === undefined || entry === undefined || !isInOrder) return at;
    yield entry;
    [lastIndex, lastTerm] = [entry.index, entry.term];
    at += length;
  }
  return undefined;
}

/**
 * Reports whether an intact entry starts anywhere after `position`. If so,
 * damage at `position` cannot be an incomplete last write.
 */
export function hasEntryAfter(file: Uint8Array, position: number): boolean {
  const window = byteWindow(file);
  const magicFirstByte = FORMAT_1_ENTRY_MAGIC >>> 24;
  for (
    let at = file.indexOf(magicFirstByte, position + 1);
    at >= 0;
    at = file.indexOf(magicFirstByte, at + 1)
  ) {
    if (intactEntryLength(window, at) !== undefined) return true;
  }
  return false;
}

function intactEntryLength(
  { bytes, view }: ByteWindow,
  at: number,
): number | undefined {
  if (at + ENTRY_HEADER_BYTES > bytes.length) return undefined;
  if (view.getUint32(at) !== FORMAT_1_ENTRY_MAGIC) return undefined;
  const length = view.getUint32(at + 16);
  const isIntact = length >= ENTRY_HEADER_BYTES &&
    at + length <= bytes.length &&
    crc32(bytes.subarray(at + 16, at + length)) === view.getUint32(at + 4);
  return isIntact ? length : undefined;
}

function decodeEntry(
  { bytes, view }: ByteWindow,
  { at, length }: { readonly at: number; readonly length: number },
): NewEntry | undefined {
  const kind = KINDS[view.getUint8(at + 20) - 1];
  const codec = CODECS[view.getUint8(at + 21)];
  const recordsAt = at + ENTRY_HEADER_BYTES + view.getUint32(at + 60);
  if (kind === undefined || codec === undefined || recordsAt > at + length) {
    return undefined;
  }
  const entry = {
    index: readU64(view, at + 24) as LogIndex,
    term: readU64(view, at + 32) as Term,
    kind,
    codec,
    appendTimeMs: readU64(view, at + 48),
    meta: bytes.subarray(at + ENTRY_HEADER_BYTES, recordsAt),
  };
  if (kind !== "data") return entry;
  return {
    ...entry,
    logId: DEFAULT_LOG_ID,
    baseOffset: readU64(view, at + 40) as Offset,
    recordCount: view.getUint32(at + 56),
    records: bytes.subarray(recordsAt, at + length),
  };
}
