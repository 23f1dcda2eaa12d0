/** Creates, lists, reopens and removes segment files. */
import type { Disk, DiskFile } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import { unsupportedVersionError } from "../../bytes/format_version.ts";
import { withFile } from "../../disk/directories.ts";
import type { LogIndex, LogPoint } from "../../ids.ts";
import { scanSegment } from "./damage_scan.ts";
import { readTolerant } from "../tolerant_read.ts";
import { listLogFiles, logFilePath } from "../file_names.ts";
import { damagedRangeError } from "../log_errors.ts";
import { isLeftoverPadding } from "./padding.ts";
import { ActiveSegment, type SegmentInfo } from "./segment.ts";
import {
  ANY_HEADER_BYTES_MAX,
  decodePreviousHeader,
  decodeSegmentHeader,
  detectOtherSegmentVersion,
  encodeHeaderFields,
  encodeSegmentHeader,
  SEGMENT_HEADER_BYTES,
  SEGMENT_MAGIC,
  type SegmentHeader,
} from "./segment_header.ts";

/** A segment file found in a log directory. */
export interface FoundSegment {
  readonly firstIndex: LogIndex;
  readonly path: string;
  /** The size of the file, excluding any leftover padding. */
  readonly sizeBytes: number;
  /**
   * Whether the file still has padding although the next segment exists. A
   * power loss during a roll can cause this.
   */
  readonly hasLeftoverPadding: boolean;
  /**
   * The header, or undefined if it is damaged and the next segment's header has
   * no backup copy of it.
   */
  readonly header: SegmentHeader | undefined;
  /** Whether the header in the file is damaged. If so, `header` is the copy. */
  readonly isHeaderDamaged: boolean;
}

/**
 * Lists the segments of a directory in order and reads their headers. Throws
 * `corrupt` if one has an unsupported format version.
 */
export function findSegments(disk: Disk, directory: string): FoundSegment[] {
  const segments = listLogFiles(disk, directory).segments.map((firstIndex) => {
    const path = logFilePath(directory, "segment", firstIndex);
    return withFile(disk, path, (file) => {
      const sizeBytes = file.size();
      const header = readSegmentHeader(file);
      const matchesName = header?.start.index === firstIndex - 1;
      return {
        firstIndex,
        path,
        sizeBytes,
        hasLeftoverPadding: false,
        header: matchesName ? header : undefined,
        isHeaderDamaged: !matchesName,
      };
    });
  });
  const recovered = segments.map((segment, i) => {
    const header = segment.header ??
      recoverHeader(segment, {
        previous: segments[i - 1],
        next: segments[i + 1],
      });
    if (header === undefined) throwIfOtherVersion(disk, segment.path);
    return { ...segment, header };
  });
  // One power loss can both leave padding and tear the next segment's header.
  return recovered.map((segment, i) =>
    excludeLeftoverPadding(disk, segment, recovered[i + 1]?.header)
  );
}

/**
 * Reduces a segment's size to the one in the next segment's header, if only
 * padding lies beyond it.
 */
function excludeLeftoverPadding(
  disk: Disk,
  segment: FoundSegment,
  next: SegmentHeader | undefined,
): FoundSegment {
  if (next?.previousFirstIndex !== segment.firstIndex) return segment;
  const excess = { from: next.previousSizeBytes, end: segment.sizeBytes };
  if (excess.end <= excess.from) return segment;
  return withFile(
    disk,
    segment.path,
    (file) =>
      isLeftoverPadding(file, excess)
        ? { ...segment, sizeBytes: excess.from, hasLeftoverPadding: true }
        : segment,
  );
}

/** Durably truncates the leftover padding that `findSegments` found. */
export async function removeLeftoverPadding(
  disk: Disk,
  segments: readonly FoundSegment[],
): Promise<void> {
  for (const { path, sizeBytes, hasLeftoverPadding } of segments) {
    if (!hasLeftoverPadding) continue;
    const file = disk.open(path, "existing");
    try {
      file.truncate(sizeBytes);
      await file.sync();
    } finally {
      file.close();
    }
  }
}

/**
 * Throws `corrupt` if a segment has an intact header of another format version.
 */
export function throwIfOtherVersion(disk: Disk, path: string): void {
  const file = disk.open(path, "existing");
  try {
    const bytes = new Uint8Array(ANY_HEADER_BYTES_MAX);
    const { count } = readTolerant(file, bytes, 0);
    const version = detectOtherSegmentVersion(bytes.subarray(0, count));
    if (version === undefined) return;
    throw unsupportedVersionError(path, {
      version: version,
      magic: SEGMENT_MAGIC,
    });
  } finally {
    file.close();
  }
}

/** Reconstructs a damaged header from the copy in the next segment. */
function recoverHeader(
  { firstIndex, sizeBytes }: FoundSegment,
  { previous, next }: {
    readonly previous: FoundSegment | undefined;
    readonly next: FoundSegment | undefined;
  },
): SegmentHeader | undefined {
  if (!next?.header || sizeBytes < SEGMENT_HEADER_BYTES) return undefined;
  const fields = previous?.header
    ? encodeHeaderFields(previous.header)
    : undefined;
  const header = decodePreviousHeader(next.header, fields);
  return header?.start.index === firstIndex - 1 ? header : undefined;
}

/**
 * Rewrites and syncs damaged headers from their copies, and returns the
 * affected paths. Write errors are ignored, because the copy remains usable.
 */
export async function repairHeaders(
  disk: Disk,
  segments: readonly FoundSegment[],
): Promise<string[]> {
  const repairedPaths: string[] = [];
  for (const { path, header, isHeaderDamaged } of segments) {
    if (!isHeaderDamaged || header === undefined) continue;
    repairedPaths.push(path);
    const file = disk.open(path, "existing");
    try {
      file.writeAt(encodeSegmentHeader(header), 0);
      await file.sync();
    } catch (error) {
      if (!isProglogError(error)) throw error;
    } finally {
      file.close();
    }
  }
  return repairedPaths;
}

/** Reads a segment's header. Returns undefined if it is damaged. */
export function readSegmentHeader(file: DiskFile): SegmentHeader | undefined {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const { count } = readTolerant(file, bytes, 0);
  return decodeSegmentHeader(bytes.subarray(0, count));
}

/**
 * Creates an empty segment without syncing it. If it throws `disk_full` or
 * `disk_failed`, it leaves no file behind, unless removing the file also fails.
 */
export function createSegment(
  disk: Disk,
  path: string,
  header: SegmentHeader,
): ActiveSegment {
  const file = disk.open(path, "create");
  try {
    file.writeAt(encodeSegmentHeader(header), 0);
  } catch (error) {
    file.close();
    disk.remove(path);
    throw error;
  }
  const info = { path, header, sizeBytes: SEGMENT_HEADER_BYTES };
  return new ActiveSegment(info, file);
}

/**
 * Reopens an older segment for appending, keeping its entries below
 * `limitIndex`. Throws `corrupt` if damage hides where they end.
 */
export function reopenSegment(
  disk: Disk,
  segment: SegmentInfo,
  { limitIndex, lastEntry }: {
    readonly limitIndex: LogIndex;
    /** The index and term of the segment's last entry. */
    readonly lastEntry: LogPoint;
  },
): ActiveSegment {
  const file = disk.open(segment.path, "existing");
  try {
    const active = new ActiveSegment(segment, file);
    const source = { file, segment, endPosition: segment.sizeBytes, lastEntry };
    for (const step of scanSegment(source)) {
      if (active.point.index + 1 >= limitIndex) break;
      if (step.kind === "entry") {
        active.trackEntry(step.header, step.window.bytes, step.at);
      } else if (step.range.lastIndex >= limitIndex) {
        throw damagedRangeError(step.range);
      } else active.skipDamage(step.range);
    }
    return active;
  } catch (error) {
    file.close();
    throw error;
  }
}

/**
 * Durably removes a segment and its index file. Segments are removed one at a
 * time, so that a crash cannot leave a gap.
 */
export async function removeSegment(
  disk: Disk,
  directory: string,
  firstIndex: LogIndex,
): Promise<void> {
  const indexPath = logFilePath(directory, "index", firstIndex);
  if (disk.exists(indexPath)) disk.remove(indexPath);
  const path = logFilePath(directory, "segment", firstIndex);
  if (disk.removeAsync === undefined) disk.remove(path);
  else await disk.removeAsync(path);
  await disk.syncDirectory(directory);
}

/**
 * Removes the index files that a crash during `removeSegment` left without a
 * segment. Their summaries may hold data that must be erased.
 */
export function removeOrphanedIndexes(disk: Disk, directory: string): void {
  const { indexes, segments } = listLogFiles(disk, directory);
  for (const firstIndex of indexes.difference(new Set(segments))) {
    disk.remove(logFilePath(directory, "index", firstIndex));
  }
}
