/**
 * Reads and verifies every entry in a log directory without modifying it. It is
 * used by `proglog repair verify` and `proglog repair dump`.
 */
import { type LogIndex, logIndex, type LogPoint } from "../../ids.ts";
import type { Disk } from "../../env.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import { decodeEntryRecords } from "../compressed_batch.ts";
import { type Entry, toEntry } from "../entry.ts";
import { EntryScanner } from "../segment/entry_scanner.ts";
import { describeFault } from "../log_errors.ts";
import { findPaddingStart } from "../segment/padding.ts";
import { checkRecords } from "../record/record_walk.ts";
import { findSegments, type FoundSegment } from "../segment/segment_files.ts";
import {
  SEGMENT_HEADER_BYTES,
  type SegmentHeader,
} from "../segment/segment_header.ts";

/** A segment, an entry or a damaged position found in a log. */
export type LogFinding =
  | {
    readonly kind: "segment";
    readonly file: string;
    readonly sizeBytes: number;
    readonly header: SegmentHeader;
  }
  | {
    readonly kind: "entry";
    readonly file: string;
    readonly position: number;
    /** The entry. Its bytes are valid only until the next finding. */
    readonly entry: Entry;
  }
  | {
    readonly kind: "damage";
    readonly file: string;
    readonly position: number;
    readonly reason: string;
  };

/**
 * Yields the segments, entries and damage of a log in order, starting with the
 * segment that contains `from`. After a damaged entry, it continues with the
 * next segment. Damage at the end of the last segment may be an incomplete
 * write, which opening the log would truncate.
 *
 * @throws ProglogError `not_found`, `disk_failed`, `invalid_argument` for an
 *   unknown file, or `corrupt` for an unsupported format version.
 */
export function* walkLog(
  disk: Disk,
  directory: string,
  from: LogIndex = logIndex(0),
): Generator<LogFinding, void> {
  const allSegments = findSegments(disk, directory);
  if (allSegments.length === 0) {
    throw new ProglogError("not_found", `Cannot find a log in ${directory}`);
  }
  const firstSegmentNumber = allSegments.findLastIndex(({ firstIndex }) =>
    firstIndex <= from
  );
  const segments = allSegments.slice(Math.max(0, firstSegmentNumber));
  let previousEnd: LogPoint | undefined = undefined;
  for (const segment of segments) {
    const isLast = segment === segments.at(-1);
    previousEnd = yield* walkSegment(disk, { ...segment, isLast }, previousEnd);
  }
}

function* walkSegment(
  disk: Disk,
  { path, header, sizeBytes, isHeaderDamaged, isLast }: FoundSegment & {
    readonly isLast: boolean;
  },
  previousEnd: LogPoint | undefined,
): Generator<LogFinding, LogPoint | undefined> {
  const file = path;
  if (isHeaderDamaged) {
    const copyNote = header === undefined
      ? ""
      : ", but the next segment has a copy";
    const reason = `its header is damaged${copyNote}`;
    yield { kind: "damage", file, position: 0, reason };
  }
  if (header === undefined) return undefined;
  yield { kind: "segment", file, sizeBytes, header };
  const { start } = header;
  if (previousEnd !== undefined && previousEnd.index !== start.index) {
    const reason =
      `it starts after index ${start.index}, but the previous segment ends at ${previousEnd.index}`;
    yield { kind: "damage", file, position: 0, reason };
  }
  return yield* walkEntries(disk, { path, header, sizeBytes, isLast });
}

function* walkEntries(
  disk: Disk,
  { path, header, sizeBytes, isLast }: {
    readonly path: string;
    readonly header: SegmentHeader;
    readonly sizeBytes: number;
    readonly isLast: boolean;
  },
): Generator<LogFinding, LogPoint | undefined> {
  const file = disk.open(path, "existing");
  try {
    // Find the padding first, because a running agent keeps overwriting it.
    const paddingStart = isLast
      ? findPaddingStart(file, { from: SEGMENT_HEADER_BYTES, end: sizeBytes })
      : sizeBytes;
    const scanner = new EntryScanner(file, {
      salt: header.salt,
      from: SEGMENT_HEADER_BYTES,
      end: sizeBytes,
      after: header.start,
    });
    while (true) {
      if (scanner.position >= paddingStart) return scanner.point;
      const step = scanner.next();
      if (step.kind === "end") return scanner.point;
      const { position } = step;
      if (step.kind === "damaged") {
        const reason = describeFault(step.reason);
        yield { kind: "damage", file: path, position, reason };
        return undefined;
      }
      const entry = toEntry(step.window, step.at, step.header);
      const fault = findRecordFault(entry);
      if (fault === undefined) {
        yield { kind: "entry", file: path, position, entry };
      } else yield { kind: "damage", file: path, position, reason: fault };
    }
  } finally {
    file.close();
  }
}

/**
 * Describes what is wrong with an entry's records, if anything. The checksum
 * has passed, so a fault here is a bug in the writer.
 */
function findRecordFault(
  entry: Entry,
): string | undefined {
  const { kind, codec, records, recordCount } = entry;
  if (codec === "kafka") return findBatchFault(entry);
  if (kind !== "data" || codec !== "none") return undefined;
  const check = checkRecords(records);
  if (!check.ok) return `its records are malformed: ${check.reason}`;
  return check.count === recordCount
    ? undefined
    : `it holds ${check.count} records, but its header says ${recordCount}`;
}

/** Describes why the compressed batch of an entry cannot be decoded, if it cannot. */
function findBatchFault(entry: Entry): string | undefined {
  try {
    decodeEntryRecords(entry);
    return undefined;
  } catch (error) {
    if (!isProglogError(error, "corrupt")) throw error;
    return `its compressed batch is malformed. ${error.message}`;
  }
}

/** The totals and the damage found by `verifyLogFiles`. */
export interface LogSummary {
  readonly segments: number;
  readonly entries: number;
  readonly records: number;
  readonly bytes: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly damage: readonly Extract<LogFinding, { kind: "damage" }>[];
}

/** Verifies an entire log and summarizes its content. */
export function verifyLogFiles(disk: Disk, directory: string): LogSummary {
  const summary = {
    segments: 0,
    entries: 0,
    records: 0,
    bytes: 0,
    firstIndex: 0,
    lastIndex: 0,
    damage: [] as Extract<LogFinding, { kind: "damage" }>[],
  };
  for (const finding of walkLog(disk, directory)) {
    if (finding.kind === "damage") summary.damage.push(finding);
    else if (finding.kind === "segment") {
      const { start } = finding.header;
      if (summary.segments === 0) {
        summary.firstIndex = start.index + 1;
        summary.lastIndex = start.index;
      }
      summary.segments += 1;
      summary.bytes += finding.sizeBytes;
    } else {
      const { index, recordCount } = finding.entry;
      summary.entries += 1;
      summary.records += recordCount;
      summary.lastIndex = index;
    }
  }
  return summary;
}
