/**
 * Finds the file position at which a read starts, either by searching a
 * segment's index or by resuming where an earlier read ended.
 */
import type { BufferSource } from "../../bytes/buffer_pool.ts";
import type { LogIndex, LogPoint } from "../../ids.ts";
import { ENTRY_HEADER_BYTES, type EntryHeader, pointBefore } from "../entry.ts";
import { EntryScanner, type ScanStep } from "../segment/entry_scanner.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import { SEGMENT_HEADER_BYTES } from "../segment/segment_header.ts";
import type { IndexSample, IndexSearch } from "../index/index_search.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/** The size from which an entry costs more to read than a block of summaries. */
const SUMMARY_READ_BYTES_MIN = 64 * 1024;

/** A `ScanStep` without the bytes of an entry. */
export type HeaderStep =
  | { readonly kind: "entry"; readonly header: EntryHeader }
  | Exclude<ScanStep, { kind: "entry" }>;

/**
 * The position at which a read ended. It identifies the segment by first index,
 * because the `SegmentInfo` object is replaced when the segment is sealed.
 */
export interface ReadCursor {
  readonly segmentFirstIndex: LogIndex;
  readonly position: number;
  /** The index and term of the entry before `position`. */
  readonly after: LogPoint;
}

/** The position at which a scan starts, and the entry before it. */
export interface ReadStart {
  readonly segment: SegmentInfo;
  readonly position: number;
  readonly after: LogPoint;
}

/**
 * Converts a cursor to a read start, moving to the next segment if the cursor
 * is at the end of a segment. Returns undefined at the end of the log.
 */
export function resolveCursor(
  segments: SegmentSet,
  { segmentFirstIndex, position, after }: ReadCursor,
): ReadStart | undefined {
  const segment = segments.findByIndex(segmentFirstIndex);
  if (position < segments.getEndPosition(segment)) {
    return { segment, position, after };
  }
  const next = segments.getNext(segment);
  return next && startAtSegment(next);
}

/**
 * Returns a read start at the entry that `selectSample` picks from the
 * segment's sparse index. Except for the active segment, the index comes from a
 * file that may be stale, so the entry is verified and the index is rebuilt on
 * a mismatch.
 */
export function findReadStart(
  segments: SegmentSet,
  segment: SegmentInfo,
  selectSample: (index: IndexSearch) => IndexSample | undefined,
): ReadStart {
  const sample = selectSample(segments.getIndex(segment));
  if (sample === undefined) return startAtSegment(segment);
  const start = startAtSample(segment, sample);
  if (segment === segments.active.info) return start;
  const scanner = createScanner(segments, start, {
    bufferBytes: ENTRY_HEADER_BYTES,
  });
  if (nextHeader(segments, scanner).kind === "entry") return start;
  const rebuiltSample = selectSample(segments.rebuildIndex(segment));
  return rebuiltSample
    ? startAtSample(segment, rebuiltSample)
    : startAtSegment(segment);
}

/**
 * Advances `scanner` like its `next`, for a caller that needs no records. It takes
 * the header of a large entry from its summary, and does not verify its records.
 */
export function nextHeader(
  segments: SegmentSet,
  scanner: EntryScanner,
): HeaderStep {
  scanner.bufferHeader();
  const { nextEntryBytes, point, position } = scanner;
  if (nextEntryBytes < SUMMARY_READ_BYTES_MIN) return scanner.next();
  const [header] = segments.summariesFrom(point.index + 1 as LogIndex, 1);
  if (header?.lengthBytes !== nextEntryBytes) return scanner.next();
  scanner.skipTo(position + header.lengthBytes, header);
  return { kind: "entry", header };
}

/** Returns a read start at the first entry of a segment. */
export function startAtSegment(segment: SegmentInfo): ReadStart {
  const { start } = segment.header;
  return { segment, position: SEGMENT_HEADER_BYTES, after: start };
}

/**
 * Returns a read start at an entry from the sparse index. The preceding term is
 * unknown.
 */
export function startAtSample(
  segment: SegmentInfo,
  sample: { readonly index: LogIndex; readonly position: number },
): ReadStart {
  return { segment, position: sample.position, after: pointBefore(sample) };
}

/**
 * Creates a scanner from a read start to the end of its segment. See
 * `ScanRange` for the options.
 */
export function createScanner(
  segments: SegmentSet,
  { segment, position, after }: ReadStart,
  options: {
    /** The size of the read buffer. */
    readonly bufferBytes: number;
    readonly readBytes?: number | undefined;
    readonly isScattered?: boolean;
    readonly headroomBytes?: number;
    readonly buffers?: BufferSource | undefined;
  },
): EntryScanner {
  return new EntryScanner(segments.getFile(segment), {
    salt: segment.header.salt,
    from: position,
    end: segments.getEndPosition(segment),
    after,
    chunkBytes: options.bufferBytes,
    readBytes: options.readBytes ?? Infinity,
    isScattered: options.isScattered ?? false,
    headroomBytes: options.headroomBytes ?? 0,
    buffers: options.buffers,
  });
}
