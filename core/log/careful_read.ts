/**
 * Reads files that may have bad sectors. An unreadable sector is returned as
 * zeros, which fail the entry checksum, so it costs only the entries in that
 * sector and not the entire read.
 */
import type { DiskFile } from "../env.ts";
import { isProglogError } from "../errors.ts";

const SECTOR_BYTES = 4096;
/**
 * Maximum number of bad sectors in one read. Beyond that, the device is
 * considered failed.
 */
const FAILURES_MAX = 16;

/** The result of `readAround`. */
export interface CarefulRead {
  /** The number of bytes read, including zero-filled ones. */
  readonly count: number;
  /** Whether any sector was unreadable and replaced by zeros. */
  readonly isBroken: boolean;
}

/**
 * Reads like `DiskFile.readAt`, but fills unreadable sectors with zeros. Throws
 * `disk_failed` if more than `FAILURES_MAX` sectors are unreadable.
 */
export function readAround(
  file: DiskFile,
  into: Uint8Array,
  position: number,
): CarefulRead {
  try {
    return { count: file.readAt(into, position), isBroken: false };
  } catch (error) {
    if (!isProglogError(error, "disk_failed")) throw error;
  }
  return readPieces(file, into, position);
}

function readPieces(
  file: DiskFile,
  into: Uint8Array,
  position: number,
): CarefulRead {
  const end = Math.min(into.length, file.size() - position);
  let failures = 0;
  for (let at = 0; at < end;) {
    const sectorEnd = at + SECTOR_BYTES - (position + at) % SECTOR_BYTES;
    const piece = into.subarray(at, Math.min(end, sectorEnd));
    try {
      file.readAt(piece, position + at);
    } catch (error) {
      failures += 1;
      if (failures > FAILURES_MAX) throw error;
      piece.fill(0);
    }
    at += piece.length;
  }
  return { count: Math.max(0, end), isBroken: failures > 0 };
}
