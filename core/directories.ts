/**
 * Names that survive a loss of power. A name is durable only by a sync of the
 * directory that has it (core/env.ts, promise 2), and with the name of a directory
 * goes all that lies in it.
 */
import type { Disk } from "./env.ts";
import { isProglogError } from "./errors.ts";

/**
 * Makes a directory and its parents, one at a time from above, each synced into
 * its parent before anything is put into it. So only an empty one can be what an
 * earlier call left without its sync, and that is made up for.
 */
export async function makeDirectoryDurably(
  disk: Disk,
  path: string,
): Promise<void> {
  const missing: string[] = [];
  let there = path;
  while (!disk.exists(there)) {
    missing.push(there);
    there = parentOf(there);
  }
  if (disk.list(there).length === 0) await disk.syncDirectory(parentOf(there));
  for (const directory of missing.toReversed()) {
    disk.makeDirectory(directory);
    await disk.syncDirectory(parentOf(directory));
  }
}

/**
 * Replaces a file as a whole, or makes it: a crash leaves the old one or the new
 * one, which is durable when this resolves.
 */
export async function replaceFileDurably(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  const file = disk.open(`${path}.new`, "create_or_existing");
  try {
    file.truncate(0);
    file.writeAt(bytes, 0);
    await file.sync();
  } catch (error) {
    // The partial file would take the last free space.
    if (isProglogError(error, "disk_full")) disk.remove(`${path}.new`);
    throw error;
  } finally {
    file.close();
  }
  disk.rename(`${path}.new`, path);
  await disk.syncDirectory(parentOf(path));
}

/** The directory that contains this file or directory. */
export function parentOf(directory: string): string {
  const slash = directory.lastIndexOf("/");
  if (slash > 0) return directory.slice(0, slash);
  return slash === 0 ? "/" : ".";
}
