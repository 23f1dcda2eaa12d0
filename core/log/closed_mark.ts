/**
 * The clean-shutdown marker, a small file that records the last durable index
 * when a log is closed. It lets the next open report damage in the final
 * entries, which is otherwise indistinguishable from a torn write. Opening the
 * log removes the marker, so it is never stale.
 *
 *    0  4  magic "plc", version 1
 *    4  4  crc: CRC-32 of bytes 8..16
 *    8  8  last index
 */
import { allocateWindow, byteWindow, readU64, writeU64 } from "../bytes.ts";
import { crc32 } from "../crc32.ts";
import type { Disk } from "../env.ts";
import type { LogIndex } from "../ids.ts";
import { CLOSED_MARK_NAME } from "./file_names.ts";

const MARK_MAGIC = 0x706c6301;
const MARK_BYTES = 16;

/** Writes the marker and makes it durable. */
export async function leaveClosedMark(
  disk: Disk,
  directory: string,
  lastIndex: LogIndex,
): Promise<void> {
  const { bytes, view } = allocateWindow(MARK_BYTES);
  view.setUint32(0, MARK_MAGIC);
  writeU64(view, 8, lastIndex);
  view.setUint32(4, crc32(bytes.subarray(8)));
  const file = disk.open(markPath(directory), "create_or_existing");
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
export function readClosedMark(disk: Disk, directory: string): LogIndex {
  if (!disk.exists(markPath(directory))) return 0 as LogIndex;
  const file = disk.open(markPath(directory), "existing");
  try {
    const { bytes, view } = byteWindow(new Uint8Array(MARK_BYTES));
    const whole = file.readAt(bytes, 0) === MARK_BYTES &&
      view.getUint32(0) === MARK_MAGIC &&
      view.getUint32(4) === crc32(bytes.subarray(8));
    return (whole ? readU64(view, 8) : 0) as LogIndex;
  } finally {
    file.close();
  }
}

/** Removes the marker. The caller must sync the directory. */
export function removeClosedMark(disk: Disk, directory: string): void {
  const path = markPath(directory);
  if (disk.exists(path)) disk.remove(path);
}

function markPath(directory: string): string {
  return `${directory}/${CLOSED_MARK_NAME}`;
}
