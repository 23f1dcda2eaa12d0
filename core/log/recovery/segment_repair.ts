/**
 * Replaces damaged entries in a segment: validates the replacement, writes and
 * syncs a repaired copy of the file, and renames it over the original. A crash
 * leaves one file or the other, and both have the same entries outside the
 * damaged range.
 */
import { byteWindow } from "../../bytes/bytes.ts";
import { whenWarm } from "../../cold_read.ts";
import type { Disk, DiskFile } from "../../env.ts";
import type { LogPoint } from "../../ids.ts";
import { readTolerant } from "../tolerant_read.ts";
import type { DamagedRange } from "../damage.ts";
import {
  canFollow,
  checkEntry,
  type EntryHeader,
  stampLocation,
} from "../entry.ts";
import { listLogFiles, logFilePath } from "../file_names.ts";
import { describeFault } from "../log_errors.ts";
import type { NonBlockingDisk } from "../non_blocking_disk.ts";
import { ActiveSegment, type SegmentInfo } from "../segment/segment.ts";
import { createSegment } from "../segment/segment_files.ts";
import { encodeSegmentHeader } from "../segment/segment_header.ts";

const CHUNK_BYTES = 1024 * 1024;

/** The result of `checkReplacement`. */
export type ReplacementCheck =
  | {
    readonly ok: true;
    /**
     * The headers of the accepted entries, which cover the range or a prefix of
     * it.
     */
    readonly headers: readonly EntryHeader[];
  }
  | { readonly ok: false; readonly reason: string };

/**
 * Checks that encoded entries match the start of `range`. It compares
 * everything still known about the damaged entries: their indexes, term bounds,
 * total size and, if readable, first checksum. The caller must establish that
 * the source has `range.anchor`, an entry with a known index and term at or
 * after the end of the range. By Raft's Log Matching property, the source then
 * has the same preceding entries.
 */
export function checkReplacement(
  range: DamagedRange,
  bytes: Uint8Array,
): ReplacementCheck {
  const window = byteWindow(bytes);
  const headers: EntryHeader[] = [];
  let at = 0;
  let point: LogPoint = {
    index: range.firstIndex - 1 as LogPoint["index"],
    term: range.termMin,
  };
  while (at < bytes.length) {
    const check = checkEntry(window, at, bytes.length);
    if (!check.ok) return failedCheck(describeFault(check.reason));
    const { header } = check;
    if (!canFollow(point, header)) return failedCheck(describeFault("order"));
    if (header.index > range.lastIndex) break;
    if (at === 0 && range.checksum !== undefined) {
      if (window.view.getUint32(4) !== range.checksum) {
        return failedCheck(
          "its checksum differs from that of the original entry",
        );
      }
    }
    headers.push(header);
    point = header;
    at += header.lengthBytes;
  }
  return fitsRange(range, point, at) ? { ok: true, headers } : failedCheck(
    "it does not fit between the entries around the damage",
  );
}

/**
 * Reports whether entries that end at `point` and total `sizeBytes` fill the
 * range or a prefix of it.
 */
function fitsRange(range: DamagedRange, point: LogPoint, sizeBytes: number) {
  const rangeBytes = range.endPosition - range.position;
  if (point.term > range.termMax || sizeBytes === 0) return false;
  return point.index === range.lastIndex
    ? sizeBytes === rangeBytes
    : sizeBytes < rangeBytes;
}

function failedCheck(reason: string): ReplacementCheck {
  return { ok: false, reason };
}

/** Validated entries that replace a damaged range. */
export interface Replacement {
  readonly range: DamagedRange;
  /**
   * The encoded entries that `checkReplacement` accepted. The header fields
   * that tie an entry to its file and position are overwritten in place.
   */
  readonly bytes: Uint8Array;
  readonly headers: readonly EntryHeader[];
  /**
   * The highest index known to be durable. Each entry's header records how many
   * preceding entries were unsynced, and recovery trusts that count, so it is
   * computed from this index.
   */
  readonly durableIndex: number;
}

/**
 * Writes and syncs a repaired copy of a segment, and returns its path. `pause`
 * is awaited between chunks so that other work can run.
 */
export async function writeRepairedCopy(
  disk: NonBlockingDisk,
  segment: SegmentInfo,
  replacement: Replacement,
  pause: () => Promise<void>,
): Promise<string> {
  const path = repairedCopyPath(segment);
  const source = disk.open(segment.path, "existing");
  try {
    const target = disk.open(path, "create_or_existing");
    try {
      target.truncate(0);
      await copyFile({ disk, source, target }, segment.sizeBytes, pause);
      // The copied header may also be damaged, so write it from memory.
      target.writeAt(encodeSegmentHeader(segment.header), 0);
      target.writeAt(
        stampEntries(segment, replacement),
        replacement.range.position,
      );
      await target.sync();
    } finally {
      target.close();
    }
  } finally {
    source.close();
  }
  return path;
}

/**
 * Durably renames the repaired copy over the segment and removes the segment's
 * index file.
 */
export async function installRepairedCopy(
  disk: Disk,
  directory: string,
  segment: SegmentInfo,
): Promise<void> {
  const indexPath = logFilePath(
    directory,
    "index",
    segment.header.start.index + 1 as DamagedRange["firstIndex"],
  );
  if (disk.exists(indexPath)) disk.remove(indexPath);
  disk.rename(repairedCopyPath(segment), segment.path);
  await disk.syncDirectory(directory);
}

/**
 * Atomically and durably replaces a segment with a new file that holds only its
 * header, and opens that file. Unlike a truncation, it discards a bad first sector.
 */
export async function replaceWithEmptySegment(
  disk: Disk,
  directory: string,
  segment: SegmentInfo,
): Promise<ActiveSegment> {
  const { path, header } = segment;
  const { file, info } = createSegment(disk, repairedCopyPath(segment), header);
  try {
    await file.sync();
  } finally {
    file.close();
  }
  await installRepairedCopy(disk, directory, segment);
  return new ActiveSegment({ ...info, path }, disk.open(path, "existing"));
}

/**
 * Removes repaired copies that a crash or an error left behind before they were
 * swapped in.
 */
export function removeUnfinishedRepairs(disk: Disk, directory: string): void {
  for (const firstIndex of listLogFiles(disk, directory).repairs) {
    disk.remove(logFilePath(directory, "repair", firstIndex));
  }
}

function repairedCopyPath({ path }: SegmentInfo): string {
  return path.replace(/\.segment$/, ".repair");
}

async function copyFile(
  { disk, source, target }: {
    readonly disk: NonBlockingDisk;
    readonly source: DiskFile;
    readonly target: DiskFile;
  },
  sizeBytes: number,
  pause: () => Promise<void>,
): Promise<void> {
  const chunk = new Uint8Array(Math.min(CHUNK_BYTES, sizeBytes));
  for (let position = 0; position < sizeBytes; position += chunk.length) {
    const part = chunk.subarray(
      0,
      Math.min(chunk.length, sizeBytes - position),
    );
    await whenWarm(() =>
      disk.withoutBlocking(() => readTolerant(source, part, position))
    );
    target.writeAt(part, position);
    await pause();
  }
}

/**
 * Returns the replacement entries with their headers updated for their
 * positions in this segment.
 */
function stampEntries(
  { header: { salt } }: SegmentInfo,
  { range, bytes, headers, durableIndex }: Replacement,
): Uint8Array {
  const window = byteWindow(bytes);
  let at = 0;
  for (const { index, lengthBytes } of headers) {
    const position = range.position + at;
    const unsyncedEntries = Math.max(0, index - 1 - durableIndex);
    stampLocation(window, at, { salt, position, unsyncedEntries });
    at += lengthBytes;
  }
  return bytes.subarray(0, at);
}
