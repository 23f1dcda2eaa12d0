/**
 * Atomically replaces a log with an empty one that starts after a given index
 * and term. The new first segment is written under a temporary name and synced,
 * which commits the reset. If a crash follows, the next open completes it.
 */
import { withFile } from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import { isProglogError } from "../../errors.ts";
import type { LogIndex, LogPoint } from "../../ids.ts";
import { listLogFiles, logFilePath } from "../file_names.ts";
import {
  createSegment,
  readSegmentHeader,
  removeSegment,
  throwIfOtherVersion,
} from "../segment/segment_files.ts";

/**
 * Commits a reset by durably writing the new first segment, which starts after
 * `start`.
 */
export async function commitReset(
  disk: Disk,
  directory: string,
  { start, salt }: { readonly start: LogPoint; readonly salt: number },
): Promise<void> {
  const firstIndex = start.index + 1 as LogIndex;
  const path = logFilePath(directory, "reset", firstIndex);
  if (disk.exists(path)) disk.remove(path);
  const segment = createSegment(disk, path, {
    salt,
    start,
    durableIndex: start.index,
    previousSizeBytes: 0,
    previousFirstIndex: 0 as LogIndex,
    previousTimeMaxMs: 0,
  });
  try {
    await segment.file.sync();
  } finally {
    segment.file.close();
  }
  await disk.syncDirectory(directory);
}

/** Completes a committed reset, or cleans up an uncommitted one. */
export async function finishReset(
  disk: Disk,
  directory: string,
): Promise<void> {
  const { resets, segments } = listLogFiles(disk, directory);
  for (const firstIndex of resets) {
    const path = logFilePath(directory, "reset", firstIndex);
    if (isCommitted(disk, path)) {
      for (const oldFirstIndex of segments.toReversed()) {
        await removeSegment(disk, directory, oldFirstIndex);
      }
      disk.rename(path, logFilePath(directory, "segment", firstIndex));
    } else disk.remove(path);
    await disk.syncDirectory(directory);
  }
}

function isCommitted(disk: Disk, path: string): boolean {
  throwIfOtherVersion(disk, path);
  return withFile(disk, path, (file) => readSegmentHeader(file) !== undefined);
}

/**
 * Reports whether a reset failed because the disk was full and left no file
 * behind, so that the old log is unaffected.
 */
export function isResetAborted(
  error: unknown,
  disk: Disk,
  directory: string,
): boolean {
  return isProglogError(error, "disk_full") &&
    listLogFiles(disk, directory).resets.length === 0;
}
