/**
 * Random access to a plain or gzip-compressed text log, such as `app.log`, and
 * the comparisons that identify a file by its content.
 */
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { gunzipSync } from "node:zlib";

/** Number of bytes at the start of a file that identify it. */
export const HEAD_BYTES = 1024;
/**
 * Number of bytes preceding a read position that are kept to verify that
 * position.
 */
export const PRECEDING_BYTES = 256;

/** The metadata of a file. */
export interface FileInfo {
  /** Device and inode, as "DEVICE:INODE". */
  readonly id: string;
  readonly size: number;
  readonly modifiedMs: number;
  readonly isDeleted: boolean;
}

/** An open file, or the decompressed copy of one. */
export interface FileContent {
  /** Size of the decompressed copy in memory; 0 for an open file. */
  readonly memoryBytes: number;
  /** Returns the current metadata. */
  info(): FileInfo;
  /** Returns up to `length` bytes; fewer only at the end of the file. */
  read(range: ByteRange): Uint8Array;
  close(): void;
}

/** A range of bytes in a file. */
export interface ByteRange {
  readonly position: number;
  readonly length: number;
}

/**
 * The bytes that identify a file and a position in it, as Latin-1 strings. The
 * field names are part of the saved state.
 */
export interface Fingerprint {
  /** The first bytes of the file. */
  readonly head: string;
  readonly position: number;
  /** The last bytes before the position. */
  readonly before: string;
}

/** Extracts the metadata from a stat result. */
export function toFileInfo(stats: fs.Stats): FileInfo {
  const { dev, ino, size, mtimeMs, nlink } = stats;
  const id = `${dev}:${ino}`;
  return { id, size, modifiedMs: mtimeMs, isDeleted: nlink === 0 };
}

/** Opens a file for reading. It does not block if the file has become a FIFO. */
export function openContent(path: string): FileContent {
  const flags = fs.constants.O_RDONLY | fs.constants.O_NONBLOCK;
  const descriptor = fs.openSync(path, flags);
  return {
    memoryBytes: 0,
    info: () => toFileInfo(fs.fstatSync(descriptor)),
    read: (range) => readRange(descriptor, range),
    close: () => fs.closeSync(descriptor),
  };
}

function readRange(
  descriptor: number,
  { position, length }: ByteRange,
): Uint8Array {
  const bytes = new Uint8Array(length);
  let bytesRead = 0;
  while (bytesRead < length) {
    const readPosition = position + bytesRead;
    const count = fs.readSync(
      descriptor,
      bytes,
      bytesRead,
      length - bytesRead,
      readPosition,
    );
    if (count === 0) break;
    bytesRead += count;
  }
  return bytes.subarray(0, bytesRead);
}

/**
 * Decompresses a gzip file into memory. Returns undefined if the file is damaged or
 * incomplete, or if its content is larger than `bytesMax`.
 */
export function decompress(
  file: FileContent,
  bytesMax: number,
): FileContent | undefined {
  const info = file.info();
  if (info.size > bytesMax) return undefined;
  const compressed = file.read({ position: 0, length: info.size });
  let bytes: Uint8Array;
  try {
    bytes = gunzipSync(compressed, { maxOutputLength: Math.max(1, bytesMax) });
  } catch (_) {
    // The caller reports the file as unreadable.
    return undefined;
  }
  return {
    memoryBytes: bytes.length,
    info: () => ({ ...info, size: bytes.length }),
    read: ({ position, length }) => bytes.subarray(position, position + length),
    close: () => undefined,
  };
}

/**
 * Returns the first bytes of a file. Trailing NULs are omitted, because a
 * writer may preallocate its file.
 */
export function readHead(content: FileContent): string {
  const bytes = content.read({ position: 0, length: HEAD_BYTES });
  return decodeLatin1(bytes.subarray(0, bytes.findLastIndex(Boolean) + 1));
}

/** Returns the last bytes before `position`. */
export function readBytesBefore(
  content: FileContent,
  position: number,
): string {
  const length = Math.min(position, PRECEDING_BYTES);
  return readLatin1(content, { position: position - length, length });
}

/** Reports whether `content` matches a fingerprint. */
export function hasFingerprint(
  content: FileContent,
  { head, position, before }: Fingerprint,
): boolean {
  const { length } = before;
  if (readLatin1(content, { position: position - length, length }) !== before) {
    return false;
  }
  const actualHead = readLatin1(content, { position: 0, length: head.length });
  // `fallocate --punch-hole` replaces the start of a file with NULs without
  // moving the rest.
  return actualHead === head ||
    (hasOnlyNuls(actualHead) && !hasOnlyNuls(before));
}

/** Returns a hash of the start and the end of the file's first `size` bytes. */
export function computeDigest(content: FileContent, size: number): string {
  const length = Math.min(size, HEAD_BYTES);
  return createHash("sha256")
    .update(content.read({ position: 0, length }))
    .update(content.read({ position: size - length, length }))
    .digest("base64url").slice(0, 22);
}

/**
 * Reports whether the content of `prefix` is a prefix of `full`. Only the first
 * and the last bytes of that range are compared.
 */
export function isPrefix(
  { prefix, full }: {
    readonly prefix: FileContent;
    readonly full: FileContent;
  },
): boolean {
  const { size } = prefix.info();
  return computeDigest(prefix, size) === computeDigest(full, size);
}

/** Decodes bytes as Latin-1, one character per byte. */
export function decodeLatin1(
  { buffer, byteOffset, length }: Uint8Array,
): string {
  return Buffer.from(buffer, byteOffset, length).toString("latin1");
}

function hasOnlyNuls(text: string): boolean {
  return text.replaceAll("\0", "") === "";
}

function readLatin1(content: FileContent, range: ByteRange): string {
  return decodeLatin1(content.read(range));
}
