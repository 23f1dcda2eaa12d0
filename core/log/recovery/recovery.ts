/**
 * Crash recovery, which runs whenever a log is opened. Every intact durable entry
 * before the first damage is kept. Damage in entries that are proven durable is a
 * `corrupt` error with the file and position. Other damage at the end of the log
 * is a torn tail, which is reported and truncated.
 *
 * The rules are (docs/contributing/formats.md gives the reasons):
 *
 * 0. A damaged segment header is restored from its copy in the next segment.
 * 1. A segment is sealed if it is proven to be entirely durable. Only its
 *    header, size and link to the next segment are checked; its entries are
 *    checked when they are read.
 * 2. All other segments, always including the last, are scanned entry by entry.
 * 3. Let `e` be the index expected at the first damage. If a segment header,
 *    the clean-shutdown marker, the caller or any intact later entry proves
 *    that `e` was durable, the log is corrupt. Otherwise the log is
 *    truncated there, although `e` may have been durable (see torn_tail.ts).
 * 4. Entries not proven durable are rewritten and synced, because after a
 *    failed fsync the page cache may hold bytes that never reached the device.
 * 5. Padding (see padding.ts) after the last entry is damage under rule 3, but
 *    its truncation is not reported. In earlier segments it is removed first.
 * 6. If the caller can repair entries from other replicas, damaged durable entries
 *    are skipped instead, provided that an intact entry or segment follows them.
 * 7. If a torn tail would start at the size that the next segment's header records,
 *    only the excess is truncated, because the next segment continues the log.
 */
import { withFile } from "../../disk/directories.ts";
import type { Disk, DiskFile, Random } from "../../env.ts";
import { LOG_START, type LogIndex } from "../../ids.ts";
import { readShutdownMarker, removeShutdownMarker } from "./shutdown_marker.ts";
import type { DamagedRange } from "../damage.ts";
import { logFilePath } from "../file_names.ts";
import { corruptFileError } from "../log_errors.ts";
import {
  type DamageLocation,
  RecoveryScan,
  type UnprovenEntry,
} from "./recovery_scan.ts";
import { removeUnfinishedRepairs } from "./segment_repair.ts";
import { finishReset } from "./reset.ts";
import type { ActiveSegment, SegmentInfo } from "../segment/segment.ts";
import {
  createSegment,
  findSegments,
  type FoundSegment,
  removeLeftoverPadding,
  removeOrphanedIndexes,
  repairHeaders,
} from "../segment/segment_files.ts";
import { SEGMENT_HEADER_BYTES } from "../segment/segment_header.ts";
import { provenDurableIndex } from "../entry.ts";
import { findIntactEntries } from "../segment/intact_entries.ts";
import { type TornTailContext, truncateTornTail } from "./torn_tail.ts";

/**
 * A summary of what recovery found and changed. Its field names are part of the
 * released API.
 */
export interface RecoveryReport {
  /**
   * The size of the torn tail that was truncated, excluding padding, or 0 if
   * there was none.
   */
  readonly cutBytes: number;
  /** Where and why the log was truncated, if it was. */
  readonly cut: {
    readonly file: string;
    readonly position: number;
    readonly reason: string;
  } | undefined;
  /** The number of entries that were read and verified. */
  readonly entriesScanned: number;
  /**
   * The number of bytes that were rewritten because they were not proven
   * durable.
   */
  readonly rewrittenBytes: number;
  /**
   * The paths of the segments whose damaged header was restored from the next
   * segment.
   */
  readonly mendedHeaders: readonly string[];
}

/** The segments of a log after recovery. */
export interface RecoveredSegments {
  readonly sealed: SegmentInfo[];
  readonly active: ActiveSegment;
  readonly report: RecoveryReport;
  /** The damaged ranges that recovery has skipped (rule 6). */
  readonly skipped: readonly DamagedRange[];
}

type RecoveredTail = Omit<RecoveredSegments, "report"> & {
  readonly report: Omit<RecoveryReport, "mendedHeaders">;
};

/** The inputs of recovery. */
export interface RecoveryContext extends TornTailContext {
  readonly random: Random;
  /** An index that the caller knows to be durable. */
  readonly durableIndexMin: LogIndex;
  /** See `LogOptions.canRepair`. */
  readonly canRepair?: (() => boolean) | undefined;
}

/**
 * Recovers the log in a directory, or creates its first segment. The caller
 * must hold the directory's lock.
 */
export async function recoverSegments(
  context: RecoveryContext,
): Promise<RecoveredSegments> {
  const { disk, directory } = context;
  // Reject an unsupported format version before changing anything.
  findSegments(disk, directory);
  await finishReset(disk, directory);
  removeUnfinishedRepairs(disk, directory);
  removeOrphanedIndexes(disk, directory);
  const segments = findSegments(disk, directory);
  const mendedHeaders = await repairHeaders(disk, segments);
  await removeLeftoverPadding(disk, segments);
  const provenIndex = Math.max(
    context.durableIndexMin,
    findDurableIndex(disk, directory, segments),
  );
  const recovered = await recoverTail(context, {
    segments,
    provenIndex,
    skipsDamage: false,
  });
  return { ...recovered, report: { ...recovered.report, mendedHeaders } };
}

/** Scans and recovers the segments that are not sealed. Rules 6 and 7 repeat the scan. */
async function recoverTail(
  context: RecoveryContext,
  { segments, provenIndex, skipsDamage }: {
    readonly segments: readonly FoundSegment[];
    readonly provenIndex: number;
    readonly skipsDamage: boolean;
  },
): Promise<RecoveredTail> {
  const { disk, canRepair } = context;
  const sealedCount = countSealed(context, segments, provenIndex);
  checkSealed(segments, sealedCount);
  const scan = new RecoveryScan(disk, segments, {
    firstSegmentNumber: sealedCount,
    provenIndex,
    skipsDamage,
  });
  try {
    scan.run();
    const { damage } = scan;
    if (damage === undefined) {
      throwIfTooShort(context, scan, provenIndex);
    } else {
      const laterIndex = findProofAfter(disk, segments, damage);
      provenIndex = Math.max(provenIndex, laterIndex);
    }
    const error = damage && checkDamage(segments, damage, provenIndex);
    if (error !== undefined) {
      if (skipsDamage || !canRepair?.()) throw error;
      skipsDamage = true;
    } else if (damage !== undefined && isAtRecordedEnd(segments, damage)) {
      scan.active!.file.truncate(damage.position);
      await scan.active!.file.sync();
      segments = findSegments(disk, context.directory);
    } else {
      return await finishRecovery(context, { segments, scan, sealedCount });
    }
  } catch (error) {
    scan.active?.file.close();
    throw error;
  }
  scan.active?.file.close();
  return await recoverTail(context, { segments, provenIndex, skipsDamage });
}

/** Reports whether the damage starts where the next segment continues the log (rule 7). */
function isAtRecordedEnd(
  segments: readonly FoundSegment[],
  { segmentNumber, position, expectedIndex }: DamageLocation,
): boolean {
  const next = segments[segmentNumber + 1];
  // An empty segment may be left from a failed roll, after which the previous one grew.
  return next?.firstIndex === expectedIndex &&
    next.sizeBytes > SEGMENT_HEADER_BYTES &&
    next.header?.previousSizeBytes === position && position > 0;
}

/**
 * Returns the highest index that the segment headers and the clean-shutdown
 * marker prove durable. Syncing the files now would prove nothing: after a
 * failed sync, another one succeeds without writing the lost pages.
 */
export function findDurableIndex(
  disk: Disk,
  directory: string,
  segments: readonly FoundSegment[],
): number {
  return Math.max(
    readShutdownMarker(disk, directory),
    ...segments.map(({ header }) => header?.durableIndex ?? 0),
  );
}

/** Returns the number of leading segments that are sealed (rule 1). */
function countSealed(
  { disk, directory }: RecoveryContext,
  segments: readonly FoundSegment[],
  provenIndex: number,
): number {
  let count = 0;
  while (true) {
    const next = segments[count + 1];
    if (next === undefined || next.header === undefined) return count;
    if (next.firstIndex - 1 > provenIndex) return count;
    // A power loss can keep a roll, but undo the truncation of a failed append before it.
    const mayHaveTornTail = provenIndex < next.firstIndex &&
      next.header.previousFirstIndex === segments[count]!.firstIndex &&
      next.header.previousSizeBytes < segments[count]!.sizeBytes &&
      readShutdownMarker(disk, directory) === 0;
    if (mayHaveTornTail) return count;
    count += 1;
  }
}

/**
 * Checks each sealed segment against the first index and size stored in the
 * next segment's header.
 */
function checkSealed(
  segments: readonly FoundSegment[],
  sealedCount: number,
): void {
  for (let i = 0; i < sealedCount; i++) {
    const segment = segments[i];
    const nextHeader = segments[i + 1]?.header;
    if (segment === undefined || nextHeader === undefined) return;
    if (segment.header === undefined) {
      throw corruptFileError(segment.path, 0, "its header is damaged");
    }
    if (nextHeader.previousFirstIndex !== segment.firstIndex) {
      throw corruptFileError(
        segment.path,
        segment.sizeBytes,
        `the following segment, which starts at index ${nextHeader.previousFirstIndex}, is missing`,
      );
    }
    if (nextHeader.previousSizeBytes !== segment.sizeBytes) {
      throw corruptFileError(
        segment.path,
        Math.min(segment.sizeBytes, nextHeader.previousSizeBytes),
        `the segment has ${segment.sizeBytes} bytes, expected ${nextHeader.previousSizeBytes}`,
      );
    }
  }
}

/** Returns the highest index that the intact entries after the damage prove durable. */
function findProofAfter(
  disk: Disk,
  segments: readonly FoundSegment[],
  damage: DamageLocation,
): number {
  const provenIndexes = segments.slice(damage.segmentNumber).map(
    (segment, i) =>
      withFile(disk, segment.path, (file) =>
        searchDurableIndex(file, {
          salt: segment.header?.salt,
          from: i === 0 ? damage.position + 1 : SEGMENT_HEADER_BYTES,
          end: segment.sizeBytes,
        })),
  );
  return Math.max(0, ...provenIndexes);
}

/** Returns a `corrupt` error if the damaged entry is proven to have been durable (rule 3). */
function checkDamage(
  segments: readonly FoundSegment[],
  { segmentNumber, position, reason, expectedIndex }: DamageLocation,
  provenIndex: number,
): Error | undefined {
  const { path, firstIndex } = segments[segmentNumber]!;
  const isStartUnknown = segmentNumber === 0 && position === 0 &&
    firstIndex !== 1;
  if (!isStartUnknown && provenIndex < expectedIndex) return undefined;
  return corruptFileError(
    path,
    position,
    `${reason}, but index ${expectedIndex} had been durable`,
  );
}

/**
 * Throws `corrupt` if an undamaged log ends before the index that is proven
 * durable.
 */
function throwIfTooShort(
  { directory }: RecoveryContext,
  scan: RecoveryScan,
  provenIndex: number,
): void {
  const lastIndex = scan.active?.point.index ?? 0;
  if (lastIndex >= provenIndex) return;
  throw corruptFileError(
    scan.active?.info.path ?? directory,
    scan.active?.endPosition ?? 0,
    `the log ends at index ${lastIndex}, but index ${provenIndex} had been durable`,
  );
}

/** Truncates any torn tail and makes the remaining entries durable. */
async function finishRecovery(
  context: RecoveryContext,
  { segments, scan, sealedCount }: {
    readonly segments: readonly FoundSegment[];
    readonly scan: RecoveryScan;
    readonly sealedCount: number;
  },
): Promise<RecoveredTail> {
  const tail = await truncateTornTail(context, segments, scan);
  const active = scan.active ?? createFirstSegment(context);
  const rewrittenBytes = await makeDurable(context, {
    segments,
    active,
    firstScannedSegment: sealedCount,
    firstUnproven: scan.firstUnproven(),
  }).catch((error) => {
    if (scan.active === undefined) active.file.close();
    throw error;
  });
  const sealed = segments.flatMap(({ path, header, sizeBytes }) =>
    header !== undefined && header.start.index < active.info.header.start.index
      ? [{ path, header, sizeBytes }]
      : []
  );
  const { entriesScanned } = scan;
  const cut = tail &&
    { file: tail.file, position: tail.position, reason: tail.reason };
  const cutBytes = tail?.sizeBytes ?? 0;
  return {
    sealed,
    active,
    skipped: scan.skipped,
    report: { cut, cutBytes, entriesScanned, rewrittenBytes },
  };
}

/**
 * Applies rule 4 and removes the clean-shutdown marker. Returns the number of
 * bytes rewritten.
 */
async function makeDurable(
  { disk, directory }: RecoveryContext,
  scanned: Parameters<typeof rewriteUnproven>[1],
): Promise<number> {
  const rewrittenBytes = await rewriteUnproven(disk, scanned);
  removeShutdownMarker(disk, directory);
  await disk.syncDirectory(directory);
  return rewrittenBytes;
}

/** Creates the first segment of a new log. */
function createFirstSegment(
  { disk, directory, random }: RecoveryContext,
): ActiveSegment {
  const path = logFilePath(directory, "segment", 1 as LogIndex);
  return createSegment(disk, path, {
    salt: random.nextU32(),
    start: LOG_START,
    durableIndex: LOG_START.index,
    previousSizeBytes: 0,
    previousFirstIndex: 0 as LogIndex,
    previousTimeMaxMs: 0,
  });
}

/**
 * Returns the highest index that the intact entries in `from..end` prove
 * durable, or 0 if there are none. Each entry records how many of its
 * predecessors were unsynced when it was written, so an intact entry after the
 * damage distinguishes a torn tail from corruption of synced data. If the salt
 * is unknown because the segment header is damaged, any intact entry counts.
 */
function searchDurableIndex(
  file: DiskFile,
  range: {
    readonly salt: number | undefined;
    readonly from: number;
    readonly end: number;
  },
): number {
  let provenIndex = 0;
  for (const { window } of findIntactEntries(file, range)) {
    provenIndex = Math.max(provenIndex, provenDurableIndex(window, 0));
  }
  return provenIndex;
}

const CHUNK_BYTES = 1024 * 1024;

/**
 * Syncs all scanned segments, first rewriting them in place from the first
 * entry not proven durable. Rewriting marks the pages dirty, so that the sync
 * writes them to the device. Returns the number of bytes rewritten.
 */
async function rewriteUnproven(
  disk: Disk,
  { segments, active, firstScannedSegment, firstUnproven }: {
    readonly segments: readonly FoundSegment[];
    readonly active: ActiveSegment;
    readonly firstScannedSegment: number;
    readonly firstUnproven: UnprovenEntry | undefined;
  },
): Promise<number> {
  let rewrittenBytes = 0;
  for (let i = firstScannedSegment; i < segments.length; i++) {
    const segment = segments[i];
    if (segment === undefined || segment.path === active.info.path) break;
    const file = disk.open(segment.path, "existing");
    try {
      const from = findRewriteStart(firstUnproven, i, segment.sizeBytes);
      rewrittenBytes += rewriteInPlace(file, from, segment.sizeBytes);
      await file.sync();
    } finally {
      file.close();
    }
  }
  const activeSegmentNumber = segments.findIndex(({ path }) =>
    path === active.info.path
  );
  const from = findRewriteStart(
    firstUnproven,
    activeSegmentNumber,
    active.endPosition,
  );
  rewrittenBytes += rewriteInPlace(active.file, from, active.endPosition);
  await active.file.sync();
  return rewrittenBytes;
}

/**
 * Returns the position from which to rewrite a segment. The header is rewritten
 * together with the first entry.
 */
function findRewriteStart(
  firstUnproven: UnprovenEntry | undefined,
  segmentNumber: number,
  end: number,
): number {
  if (end === SEGMENT_HEADER_BYTES) return 0;
  if (
    firstUnproven === undefined || segmentNumber < firstUnproven.segmentNumber
  ) return end;
  const includesHeader = segmentNumber > firstUnproven.segmentNumber ||
    firstUnproven.position === SEGMENT_HEADER_BYTES;
  return includesHeader ? 0 : firstUnproven.position;
}

function rewriteInPlace(file: DiskFile, from: number, end: number): number {
  const chunk = new Uint8Array(Math.min(CHUNK_BYTES, end - from));
  for (let position = from; position < end; position += chunk.length) {
    const part = chunk.subarray(0, Math.min(chunk.length, end - position));
    file.readAt(part, position);
    file.writeAt(part, position);
  }
  return end - from;
}
