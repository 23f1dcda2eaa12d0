/**
 * Lets recovery prove that a write of entries never finished. A kill can
 * interrupt a write between any two pages, and the result looks like damage to a
 * synced entry. A write that spans pages therefore starts with a mark, the
 * inverted magic number of its first entry, which a second write corrects. No
 * sync covers the entries before that, so nothing from a mark on was durable.
 *
 * The mark is permanent. Earlier releases truncate it like any invalid entry.
 */
import type { DiskFile } from "../../env.ts";
import { ENTRY_MAGIC } from "../entry.ts";
import { readTolerant } from "../tolerant_read.ts";

/** The smallest page size. A kill does not interrupt a write within one page. */
const PAGE_BYTES_MIN = 4096;
const MAGIC = Uint8Array.from([24, 16, 8, 0], (bits) => ENTRY_MAGIC >>> bits);
const MARK = MAGIC.map((byte) => ~byte);

/**
 * Writes encoded entries so that a kill leaves all of them, none, or a mark. It
 * modifies `bytes` for the duration of the call.
 */
export function writeEntries(
  file: DiskFile,
  bytes: Uint8Array,
  position: number,
): void {
  if (bytes.length <= getBytesToPageEnd(position)) {
    return file.writeAt(bytes, position);
  }
  const mark = getMark(position);
  const magic = MAGIC.subarray(0, mark.length);
  bytes.set(mark);
  try {
    file.writeAt(bytes, position);
  } finally {
    bytes.set(magic);
  }
  file.writeAt(magic, position);
}

/** Reports whether a write of `writeEntries` began at `position` and never finished. */
export function isUnfinishedWrite(file: DiskFile, position: number): boolean {
  const mark = getMark(position);
  const found = new Uint8Array(mark.length);
  readTolerant(file, found, position);
  return found.every((byte, at) => byte === mark[at]);
}

/** Returns the part of the mark that fits in the page of `position`. */
function getMark(position: number): Uint8Array {
  return MARK.subarray(0, getBytesToPageEnd(position));
}

function getBytesToPageEnd(position: number): number {
  return PAGE_BYTES_MIN - position % PAGE_BYTES_MIN;
}
