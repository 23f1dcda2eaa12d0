/** Reads the capacity and the free space of a file system. */
import { statfsSync } from "node:fs";
import { openLibc } from "./libc.ts";
import { getSystemCode } from "./system_error.ts";

/** The size of a file system, and the space available to this user. */
export interface StorageSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/**
 * Like {@link getStorageSpace}, but returns undefined after a system error, such as
 * a missing directory.
 */
export function tryGetStorageSpace(
  directory: string,
): StorageSpace | undefined {
  try {
    return getStorageSpace(directory);
  } catch (error) {
    if (getSystemCode(error) === "") throw error;
    return undefined;
  }
}

/**
 * Returns the size and the free space of the file system that contains
 * `directory`.
 */
export function getStorageSpace(directory: string): StorageSpace {
  const stats = statfsSync(directory);
  const { bavail, blocks, bsize } = stats;
  const { frsize = bsize } = stats as { readonly frsize?: number };
  const blockBytes = bsize <= TRUSTED_BLOCK_BYTES_MAX
    ? bsize
    : readFragmentBytes(directory) ?? frsize;
  return { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes };
}

/**
 * The largest reported block size (f_bsize) that is assumed to equal the
 * fragment size (f_frsize), the unit in which blocks are counted.
 */
const TRUSTED_BLOCK_BYTES_MAX = 4096;
/**
 * The size of struct statvfs on 64-bit Linux, in words. Its first fields are
 * f_bsize and f_frsize.
 */
const STATVFS_WORDS = 14;

/**
 * Returns f_frsize, the unit in which blocks are counted. Deno reports f_bsize
 * for both fields, and that is often larger on FUSE mounts. Loading libc takes
 * a millisecond, so this is called only if the two may differ.
 */
function readFragmentBytes(directory: string): number | undefined {
  const libc = openLibc({
    statvfs: { parameters: ["buffer", "buffer"], result: "i32" },
  });
  if (libc === undefined) return undefined;
  const fields = new BigUint64Array(STATVFS_WORDS);
  const path = new TextEncoder().encode(`${directory}\0`);
  const result = libc.symbols.statvfs(path, fields);
  libc.close();
  const [, fragmentBytes = 0n] = fields;
  return result === 0 && fragmentBytes > 0n ? Number(fragmentBytes) : undefined;
}
