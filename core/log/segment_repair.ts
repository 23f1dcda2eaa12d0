/**
 * Replaces damaged entries in a segment: validates the replacement, writes and
 * syncs a repaired copy of the file, and renames it over the original. A crash
 * leaves one file or the other, and both have the same entries outside the
 * damaged range.
 */
import { byteWindow } from "../bytes.ts";
import type { Disk, DiskFile } from "../env.ts";
import type { LogPoint } from "../ids.ts";
import { readTolerant } from "./tolerant_read.ts";
import type { DamagedRange } from "./damage.ts";
import {
  checkEntry,
  type EntryHeader,
  follows,
  stampLocation,
} from "./entry.ts";
import { listLogFiles, logFilePath } from "./file_names.ts";
import { describeFault } from "./log_errors.ts";
import type { SegmentInfo } from "./segment.ts";
import { encodeSegmentHeader } from "./segment_header.ts";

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
 * the source has the range's anchor entry; by Raft's Log Matching property, it
 * then has the same history.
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
    if (!check.ok) return reject(describeFault(check.reason));
    const { header } = check;
    if (!follows(point, header)) return reject(describeFault("order"));
    if (header.index > range.lastIndex) break;
    if (at === 0 && range.checksum !== undefined) {
      if (window.view.getUint32(4) !== range.checksum) {
        return reject("its checksum differs from that of the original entry");
      }
    }
    headers.push(header);
    point = header;
    at += header.lengthBytes;
  }
  return fits(range, point, at) ? { ok: true, headers } : reject(
    "it does not fit between the entries around the damage",
  );
}

function fits(range: DamagedRange, point: LogPoint, sizeBytes: number) {
  const rangeBytes = range.endPosition - range.position;
  if (point.term > range.termMax || sizeBytes === 0) return false;
  return point.index === range.lastIndex
    ? sizeBytes === rangeBytes
    : sizeBytes < rangeBytes;
}

function reject(reason: string): ReplacementCheck {
  return { ok: false, reason };
}

/** Validated entries that replace a damaged range. */
export interface Replacement {
  readonly range: DamagedRange;
  /**
   * The entries accepted by `checkReplacement`. Their location fields are
   * overwritten.
   */
  readonly bytes: Uint8Array;
  readonly headers: readonly EntryHeader[];
  /**
   * The highest index known to be durable. Repaired entries must not prove more
   * than that.
   */
  readonly durableIndex: number;
}

/**
 * Writes and syncs a repaired copy of a segment, and returns its path. `pause`
 * is awaited between chunks so that other work can run.
 */
export async function writeRepairedCopy(
  disk: Disk,
  segment: SegmentInfo,
  patch: Replacement,
  pause: () => Promise<void>,
): Promise<string> {
  const path = repairedCopyPath(segment);
  const from = disk.open(segment.path, "existing");
  try {
    const into = disk.open(path, "create_or_existing");
    try {
      into.truncate(0);
      await copy(from, into, segment.sizeBytes, pause);
      // The copied header may also be damaged, so write it from memory.
      into.writeAt(encodeSegmentHeader(segment.header), 0);
      into.writeAt(stampEntries(segment, patch), patch.range.position);
      await into.sync();
    } finally {
      into.close();
    }
  } finally {
    from.close();
  }
  return path;
}

/**
 * Durably renames the repaired copy over the segment and removes the segment's
 * index file.
 */
export async function swapIn(
  disk: Disk,
  directory: string,
  segment: SegmentInfo,
): Promise<void> {
  const index = logFilePath(
    directory,
    "index",
    segment.header.start.index + 1 as DamagedRange["firstIndex"],
  );
  if (disk.exists(index)) disk.remove(index);
  disk.rename(repairedCopyPath(segment), segment.path);
  await disk.syncDirectory(directory);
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

async function copy(
  from: DiskFile,
  into: DiskFile,
  sizeBytes: number,
  pause: () => Promise<void>,
): Promise<void> {
  const chunk = new Uint8Array(Math.min(CHUNK_BYTES, sizeBytes));
  for (let position = 0; position < sizeBytes; position += chunk.length) {
    const part = chunk.subarray(
      0,
      Math.min(chunk.length, sizeBytes - position),
    );
    readTolerant(from, part, position);
    into.writeAt(part, position);
    await pause();
  }
}

/**
 * Returns the replacement entries with their location fields set for this
 * segment.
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
