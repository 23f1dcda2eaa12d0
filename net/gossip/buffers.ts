/** Converts the `Buffer`s of Node's APIs for use in the gossip core. */

/**
 * Returns a plain `Uint8Array` view of the same memory. The core relies on
 * `slice` making a copy, which `Buffer.slice` does not do.
 */
export function toUint8Array(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}
