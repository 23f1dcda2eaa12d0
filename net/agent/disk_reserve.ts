/**
 * Creates the disk reserve of a data directory, sized according to its file
 * system.
 */
import { existsSync } from "node:fs";
import { parentDirectory } from "../../core/directories.ts";
import { Reserve } from "../../core/reserve.ts";
import { createDisk } from "../os/disk.ts";
import { tryGetStorage } from "../os/storage.ts";

/** Maximum size of the reserve, as a fraction of the file system. */
const DISK_SHARE_MAX = 1 / 20;

/** Returns the reserve of a data directory, which need not exist yet. */
export function openReserve(directory: string): Reserve {
  let existing = directory;
  while (!existsSync(existing) && parentDirectory(existing) !== existing) {
    existing = parentDirectory(existing);
  }
  // Some network file systems report a size of 0.
  const totalBytes = tryGetStorage(existing)?.totalBytes || Infinity;
  return new Reserve({
    disk: createDisk(),
    path: `${directory}/reserve`,
    bytesMax: Math.floor(totalBytes * DISK_SHARE_MAX),
  });
}
