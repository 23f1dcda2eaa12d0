/** Converts Node.js `Buffer` values to plain byte arrays. */

/**
 * Returns a plain `Uint8Array` view of the same memory. The gossip protocol
 * code relies on `slice` making a copy, which `Buffer.slice` does not do.
 */
export function toUint8Array(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}
