/**
 * Byte buffer helpers for the codecs. Integers in proglog's own formats are
 * big-endian, and 8-byte integers must be below 2^53.
 */

import { assert, failAssertion } from "../assert.ts";

const TWO_POW_32 = 0x1_0000_0000;
const utf8Decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A shared empty byte array. Its buffer must not be transferred. */
export const EMPTY_BYTES: Uint8Array<ArrayBuffer> = new Uint8Array(0);

/** A byte array and a DataView over the same range. */
export interface ByteWindow {
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView;
}

/** Returns a `ByteWindow` over `bytes` without copying. */
export function byteWindow(bytes: Uint8Array): ByteWindow {
  return {
    bytes: bytes as Uint8Array<ArrayBuffer>,
    view: new DataView(bytes.buffer, bytes.byteOffset, bytes.length),
  };
}

/** Returns a `ByteWindow` over a new zeroed buffer. */
export function allocateWindow(sizeBytes: number): ByteWindow {
  return byteWindow(new Uint8Array(sizeBytes));
}

/**
 * Reads an unsigned 8-byte integer. A value of 2^53 or more is rounded but
 * stays at or above 2^53, so callers can detect it with `Number.isSafeInteger`.
 */
export function readU64(view: DataView, at: number): number {
  return view.getUint32(at) * TWO_POW_32 + view.getUint32(at + 4);
}

/** Writes a non-negative safe integer as 8 bytes. */
export function writeU64(view: DataView, at: number, value: number): void {
  if (!Number.isSafeInteger(value) || value < 0) {
    failAssertion(`Cannot write ${value} as an unsigned 8-byte integer`);
  }
  view.setUint32(at, Math.floor(value / TWO_POW_32));
  view.setUint32(at + 4, value % TWO_POW_32);
}

/** Returns the size in bytes of `value` as a protobuf varint. */
export function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) {
    length += 1;
  }
  return length;
}

/**
 * Writes `value` as a protobuf varint at `start` and returns the position after
 * it.
 */
export function writeVarint(
  bytes: Uint8Array,
  start: number,
  value: number,
): number {
  if (!Number.isSafeInteger(value) || value < 0) {
    failAssertion(`Cannot write ${value} as a varint`);
  }
  let at = start;
  let rest = value;
  while (rest >= 0x80) {
    bytes[at++] = rest % 0x80 | 0x80;
    rest = Math.floor(rest / 0x80);
  }
  bytes[at++] = rest;
  return at;
}

/**
 * Writes a string of at most 255 bytes at `at`, as a length byte followed by
 * UTF-8.
 */
export function writeText(
  { bytes }: ByteWindow,
  at: number,
  text: string,
): void {
  const encoded = new TextEncoder().encode(text);
  assert(
    encoded.length <= 255,
    `Cannot write a string of ${encoded.length} bytes: the limit is 255`,
  );
  bytes[at] = encoded.length;
  bytes.set(encoded, at + 1);
}

/** Reads a string written by `writeText`. */
export function readText({ bytes }: ByteWindow, at: number): string {
  const length = bytes[at] ?? 0;
  return new TextDecoder().decode(bytes.subarray(at + 1, at + 1 + length));
}

/**
 * Decodes the UTF-8 of a record, and replaces invalid bytes. Unlike a default
 * `TextDecoder`, it keeps a leading U+FEFF, which is part of the data.
 */
export function decodeUtf8(bytes: Uint8Array): string {
  return utf8Decoder.decode(bytes);
}

/** Copies `parts` into one new array. */
export function concatBytes(
  parts: readonly Uint8Array[],
): Uint8Array<ArrayBuffer> {
  let length = 0;
  for (const part of parts) length += part.length;
  const joined = new Uint8Array(length);
  let at = 0;
  for (const part of parts) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}

/**
 * Reports whether two arrays hold the same bytes. It does not run in constant
 * time.
 */
export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) {
    if (a[i] !== b[i]) return false;
  }
  return true;
}

/** Encodes a string as UTF-8. For short ASCII strings, it is faster than TextEncoder. */
export function encodeShortText(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) return new TextEncoder().encode(text);
    bytes[at] = code;
  }
  return bytes;
}

/** Returns the size of a string in UTF-8. For ASCII, it allocates nothing. */
export function utf8Bytes(text: string): number {
  for (let at = 0; at < text.length; at++) {
    if (text.charCodeAt(at) >= 0x80) return encodeShortText(text).length;
  }
  return text.length;
}

/**
 * Writes a string as UTF-8, and returns the position after it. The buffer must have
 * room for `utf8Bytes(text)` bytes. For ASCII, it allocates nothing.
 */
export function writeShortText(
  bytes: Uint8Array,
  start: number,
  text: string,
): number {
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code >= 0x80) {
      const target = bytes.subarray(start);
      return start + new TextEncoder().encodeInto(text, target).written;
    }
    bytes[start + at] = code;
  }
  return start + text.length;
}
