/**
 * Makes, finds and removes the files of segments.
 */
import type { Disk, DiskFile } from "../env.ts";
import { isProglogError } from "../errors.ts";
import { unsupportedVersionError } from "../format_version.ts";
import type { LogIndex, LogPoint } from "../ids.ts";
import { walkAround } from "./damage_scan.ts";
import { readAround } from "./careful_read.ts";
import { listLogFiles, logFilePath } from "./file_names.ts";
import { damagedRange } from "./log_errors.ts";
import { ActiveSegment, type SegmentInfo } from "./segment.ts";
import {
  ANY_HEADER_BYTES_MAX,
  decodeSegmentHeader,
  encodeSegmentHeader,
  fieldsOf,
  otherSegmentVersion,
  previousHeader,
  SEGMENT_HEADER_BYTES,
  SEGMENT_MAGIC,
  type SegmentHeader,
} from "./segment_header.ts";

export interface FoundSegment {
  readonly firstIndex: LogIndex;
  readonly path: string;
  readonly sizeBytes: number;
  /** Undefined if it is damaged, and the next segment has no copy of it. */
  readonly header: SegmentHeader | undefined;
  /** What is in the file is damaged; `header` is the copy, if there is one. */
  readonly isHeaderDamaged: boolean;
}

/**
 * All segments of a directory in order, with their headers read. Throws `corrupt`
 * where another version of proglog wrote one.
 */
export function findSegments(disk: Disk, directory: string): FoundSegment[] {
  const found = listLogFiles(disk, directory).segments.map((firstIndex) => {
    const path = logFilePath(directory, "segment", firstIndex);
    const file = disk.open(path, "existing");
    try {
      const sizeBytes = file.size();
      const header = readSegmentHeader(file);
      const named = header?.start.index === firstIndex - 1;
      return {
        firstIndex,
        path,
        sizeBytes,
        header: named ? header : undefined,
        isHeaderDamaged: !named,
      };
    } finally {
      file.close();
    }
  });
  return found.map((segment, i) => {
    const header = segment.header ??
      copiedHeader(segment, { before: found[i - 1], next: found[i + 1] });
    if (header === undefined) refuseOtherVersion(disk, segment.path);
    return { ...segment, header };
  });
}

/** Where its header is whole, but for another version. */
export function refuseOtherVersion(disk: Disk, path: string): void {
  const file = disk.open(path, "existing");
  try {
    const bytes = new Uint8Array(ANY_HEADER_BYTES_MAX);
    const { count } = readAround(file, bytes, 0);
    const found = otherSegmentVersion(bytes.subarray(0, count));
    if (found === undefined) return;
    throw unsupportedVersionError(path, { found, magic: SEGMENT_MAGIC });
  } finally {
    file.close();
  }
}

/** What the segment behind it keeps of a damaged header. */
function copiedHeader(
  { firstIndex, sizeBytes }: FoundSegment,
  { before, next }: Record<"before" | "next", FoundSegment | undefined>,
): SegmentHeader | undefined {
  if (!next?.header || sizeBytes < SEGMENT_HEADER_BYTES) return undefined;
  const fields = before?.header ? fieldsOf(before.header) : undefined;
  const header = previousHeader(next.header, fields);
  return header?.start.index === firstIndex - 1 ? header : undefined;
}

/**
 * Writes headers that were damaged again, from their copies, and syncs them. A
 * sector that takes no bytes keeps nobody from using the copy. Returns the files.
 */
export async function repairHeaders(
  disk: Disk,
  found: readonly FoundSegment[],
): Promise<string[]> {
  const repaired: string[] = [];
  for (const { path, header, isHeaderDamaged } of found) {
    if (!isHeaderDamaged || header === undefined) continue;
    repaired.push(path);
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
  return repaired;
}

export function readSegmentHeader(file: DiskFile): SegmentHeader | undefined {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES);
  const { count } = readAround(file, bytes, 0);
  return decodeSegmentHeader(bytes.subarray(0, count));
}

/**
 * Creates an empty segment, which is not durable yet. Leaves no file behind if
 * it throws `disk_full` or `disk_failed`, unless its removal fails too.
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
 * Opens a sealed segment for writing, and notes its entries below `before`. Throws
 * `corrupt` where damage hides them.
 */
export function reopenSegment(
  disk: Disk,
  segment: SegmentInfo,
  { before, endPoint }: {
    readonly before: LogIndex;
    /** Behind the last entry of the segment. */
    readonly endPoint: LogPoint;
  },
): ActiveSegment {
  const file = disk.open(segment.path, "existing");
  try {
    const active = new ActiveSegment(segment, file);
    const walked = { file, segment, end: segment.sizeBytes, endPoint };
    for (const step of walkAround(walked)) {
      if (active.point.index + 1 >= before) break;
      if (step.kind === "entry") active.note(step.header);
      else if (step.range.lastIndex >= before) throw damagedRange(step.range);
      else active.pass(step.range);
    }
    return active;
  } catch (error) {
    file.close();
    throw error;
  }
}

/**
 * Removes a segment and its index, and makes that durable: segments go one by
 * one, so that no crash leaves a gap between them.
 */
export async function removeSegment(
  disk: Disk,
  directory: string,
  firstIndex: LogIndex,
): Promise<void> {
  const indexPath = logFilePath(directory, "index", firstIndex);
  if (disk.exists(indexPath)) disk.remove(indexPath);
  disk.remove(logFilePath(directory, "segment", firstIndex));
  await disk.syncDirectory(directory);
}
