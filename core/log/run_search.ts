/**
 * Helpers for scanning the entries of one log, using the segment index to jump
 * from one run of its entries to the next.
 */
import { pointBefore } from "./entry.ts";
import { type LogId, NO_LOG } from "../ids.ts";
import type { EntryScanner, ScanStep } from "./entry_scanner.ts";
import type { RunSample } from "./segment_index.ts";
import type { SegmentInfo } from "./segment.ts";
import type { SegmentSet } from "./segment_set.ts";

/** The state of a scan for one log. */
export interface Search {
  readonly logId: LogId;
  /** Whether entries of other logs are interleaved. */
  isMixed: boolean;
  /**
   * The index sample that the scanner was just moved to, until it is verified.
   */
  sample: RunSample | undefined;
}

/**
 * If the next entry belongs to another log, moves the scanner to this log's
 * next run or to the end of the segment. The entry's log ID is unverified, so
 * the scanner moves only if the index agrees.
 */
export function skipOtherLogs(
  segments: SegmentSet,
  search: Search,
  { segment, scanner }: {
    readonly segment: SegmentInfo;
    readonly scanner: EntryScanner;
  },
): void {
  const { nextLogId, position } = scanner;
  if (nextLogId === NO_LOG || nextLogId === search.logId) return;
  const { runs } = segments.indexOf(segment);
  const ownAt = runs.lastBefore(search.logId, position);
  if (runs.lastBefore(nextLogId, position) <= ownAt) return;
  const sample = runs.firstAfter(search.logId, position - 1);
  search.sample = sample;
  if (sample !== undefined) {
    scanner.skipTo(sample.position, pointBefore(sample));
  } else {
    const end = segments.endOf(segment);
    scanner.skipTo(end, segments.endPointOf(segment));
  }
}

/**
 * Reports whether `step` matches the pending index sample, if any, and clears
 * the sample. The index of a sealed segment comes from a cache file and may be
 * wrong.
 */
export function matchesSample(
  segments: SegmentSet,
  search: Search,
  { segment, step }: {
    readonly segment: SegmentInfo;
    readonly step: Exclude<ScanStep, { kind: "end" }>;
  },
): boolean {
  const { sample, logId } = search;
  search.sample = undefined;
  if (sample === undefined || segment === segments.active.info) {
    return true;
  }
  return step.kind === "entry" && step.header.logId === logId &&
    step.header.baseOffset === sample.offset;
}
