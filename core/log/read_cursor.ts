/**
 * Finds the file position at which a read starts, either by searching a
 * segment's index or by resuming where an earlier read ended.
 */
import type { BufferSource } from "../buffer_pool.ts";
import type { LogIndex, LogPoint } from "../ids.ts";
import { ENTRY_HEADER_BYTES, pointBefore } from "./entry.ts";
import { EntryScanner } from "./entry_scanner.ts";
import type { SegmentInfo } from "./segment.ts";
import { SEGMENT_HEADER_BYTES } from "./segment_header.ts";
import type { IndexSample, SegmentIndex } from "./segment_index.ts";
import type { SegmentSet } from "./segment_set.ts";

/**
 * The position at which a read ended. It identifies the segment by first index,
 * because sealing replaces the `SegmentInfo` object.
 */
export interface ReadCursor {
  readonly segmentFirstIndex: LogIndex;
  readonly position: number;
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
 * is at the end of its own. Returns undefined at the end of the log.
 */
export function resume(
  segments: SegmentSet,
  { segmentFirstIndex, position, after }: ReadCursor,
): ReadStart | undefined {
  const segment = segments.findByIndex(segmentFirstIndex);
  if (position < segments.endOf(segment)) return { segment, position, after };
  const next = segments.after(segment);
  return next && segmentStart(next);
}

/**
 * Returns a read start at the index sample that `find` selects. A sample of a
 * sealed segment comes from a cache file, so it is verified and the index is
 * rebuilt if it is wrong.
 */
export function search(
  segments: SegmentSet,
  segment: SegmentInfo,
  find: (index: SegmentIndex) => IndexSample | undefined,
): ReadStart {
  const sample = find(segments.indexOf(segment));
  if (sample === undefined) return segmentStart(segment);
  const start = startAt(segment, sample);
  if (segment === segments.active.info) return start;
  const step = scanFrom(segments, start, { bytes: ENTRY_HEADER_BYTES }).next();
  if (step.kind === "entry") return start;
  const rebuilt = find(segments.rebuildIndex(segment));
  return rebuilt ? startAt(segment, rebuilt) : segmentStart(segment);
}

/** Returns a read start at the first entry of a segment. */
export function segmentStart(segment: SegmentInfo): ReadStart {
  const { start } = segment.header;
  return { segment, position: SEGMENT_HEADER_BYTES, after: start };
}

/** Returns a read start at an index sample. The preceding term is unknown. */
export function startAt(
  segment: SegmentInfo,
  sample: { readonly index: LogIndex; readonly position: number },
): ReadStart {
  return { segment, position: sample.position, after: pointBefore(sample) };
}

/**
 * Creates a scanner from a read start to the end of its segment. See
 * `ScanRange` for the options.
 */
export function scanFrom(
  segments: SegmentSet,
  { segment, position, after }: ReadStart,
  options: {
    /** The size of the read buffer. */
    readonly bytes: number;
    readonly readBytes?: number | undefined;
    readonly headroomBytes?: number;
    readonly buffers?: BufferSource | undefined;
  },
): EntryScanner {
  return new EntryScanner(segments.fileOf(segment), {
    salt: segment.header.salt,
    from: position,
    end: segments.endOf(segment),
    after,
    chunkBytes: options.bytes,
    readBytes: options.readBytes ?? Infinity,
    headroomBytes: options.headroomBytes ?? 0,
    buffers: options.buffers,
  });
}
