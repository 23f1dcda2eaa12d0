/**
 * Encodes and decodes segment headers. A header records the state of the log
 * when the segment was created, and holds a copy of the previous segment's
 * header for repairs. The layout is permanent (see docs/contributing/formats.md).
 *
 *    0  4  magic "pls", version 4, or 5 if any flag is set
 *    4  4  crc: CRC-32 of bytes 8..120
 *    8  4  header length in bytes: 120
 *   12  4  salt: a random number that ties entries to this file
 *   16  8  index of the entry before this segment's first entry
 *   24  8  term of that entry
 *   32  8  highest index known to be durable when the file was created
 *   40  4  flags: 1 if this or an earlier segment may hold compressed batches
 *   44  4  size in bytes of the previous segment, 0 if there was none
 *   48  8  latest append time in the previous segment, ms since the epoch
 *   56  8  first index of the previous segment, 0 if there was none
 *   64 56  bytes 8..64 of the previous segment's header, zeros if unknown
 *
 * Version 5 makes earlier executables refuse the entire log. Every later segment has
 * it too, because they would otherwise "repair" the header from its copy.
 */
import {
  allocateWindow,
  type ByteWindow,
  byteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { detectOtherVersion } from "../../bytes/format_version.ts";
import type { LogIndex, LogPoint, Term } from "../../ids.ts";

/** The size of a segment header. */
export const SEGMENT_HEADER_BYTES = 120;
/** The magic number of a segment: "pls" and version 5, the newest. */
export const SEGMENT_MAGIC = 0x706c7305;
/** The magic number of a segment without flags. */
const UNFLAGGED_MAGIC = 0x706c7304;
const COMPRESSED_BATCHES_FLAG = 1;
/** The position of the header's own fields, after the magic number and CRC. */
const FIELDS_AT = 8;
const FIELDS_BYTES = 56;
/** The position of the copy of the previous segment's fields. */
const COPY_AT = FIELDS_AT + FIELDS_BYTES;

/** A decoded segment header. The layout above describes the fields. */
export interface SegmentHeader {
  readonly salt: number;
  /** The index and term of the entry before the first one. */
  readonly start: LogPoint;
  readonly durableIndex: LogIndex;
  readonly previousSizeBytes: number;
  readonly previousFirstIndex: LogIndex;
  readonly previousTimeMaxMs: number;
  /** Set if this or an earlier segment may hold compressed batches. */
  readonly hasCompressedBatches?: true;
  /** The previous segment's header, as encoded by `encodeHeaderFields`. */
  readonly previousFields?: Uint8Array;
}

/** Encodes a header, including its magic number and checksum. */
export function encodeSegmentHeader(
  header: SegmentHeader,
): Uint8Array<ArrayBuffer> {
  const { bytes, view } = allocateWindow(SEGMENT_HEADER_BYTES);
  view.setUint32(0, getMagic(header));
  bytes.set(encodeHeaderFields(header), FIELDS_AT);
  if (header.previousFields) bytes.set(header.previousFields, COPY_AT);
  view.setUint32(4, crc32(bytes.subarray(FIELDS_AT)));
  return bytes;
}

function getMagic({ hasCompressedBatches }: SegmentHeader): number {
  return hasCompressedBatches ? SEGMENT_MAGIC : UNFLAGGED_MAGIC;
}

/** Encodes bytes 8..64 of a header, the part that the next segment copies. */
export function encodeHeaderFields(header: SegmentHeader): Uint8Array {
  const { bytes, view } = allocateWindow(FIELDS_BYTES);
  view.setUint32(0, SEGMENT_HEADER_BYTES);
  view.setUint32(4, header.salt);
  writeU64(view, 8, header.start.index);
  writeU64(view, 16, header.start.term);
  writeU64(view, 24, header.durableIndex);
  view.setUint32(32, header.hasCompressedBatches ? COMPRESSED_BATCHES_FLAG : 0);
  view.setUint32(36, header.previousSizeBytes);
  writeU64(view, 40, header.previousTimeMaxMs);
  writeU64(view, 48, header.previousFirstIndex);
  return bytes;
}

/** Maximum size of a header in any format version. */
export const ANY_HEADER_BYTES_MAX = 4096;

/**
 * Returns the version of an intact header in another format, and undefined
 * otherwise. All versions store the checksum and length at the same positions.
 */
export function detectOtherSegmentVersion(
  file: Uint8Array,
): number | undefined {
  const version = detectOtherVersion(file, SEGMENT_MAGIC);
  if (version === undefined || file.length < FIELDS_AT + 4) return undefined;
  const { view } = byteWindow(file);
  if (view.getUint32(0) === UNFLAGGED_MAGIC) return undefined;
  const fields = file.subarray(FIELDS_AT, view.getUint32(FIELDS_AT));
  return view.getUint32(4) === crc32(fields) ? version : undefined;
}

/**
 * Decodes the header at the start of `file`. Returns undefined if it is
 * damaged.
 */
export function decodeSegmentHeader(
  file: Uint8Array,
): SegmentHeader | undefined {
  if (file.length < SEGMENT_HEADER_BYTES) return undefined;
  const { bytes, view } = byteWindow(file.subarray(0, SEGMENT_HEADER_BYTES));
  if (
    view.getUint32(4) !== crc32(bytes.subarray(FIELDS_AT))
  ) return undefined;
  const header = decodeFields(byteWindow(bytes.subarray(FIELDS_AT, COPY_AT)));
  if (header === undefined || view.getUint32(0) !== getMagic(header)) {
    return undefined;
  }
  return { ...header, previousFields: bytes.slice(COPY_AT) };
}

/**
 * Reconstructs the previous segment's header from the copy in `header`, or
 * returns undefined if there is no copy. The copy does not include that
 * header's own `previousFields`, so the caller supplies them.
 */
export function decodePreviousHeader(
  header: SegmentHeader,
  previousFields: Uint8Array | undefined,
): SegmentHeader | undefined {
  if (header.previousFields === undefined) return undefined;
  const previous = decodeFields(byteWindow(header.previousFields));
  return previous && { ...previous, ...(previousFields && { previousFields }) };
}

function decodeFields({ view }: ByteWindow): SegmentHeader | undefined {
  if (view.getUint32(0) !== SEGMENT_HEADER_BYTES) return undefined;
  const flags = view.getUint32(32);
  if (flags > COMPRESSED_BATCHES_FLAG) return undefined;
  const numbers = [8, 16, 24, 40, 48].map((at) => readU64(view, at));
  if (!numbers.every(Number.isSafeInteger)) return undefined;
  return {
    salt: view.getUint32(4),
    start: {
      index: readU64(view, 8) as LogIndex,
      term: readU64(view, 16) as Term,
    },
    durableIndex: readU64(view, 24) as LogIndex,
    previousSizeBytes: view.getUint32(36),
    previousTimeMaxMs: readU64(view, 40),
    previousFirstIndex: readU64(view, 48) as LogIndex,
    ...(flags === COMPRESSED_BATCHES_FLAG && { hasCompressedBatches: true }),
  };
}
