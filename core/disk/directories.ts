/**
 * Crash-safe creation of directories and replacement of files. A directory
 * entry is durable only after its parent directory is synced, and losing a
 * directory loses everything in it.
 */
import type { Disk, DiskFile } from "../env.ts";
import { isProglogError } from "../errors.ts";

/**
 * Creates a directory and any missing parents, top down, and syncs each one's
 * parent before creating anything inside it. An interrupted call can therefore
 * leave only an empty directory unsynced, and the next call syncs it.
 */
export async function makeDirectoryDurably(
  disk: Disk,
  path: string,
): Promise<void> {
  const missingDirectories: string[] = [];
  let existingAncestor = path;
  while (!disk.exists(existingAncestor)) {
    missingDirectories.push(existingAncestor);
    existingAncestor = parentDirectory(existingAncestor);
  }
  if (disk.list(existingAncestor).length === 0) {
    await disk.syncDirectory(parentDirectory(existingAncestor));
  }
  for (const directory of missingDirectories.toReversed()) {
    disk.makeDirectory(directory);
    await disk.syncDirectory(parentDirectory(directory));
  }
}

/**
 * Atomically creates or replaces a file. A crash leaves either the old or the
 * new content. The new content is durable when the promise resolves.
 */
export function replaceFileDurably(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
): Promise<void> {
  return replaceFileWith(disk, path, (file) => void file.writeAt(bytes, 0));
}

/** Performs `replaceFileDurably` with the contents that `write` puts in an empty file. */
export async function replaceFileWith(
  disk: Disk,
  path: string,
  write: (file: DiskFile) => Promise<void> | undefined,
): Promise<void> {
  const file = disk.open(`${path}.new`, "create_or_existing");
  try {
    file.truncate(0);
    await write(file);
    await file.sync();
  } catch (error) {
    // Remove the partial file, which would use up the remaining free space.
    if (isProglogError(error, "disk_full")) disk.remove(`${path}.new`);
    throw error;
  } finally {
    file.close();
  }
  disk.rename(`${path}.new`, path);
  await disk.syncDirectory(parentDirectory(path));
}

/** Returns the contents of a file, or undefined if it does not exist. */
export function readWholeFile(
  disk: Disk,
  path: string,
): Uint8Array | undefined {
  if (!disk.exists(path)) return undefined;
  return withFile(disk, path, (file) => {
    const bytes = new Uint8Array(file.size());
    file.readAt(bytes, 0);
    return bytes;
  });
}

/** Opens an existing file, calls a synchronous function with it, and closes it. */
export function withFile<T>(
  disk: Disk,
  path: string,
  use: (file: DiskFile) => T,
): T {
  const file = disk.open(path, "existing");
  try {
    return use(file);
  } finally {
    file.close();
  }
}

/** Returns the path of the directory that contains a file or directory. */
export function parentDirectory(path: string): string {
  const slashIndex = path.lastIndexOf("/");
  if (slashIndex > 0) return path.slice(0, slashIndex);
  return slashIndex === 0 ? "/" : ".";
}
