/**
 * Offline repair for `proglog repair log`. It replaces the damaged entries of a
 * closed log with entries from a copy: a directory of segments of the same log,
 * from this node or another.
 */
import type { Disk } from "../../env.ts";
import { byteWindow, concatBytes } from "../../bytes/bytes.ts";
import { ProglogError } from "../../errors.ts";
import { LOG_START, type LogIndex, type LogPoint } from "../../ids.ts";
import { scanSegment } from "../segment/damage_scan.ts";
import type { DamageAnchor, DamagedRange } from "../damage.ts";
import { LOCK_FILE_NAME } from "../file_names.ts";
import { NonBlockingDisk } from "../non_blocking_disk.ts";
import {
  checkReplacement,
  installRepairedCopy,
  removeUnfinishedRepairs,
  writeRepairedCopy,
} from "./segment_repair.ts";
import { findDurableIndex } from "./recovery.ts";
import type { SegmentInfo } from "../segment/segment.ts";
import {
  findSegments,
  type FoundSegment,
  repairHeaders,
} from "../segment/segment_files.ts";

/** The outcome for one damaged range. */
export interface RepairFinding {
  readonly range: DamagedRange;
  /**
   * "repaired" on success, "repairable" if a dry run would have succeeded, and
   * "lost" if the copy cannot supply the entries.
   */
  readonly outcome: "repaired" | "repairable" | "lost";
  /** Why the range is lost, or "" if it is not. */
  readonly reason: string;
}

/** Options for `repairLogFiles`. */
export interface RepairOptions {
  readonly directory: string;
  /** The directory of the copy. If undefined, damage is only reported. */
  readonly from: string | undefined;
  readonly mode: "dry_run" | "repair";
}

/**
 * Repairs each damaged range that the copy covers and yields its outcome.
 * Except in a dry run, it holds the log's lock. Damage at the very end of the
 * log is skipped, because it may be an incomplete write that recovery will
 * truncate.
 *
 * @throws ProglogError `not_found`, `locked`, `disk_full`, `disk_failed`,
 *   `invalid_argument` for an unknown file, or `corrupt` for a damaged segment
 *   header.
 */
export async function* repairLogFiles(
  disk: Disk,
  { directory, from, mode }: RepairOptions,
): AsyncGenerator<RepairFinding, void> {
  const segments = findSegments(disk, directory);
  if (segments.length === 0) {
    throw new ProglogError("not_found", `Cannot find a log in ${directory}`);
  }
  const copySegments = from === undefined ? [] : findSegments(disk, from);
  const lock = mode === "repair"
    ? disk.lock(`${directory}/${LOCK_FILE_NAME}`)
    : undefined;
  try {
    if (mode === "repair") {
      removeUnfinishedRepairs(disk, directory);
      await repairHeaders(disk, segments);
    }
    const durableIndex = findDurableIndex(disk, directory, segments);
    for (const [n, found] of segments.entries()) {
      const segment = toSegmentInfo(found);
      const lastEntry = segments[n + 1]?.header?.start;
      for (const range of findDamage(disk, segment, lastEntry)) {
        const context = {
          directory,
          segment,
          copySegments,
          mode,
          durableIndex,
        };
        yield await repairRange(disk, context, range);
      }
    }
  } finally {
    lock?.release();
  }
}

function toSegmentInfo(found: FoundSegment): SegmentInfo {
  const { path, header, sizeBytes } = found;
  if (header !== undefined) return { path, header, sizeBytes };
  throw new ProglogError(
    "corrupt",
    `Cannot repair ${path}: its header is damaged; replace the file with an intact copy`,
    { details: { file: path, position: 0 } },
  );
}

/**
 * Returns the damaged ranges of a segment. `lastEntry` is undefined for the
 * last segment, whose trailing damage is omitted.
 */
function findDamage(
  disk: Disk,
  segment: SegmentInfo,
  lastEntry: LogPoint | undefined,
): DamagedRange[] {
  const file = disk.open(segment.path, "existing");
  const endPosition = segment.sizeBytes;
  try {
    const source = {
      file,
      segment,
      endPosition,
      lastEntry: lastEntry ?? LOG_START,
    };
    return [...scanSegment(source)].flatMap((step) => {
      if (step.kind !== "damaged") return [];
      const isTail = step.range.endPosition === endPosition;
      return isTail && lastEntry === undefined ? [] : [step.range];
    });
  } finally {
    file.close();
  }
}

async function repairRange(
  disk: Disk,
  { directory, segment, copySegments, mode, durableIndex }: {
    readonly directory: string;
    readonly segment: SegmentInfo;
    readonly copySegments: readonly FoundSegment[];
    readonly mode: RepairOptions["mode"];
    readonly durableIndex: number;
  },
  range: DamagedRange,
): Promise<RepairFinding> {
  const lostFinding = (reason: string): RepairFinding => ({
    range,
    outcome: "lost",
    reason,
  });
  const bytes = findReplacement(disk, copySegments, range);
  if (typeof bytes === "string") return lostFinding(bytes);
  const check = checkReplacement(range, bytes);
  if (!check.ok) return lostFinding(`the copy does not match: ${check.reason}`);
  if (check.headers.at(-1)?.index !== range.lastIndex) {
    return lostFinding("the copy has only part of the range");
  }
  if (mode === "dry_run") return { range, outcome: "repairable", reason: "" };
  const { headers } = check;
  const replacement = { range, bytes, headers, durableIndex };
  await writeRepairedCopy(
    new NonBlockingDisk(disk),
    segment,
    replacement,
    () => Promise.resolve(),
  );
  await installRepairedCopy(disk, directory, segment);
  return { range, outcome: "repaired", reason: "" };
}

/**
 * Returns the copy's encoded entries for a range, or the reason why it cannot
 * supply them. The copy must also contain the range's anchor, a known entry at
 * or after its end, which proves that both logs have the same history. A single
 * entry can be verified by its checksum instead.
 */
function findReplacement(
  disk: Disk,
  copySegments: readonly FoundSegment[],
  range: DamagedRange,
): Uint8Array | string {
  const parts: Uint8Array[] = [];
  let nextIndex: number = range.firstIndex;
  let hasAnchor = range.checksum !== undefined &&
    range.firstIndex === range.lastIndex;
  for (const [n, copy] of copySegments.entries()) {
    const { header } = copy;
    if (header === undefined) continue;
    const next = copySegments[n + 1];
    if (next !== undefined && next.firstIndex <= range.firstIndex) continue;
    const { anchor } = range;
    const { start } = header;
    if (start.index === anchor.index && start.term === anchor.term) {
      hasAnchor = true;
    }
    if (copy.firstIndex > anchor.index) break;
    for (
      const { index, term, entryBytes } of readIntactEntries(disk, {
        ...copy,
        header,
      })
    ) {
      if (index === anchor.index) {
        if (!matchesAnchor(anchor, { term, entryBytes })) {
          return HISTORY_MISMATCH_REASON;
        }
        hasAnchor = true;
      }
      if (index === nextIndex && index <= range.lastIndex) {
        parts.push(entryBytes);
        nextIndex += 1;
      }
      if (index >= anchor.index) break;
    }
  }
  if (nextIndex <= range.lastIndex) {
    return "the entries are missing or damaged in the copy";
  }
  return hasAnchor ? concatBytes(parts) : HISTORY_MISMATCH_REASON;
}

const HISTORY_MISMATCH_REASON =
  "the copy has a different history, or ends before the next intact entry";

/** Reports whether an entry has the term and checksum that `anchor` expects. */
function matchesAnchor(
  anchor: DamageAnchor,
  { term, entryBytes }: {
    readonly term: number;
    readonly entryBytes: Uint8Array;
  },
): boolean {
  const checksum = byteWindow(entryBytes).view.getUint32(4);
  return term === anchor.term &&
    (anchor.checksum === undefined || anchor.checksum === checksum);
}

/** Yields the intact entries of one segment of the copy. */
function* readIntactEntries(
  disk: Disk,
  segment: SegmentInfo,
): Generator<{ index: LogIndex; term: number; entryBytes: Uint8Array }> {
  const file = disk.open(segment.path, "existing");
  try {
    // The last entry's index and term are unknown, so pass a placeholder. They
    // are used only to describe trailing damage, which is ignored here.
    const lastEntry = segment.header.start;
    const endPosition = segment.sizeBytes;
    for (const step of scanSegment({ file, segment, endPosition, lastEntry })) {
      if (step.kind === "damaged") continue;
      const { header: { index, term, lengthBytes }, at, window } = step;
      const entryBytes = window.bytes.slice(at, at + lengthBytes);
      yield { index, term, entryBytes };
    }
  } finally {
    file.close();
  }
}
