/**
 * Helpers for scanning the entries of one log, in a segment that holds many
 * logs. The segment's sparse index has a sample, an entry with a known
 * position, for each run of consecutive entries of a log, so a scan can jump
 * from one run to the next.
 */
import { isCold } from "../../cold_read.ts";
import { ENTRY_HEADER_BYTES, pointBefore } from "../entry.ts";
import { type LogId, NO_LOG } from "../../ids.ts";
import { PREFETCHED_RUNS_MAX } from "../../limits.ts";
import type { EntryScanner } from "../segment/entry_scanner.ts";
import type { RunSample } from "../index/index_search.ts";
import { type HeaderStep, nextHeader } from "./read_cursor.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/** The state of a scan for one log. */
export interface LogScanState {
  readonly logId: LogId;
  /** Whether entries of other logs are interleaved. */
  isInterleaved: boolean;
  /**
   * The sample to which the scanner was just moved. It is cleared once it has
   * been verified.
   */
  sample: RunSample | undefined;
}

/**
 * If the next entry belongs to another log, moves the scanner to this log's
 * next run or to the end of the segment. The entry's log ID may be damaged, so
 * the scanner moves only if the entry's checksum or the index confirms it. The
 * checksum is tried first, because the other log's samples are rarely cached.
 */
export function skipOtherLogs(
  segments: SegmentSet,
  state: LogScanState,
  { segment, scanner }: {
    readonly segment: SegmentInfo;
    readonly scanner: EntryScanner;
  },
): void {
  const { nextLogId, position } = scanner;
  if (nextLogId === NO_LOG || nextLogId === state.logId) return;
  const { runs } = segments.getIndex(segment);
  const isOtherLog = isNextEntryIntact(scanner) ||
    runs.floorPosition(nextLogId, position) >
      runs.floorPosition(state.logId, position);
  if (!isOtherLog) return;
  const sample = runs.firstAfter(state.logId, position - 1);
  state.sample = sample;
  if (sample !== undefined) {
    scanner.skipTo(sample.position, pointBefore(sample));
  } else {
    const end = segments.getEndPosition(segment);
    scanner.skipTo(end, segments.getEndPoint(segment));
  }
}

/** Skips the runs of other logs, and returns the next step without its records. */
export function nextLogHeader(
  segments: SegmentSet,
  state: LogScanState,
  source: { readonly segment: SegmentInfo; readonly scanner: EntryScanner },
): HeaderStep {
  // The entry at an unverified sample must be parsed, whatever its log.
  if (state.sample === undefined) {
    source.scanner.bufferHeader();
    skipOtherLogs(segments, state, source);
  }
  return nextHeader(segments, source.scanner);
}

/** Reports whether the next entry is already buffered and is intact. */
function isNextEntryIntact(scanner: EntryScanner): boolean {
  const { position, point } = scanner;
  const step = scanner.nextInWindow();
  scanner.skipTo(position, point);
  return step?.kind === "entry";
}

/**
 * Starts fetching the first entry of each of a log's next runs after
 * `position`, so that a reader that misses the page cache waits only once for
 * all of them. `entryBytes` is the expected size of an entry, and `bytesMax`
 * the space that remains in the read.
 */
export function prefetchRuns(
  segments: SegmentSet,
  { logId, segment, position, entryBytes, bytesMax }: {
    readonly logId: LogId;
    readonly segment: SegmentInfo;
    readonly position: number;
    readonly entryBytes: number;
    readonly bytesMax: number;
  },
): void {
  // Entries beyond this read could leave the cache before they are needed.
  const countMax = Math.min(
    PREFETCHED_RUNS_MAX,
    Math.floor(bytesMax / entryBytes) - 1,
  );
  const positions = segments.disk.withoutBlocking(() => {
    const { runs } = segments.getIndex(segment);
    const found: number[] = [];
    while (found.length < countMax) {
      const sample = runs.firstAfter(logId, found.at(-1) ?? position);
      if (sample === undefined) break;
      found.push(sample.position);
    }
    return found;
  });
  if (isCold(positions)) return;
  const file = segments.getFile(segment);
  for (const start of positions) {
    file.prefetch?.({ start, end: start + entryBytes + ENTRY_HEADER_BYTES });
  }
}

/**
 * Reports whether `step` matches the pending index sample, if any, and clears
 * the sample. Except for the active segment, the index comes from a file that
 * may be stale.
 */
export function matchesSample(
  segments: SegmentSet,
  state: LogScanState,
  { segment, step }: {
    readonly segment: SegmentInfo;
    readonly step: Exclude<HeaderStep, { kind: "end" }>;
  },
): boolean {
  const { sample, logId } = state;
  state.sample = undefined;
  if (sample === undefined || segment === segments.active.info) {
    return true;
  }
  return step.kind === "entry" && step.header.logId === logId &&
    step.header.baseOffset === sample.offset;
}
