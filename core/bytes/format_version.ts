/**
 * Detects files written in another format version. Every on-disk format starts
 * with a magic number of three letters and a version byte. Readers check the
 * version first, so that they do not report such a file as damaged.
 */
import { byteWindow } from "./bytes.ts";
import { ProglogError } from "../errors.ts";
import type { ErrorKind } from "../error_kinds.ts";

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
  const actualMagic = byteWindow(bytes).view.getUint32(0);
  const version = actualMagic & 0xff;
  const isOtherVersion = actualMagic >>> 8 === magic >>> 8 &&
    actualMagic !== magic &&
    version > 0 && version <= VERSION_MAX;
  return isOtherVersion ? version : undefined;
}

/** Throws if `bytes` start with the letters of `magic`, but another version. */
export function checkVersion(
  bytes: Uint8Array,
  magic: number,
  path: string,
): void {
  const version = detectOtherVersion(bytes, magic);
  if (version !== undefined) {
    throw unsupportedVersionError(path, { version, magic });
  }
}

/** Returns the error for a file whose checksum does not match. */
export function checksumError(path: string): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read ${path}: its checksum does not match`,
    { details: { file: path, position: 0 } },
  );
}

/**
 * Returns the error for a file in an unsupported format version. Its code is
 * `corrupt`, because callers treat such a file like a damaged one; the message
 * and details give the version.
 */
export function unsupportedVersionError(
  path: string,
  { version, magic }: { readonly version: number; readonly magic: number },
): ProglogError {
  const supportedVersion = magic & 0xff;
  const [, directory] = FORMAT_1_LOG_PATH.exec(path) ?? [];
  const [writerAge, kind]: [string, ErrorKind] = version < supportedVersion
    ? ["an older", "older_format"]
    : ["a newer", "newer_format"];
  return new ProglogError(
    "corrupt",
    `Cannot read ${path}: ${writerAge} proglog wrote it (format ${version}), and this version reads format ${supportedVersion}`,
    {
      details: {
        file: path,
        position: 0,
        kind,
        format: version,
        ...(directory !== undefined && { directory }),
      },
    },
  );
}
