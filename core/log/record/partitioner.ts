/**
 * Assigns keys to the partitions of a topic. A key goes to the partition that
 * Kafka's Java client chooses by default, so that the records of a key stay in
 * one partition whichever protocol their producers use.
 */

/** The size of the records without a key after which the next partition gets them. */
export const KEYLESS_RUN_BYTES = 16 * 1024;

/** The seed with which Kafka hashes keys. It is permanent. */
const KEY_HASH_SEED = 0x9747b28c;
/** The multiplier of MurmurHash2. */
const MULTIPLIER = 0x5bd1e995;

/** Returns the partition of a key in a topic with `partitionCount` partitions. */
export function partitionForKey(
  key: Uint8Array,
  partitionCount: number,
): number {
  return (murmur2(key) & 0x7fffffff) % partitionCount;
}

/** Returns the 32-bit MurmurHash2 (Appleby, 2008) of a key, as a signed integer. */
export function murmur2(key: Uint8Array): number {
  const wordsEnd = key.length & ~3;
  let hash = KEY_HASH_SEED ^ key.length;
  for (let at = 0; at < wordsEnd; at += 4) {
    const word = Math.imul(readLittleEndian(key, at), MULTIPLIER);
    const mixed = Math.imul(word ^ word >>> 24, MULTIPLIER);
    hash = Math.imul(hash, MULTIPLIER) ^ mixed;
  }
  if (wordsEnd < key.length) {
    hash = Math.imul(hash ^ readLittleEndian(key, wordsEnd), MULTIPLIER);
  }
  hash = Math.imul(hash ^ hash >>> 13, MULTIPLIER);
  return hash ^ hash >>> 15;
}

/** Returns the 32-bit word at a position. Bytes beyond the end count as zero. */
function readLittleEndian(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1] ?? 0) << 8 | (bytes[at + 2] ?? 0) << 16 |
    (bytes[at + 3] ?? 0) << 24;
}
