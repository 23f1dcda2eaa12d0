/** The target sizes of packs and of the jobs that write them. */
import { MINUTE_MS } from "../timing/time.ts";

const KIB = 1024;
const MIB = 1024 * KIB;

/** The target sizes. Simulators use smaller ones; readers accept any. */
export interface PackLimits {
  /** The uncompressed size of a block, which is the unit of reading. */
  readonly blockBytes: number;
  /**
   * The decoded size from which a Kafka batch is stored unchanged. Smaller batches
   * take much less space if their records are compressed together.
   */
  readonly batchBytes: number;
  /** The stored size of a pack. */
  readonly packBytes: number;
  /**
   * The size at which a log's records in one job are written to dedicated
   * packs, instead of shared ones. Retention can delete such packs without
   * rewriting them.
   */
  readonly dedicatedBytes: number;
  /** The amount of records that a job sorts in memory at a time. */
  readonly sortBytes: number;
  /**
   * The memory for the keys of a compaction job, of its check, and of the key index,
   * each. Defaults to `sortBytes`.
   */
  readonly keyBytes?: number;
  /**
   * The maximum input size of one job. A job takes at least one segment or
   * pack, and may exceed the limit to finish compacting a log.
   */
  readonly jobBytes: number;
  /** The size of one write to disk, and of one response to a peer. */
  readonly chunkBytes: number;
  /** The size of one part of a manifest. */
  readonly partBytes: number;
  /** A replacement for the default of `PackOptions.localBytes`. */
  readonly localBytesDefault?: number;
  /**
   * The expected lifetime below which records are not worth packing or merging.
   * By default, all records are.
   */
  readonly shortLifetimeMs?: number;
  /**
   * The number of short runs from which a segment is packed early. By default,
   * none is.
   */
  readonly scatteredRunCount?: number;
}

/** The sizes that agents use. */
export const PACK_LIMITS: PackLimits = {
  blockBytes: 128 * KIB,
  batchBytes: 8 * KIB,
  packBytes: 16 * MIB,
  dedicatedBytes: 4 * MIB,
  sortBytes: 32 * MIB,
  jobBytes: 256 * MIB,
  chunkBytes: 512 * KIB,
  partBytes: 64 * KIB,
  shortLifetimeMs: 15 * MINUTE_MS,
  scatteredRunCount: 100_000,
};

/** Returns the memory limit for keys. */
export function getKeyBytes({ keyBytes, sortBytes }: PackLimits): number {
  return keyBytes ?? sortBytes;
}
