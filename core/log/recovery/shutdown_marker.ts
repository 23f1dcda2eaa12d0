/**
 * The clean-shutdown marker, a small file that records the last durable index
 * when a log is closed. It lets the next open report damage in the final
 * entries, which is otherwise indistinguishable from a write that a crash
 * interrupted. Opening the log removes the marker, so it is never stale.
 *
 *    0  4  magic "plc", version 1
 *    4  4  crc: CRC-32 of bytes 8..16
 *    8  8  last index
 */
import {
  allocateWindow,
  byteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { withFile } from "../../disk/directories.ts";
import type { Disk } from "../../env.ts";
import type { LogIndex } from "../../ids.ts";
import { SHUTDOWN_MARKER_NAME } from "../file_names.ts";
import { readTolerant } from "../tolerant_read.ts";

const MARKER_MAGIC = 0x706c6301;
const MARKER_BYTES = 16;

/** Writes the marker and makes it durable. */
export async function writeShutdownMarker(
  disk: Disk,
  directory: string,
  lastIndex: LogIndex,
): Promise<void> {
  const { bytes, view } = allocateWindow(MARKER_BYTES);
  view.setUint32(0, MARKER_MAGIC);
  writeU64(view, 8, lastIndex);
  view.setUint32(4, crc32(bytes.subarray(8)));
  const file = disk.open(markerPath(directory), "create_or_existing");
  try {
    file.writeAt(bytes, 0);
    await file.sync();
  } finally {
    file.close();
  }
  await disk.syncDirectory(directory);
}

/**
 * Returns the index in the marker, or 0 if the marker is missing or damaged.
 */
export function readShutdownMarker(disk: Disk, directory: string): LogIndex {
  if (!disk.exists(markerPath(directory))) return 0 as LogIndex;
  return withFile(disk, markerPath(directory), (file) => {
    const { bytes, view } = byteWindow(new Uint8Array(MARKER_BYTES));
    const isIntact = readTolerant(file, bytes, 0).count === MARKER_BYTES &&
      view.getUint32(0) === MARKER_MAGIC &&
      view.getUint32(4) === crc32(bytes.subarray(8));
    return (isIntact ? readU64(view, 8) : 0) as LogIndex;
  });
}

/** Removes the marker. The caller must sync the directory. */
export function removeShutdownMarker(disk: Disk, directory: string): void {
  const path = markerPath(directory);
  if (disk.exists(path)) disk.remove(path);
}

function markerPath(directory: string): string {
  return `${directory}/${SHUTDOWN_MARKER_NAME}`;
}
