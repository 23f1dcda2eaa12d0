/**
 * Reads files that may have bad sectors. An unreadable sector is returned as
 * zeros, which fail the entry checksum, so only the entries in that sector are
 * lost and the rest of the read succeeds.
 */
import { withFile } from "../disk/directories.ts";
import type { Disk, DiskFile } from "../env.ts";
import { isProglogError } from "../errors.ts";
import type { LogFile } from "./non_blocking_disk.ts";

const SECTOR_BYTES = 4096;
/**
 * Maximum number of bad sectors in one read. Beyond that, the device is
 * considered failed.
 */
const BAD_SECTORS_MAX = 16;

/** The result of `readTolerant`. */
export interface TolerantReadResult {
  /** The number of bytes read, including zero-filled ones. */
  readonly count: number;
  /** Whether any sector was unreadable and replaced by zeros. */
  readonly hasBadSectors: boolean;
}

/**
 * Reads like `LogFile.readAt`, but fills unreadable sectors with zeros. Throws
 * `disk_failed` if more than `BAD_SECTORS_MAX` sectors are unreadable.
 */
export function readTolerant(
  file: LogFile,
  into: Uint8Array,
  position: number,
  bytesMin: number = into.length,
): TolerantReadResult {
  try {
    const count = file.readAt(into, position, bytesMin);
    return { count, hasBadSectors: false };
  } catch (error) {
    if (!isProglogError(error, "disk_failed")) throw error;
  }
  return readBySector(file, into, position);
}

/**
 * Returns the contents of a file with zeros in place of unreadable sectors, or
 * undefined if it does not exist. The caller must verify a checksum.
 */
export function readFileTolerant(
  disk: Disk,
  path: string,
): Uint8Array<ArrayBuffer> | undefined {
  if (!disk.exists(path)) return undefined;
  return withFile(disk, path, (file) => {
    const bytes = new Uint8Array(file.size());
    readTolerant(file, bytes, 0);
    return bytes;
  });
}

function readBySector(
  file: DiskFile,
  into: Uint8Array,
  position: number,
): TolerantReadResult {
  const end = Math.min(into.length, file.size() - position);
  let badSectorCount = 0;
  for (let at = 0; at < end;) {
    const sectorEnd = at + SECTOR_BYTES - (position + at) % SECTOR_BYTES;
    const sector = into.subarray(at, Math.min(end, sectorEnd));
    try {
      file.readAt(sector, position + at);
    } catch (error) {
      if (!isProglogError(error)) throw error;
      badSectorCount += 1;
      if (badSectorCount > BAD_SECTORS_MAX) throw error;
      sector.fill(0);
    }
    at += sector.length;
  }
  return { count: Math.max(0, end), hasBadSectors: badSectorCount > 0 };
}
