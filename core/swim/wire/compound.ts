/**
 * Encodes and decodes compound messages, which carry several messages in one
 * packet.
 *
 *   +------+-------+--------------------+-------+-------+---
 *   | 0x07 | count | count x u16 length | part  | part  | ...
 *   +------+-------+--------------------+-------+-------+---
 *      1B     1B        big endian
 */
import { assert } from "../../assert.ts";
import { COMPOUND_PARTS_SENT_MAX } from "../swim_limits.ts";
import { MESSAGE_TYPE } from "./swim_messages.ts";

/** Size of the type and count bytes. */
export const COMPOUND_HEADER_BYTES = 2;
/** Size of the length field of each part (contained message). */
export const COMPOUND_LENGTH_FIELD_BYTES = 2;

/** Encodes up to COMPOUND_PARTS_SENT_MAX messages as one compound message. */
export function encodeCompound(parts: readonly Uint8Array[]): Uint8Array {
  assert(
    parts.length <= COMPOUND_PARTS_SENT_MAX,
    `Cannot encode a compound of ${parts.length} parts`,
  );
  const headerBytes = COMPOUND_HEADER_BYTES +
    COMPOUND_LENGTH_FIELD_BYTES * parts.length;
  const size = parts.reduce((sum, part) => sum + part.length, headerBytes);
  const bytes = new Uint8Array(size);
  bytes[0] = MESSAGE_TYPE.compound;
  bytes[1] = parts.length;
  let position = headerBytes;
  for (const [i, part] of parts.entries()) {
    bytes[2 + 2 * i] = part.length >> 8;
    bytes[3 + 2 * i] = part.length & 0xff;
    bytes.set(part, position);
    position += part.length;
  }
  return bytes;
}

/**
 * Returns the parts of a compound message as views. Truncated parts are
 * omitted.
 */
export function decodeCompound(bytes: Uint8Array): Uint8Array[] {
  const count = bytes[1] ?? 0;
  const parts: Uint8Array[] = [];
  let position = COMPOUND_HEADER_BYTES + COMPOUND_LENGTH_FIELD_BYTES * count;
  for (let i = 0; i < count; i++) {
    const highByte = bytes[2 + 2 * i] ?? 0;
    const length = (highByte << 8) | (bytes[3 + 2 * i] ?? 0);
    if (position + length > bytes.length) break;
    parts.push(bytes.subarray(position, position + length));
    position += length;
  }
  return parts;
}
