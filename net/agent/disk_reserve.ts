/**
 * Creates the disk reserve of a data directory, sized according to its file
 * system. The reserve is a preallocated file whose space is released when the
 * disk is full, so that essential writes still succeed.
 */
import { existsSync } from "node:fs";
import { parentDirectory } from "../../core/disk/directories.ts";
import { Reserve } from "../../core/disk/reserve.ts";
import { createDisk } from "../os/disk.ts";
import { tryGetStorageSpace } from "../os/storage.ts";

/** Maximum size of the reserve, as a fraction of the file system. */
const DISK_FRACTION_MAX = 1 / 20;

/** Returns the reserve of a data directory, which need not exist yet. */
export function openReserve(directory: string): Reserve {
  let existingAncestor = directory;
  while (
    !existsSync(existingAncestor) &&
    parentDirectory(existingAncestor) !== existingAncestor
  ) {
    existingAncestor = parentDirectory(existingAncestor);
  }
  // Some network file systems report a size of 0.
  const totalBytes = tryGetStorageSpace(existingAncestor)?.totalBytes ||
    Infinity;
  return new Reserve({
    disk: createDisk(),
    path: `${directory}/reserve`,
    bytesMax: Math.floor(totalBytes * DISK_FRACTION_MAX),
  });
}
