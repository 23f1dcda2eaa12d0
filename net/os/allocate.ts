/** Reserves disk blocks for a file, on any file system. */
import { randomFillSync } from "node:crypto";
import * as fs from "node:fs";
import { openLibc } from "./libc.ts";

/** File system types as statfs reports them. */
const BTRFS = 0x9123683e;
const ZFS = 0x2fc12fc1;
/** btrfs frees an extent only as a whole, so a truncation needs small ones. */
const BTRFS_EXTENT_BYTES = 256 * 1024;

/**
 * Extends an open file to `sizeBytes` and gives it disk blocks that a truncation
 * frees again. Throws the system's error, such as ENOSPC.
 */
export function allocate(
  { path, descriptor }: { readonly path: string; readonly descriptor: number },
  sizeBytes: number,
): void {
  const { type } = fs.statfsSync(path);
  if (type === BTRFS) {
    const fromBytes = fs.fstatSync(descriptor).size;
    const stepBytes = BTRFS_EXTENT_BYTES;
    fallocate(descriptor, { fromBytes, sizeBytes, stepBytes });
  } else if (type !== ZFS) {
    // From the start of the file, which a copy may have made sparse.
    fallocate(descriptor, { fromBytes: 0, sizeBytes, stepBytes: sizeBytes });
  }
  // Where fallocate is missing or reserves nothing, random bytes take the space:
  // compression cannot shrink them. If it has failed, the write reports why.
  for (let at = fs.fstatSync(descriptor).size; at < sizeBytes;) {
    const bytes = randomFillSync(new Uint8Array(sizeBytes - at));
    at += fs.writeSync(descriptor, bytes, 0, bytes.length, at);
  }
}

/** Allocates a range in steps, up to the first failure, if the system has the call. */
function fallocate(
  descriptor: number,
  { fromBytes, sizeBytes, stepBytes }: {
    readonly fromBytes: number;
    readonly sizeBytes: number;
    readonly stepBytes: number;
  },
): void {
  const libc = openLibc({
    fallocate: { parameters: ["i32", "i32", "i64", "i64"], result: "i32" },
  });
  if (libc === undefined) return;
  for (let at = fromBytes; at < sizeBytes; at += stepBytes) {
    const length = BigInt(Math.min(stepBytes, sizeBytes - at));
    if (libc.symbols.fallocate(descriptor, 0, BigInt(at), length) !== 0) break;
  }
  libc.close();
}
