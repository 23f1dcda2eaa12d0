/**
 * Detects files written in another format version. Every on-disk format starts
 * with a magic number of three letters and a version byte. Readers check the
 * version first, so that they do not report such a file as damaged.
 */
import { byteWindow } from "./bytes.ts";
import { ProglogError } from "./errors.ts";

/**
 * Matches a log path in a format 1 data directory and captures the data
 * directory.
 */
const FORMAT_1_LOG_PATH = /^(.+)\/logs\/[^/]+\//;

/** The highest plausible version. A higher value is treated as corruption. */
const VERSION_MAX = 31;

/**
 * Returns the version in `bytes` if they start with the letters of `magic` but
 * a different version, and undefined otherwise. The caller verifies the
 * checksum.
 */
export function detectOtherVersion(
  bytes: Uint8Array,
  magic: number,
): number | undefined {
  if (bytes.length < 4) return undefined;
  const found = byteWindow(bytes).view.getUint32(0);
  const version = found & 0xff;
  const isOther = found >>> 8 === magic >>> 8 && found !== magic &&
    version > 0 && version <= VERSION_MAX;
  return isOther ? version : undefined;
}

/**
 * Returns the error for a file in an unsupported format version. Its code is
 * `corrupt`, since callers handle both alike; the message and details give the
 * version.
 */
export function unsupportedVersionError(
  path: string,
  { found, magic }: { readonly found: number; readonly magic: number },
): ProglogError {
  const known = magic & 0xff;
  const [, directory] = FORMAT_1_LOG_PATH.exec(path) ?? [];
  const [writer, kind] = found < known
    ? ["an older", "older_format"]
    : ["a newer", "newer_format"];
  return new ProglogError(
    "corrupt",
    `Cannot read ${path}: ${writer} proglog wrote it (format ${found}), and this version reads format ${known}`,
    {
      details: {
        file: path,
        position: 0,
        kind,
        format: found,
        ...(directory !== undefined && { directory }),
      },
    },
  );
}
