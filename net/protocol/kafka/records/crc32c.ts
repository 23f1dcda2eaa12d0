/** Computes the checksum of record batches. Only this file imports crc-32. */
import castagnoli from "crc-32/crc32c.js";

/** Returns the CRC-32C (Castagnoli) of `bytes` as a signed 32-bit integer. */
export function crc32c(bytes: Uint8Array): number {
  return castagnoli.buf(bytes);
}
