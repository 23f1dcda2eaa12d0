/**
 * Caches the encoding of the newest records of partitions that have several consumers, so
 * that only one of them reads and encodes each. A chunk replaces only that read, so every
 * fetch is still authorized, limited and looked up.
 *
 * Invariants:
 * 1. Chunks end at or below the stable offset, so no abort can hide their records later.
 * 2. A chunk is served only if every input of its read is unchanged.
 * 3. The bytes of a chunk are never released, because many responses may refer to them.
 */
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { LruCache } from "../../../../core/log/lru_cache.ts";
import {
  getCacheBytesMax,
  type NodeBudget,
} from "../../../../core/node_budget.ts";
import type { Partition } from "../partition_lookup.ts";
import type { Chunk, ReadPosition } from "./fetch_types.ts";

/** The size above which a chunk is not cached. Its read then costs little more than its bytes. */
const CHUNK_BYTES_MAX = 64 * 1024;
/** The memory that a chunk needs in addition to its bytes. */
const CHUNK_OVERHEAD_BYTES = 512;
/** The number of slots among which partitions are hashed. A collision only wastes a copy. */
const SLOT_COUNT = 8_192;

/** The result of one read of a partition's newest records. */
export interface ReadChunk extends Chunk {
  /** The size of the stored records, as the traffic of a log counts it. */
  readonly recordBytes: number;
  /** Whether it has batches that the consumer gets as their producer has sent them. */
  readonly hasKeptBatches: boolean;
}

/** A cached chunk, and the inputs of its read. */
interface Entry extends Pick<Partition, "settings" | "epoch"> {
  readonly chunk: ReadChunk;
  /** The properties of the consumer, if the encoding depends on them. */
  readonly consumer: string | undefined;
}

/** The cached chunks of a node. */
export class SharedChunks {
  /** The entries by log ID and first offset. */
  readonly #entries: LruCache<string, Entry>;
  /** The end of the last read in each slot, or Infinity once a read has been repeated. */
  readonly #readEnds = new Float64Array(SLOT_COUNT);
  /** The content version of all entries. */
  #version: string | undefined;

  constructor(budget: NodeBudget) {
    this.#entries = new LruCache(
      getCacheBytesMax(budget, "shared_chunks"),
      undefined,
      ({ chunk }) => chunk.sizeBytes + CHUNK_OVERHEAD_BYTES,
    );
    budget.track("batch_cache", () => this.#entries.totalSize);
  }

  /** Returns the chunk that starts at a position, if one is cached. */
  find(position: ReadPosition): ReadChunk | undefined {
    const { partition, offset } = position;
    if (this.#readEnds[partition.logId % SLOT_COUNT] !== Infinity) return;
    const entry = this.#entries.get(`${partition.logId}:${offset}`);
    if (entry === undefined || !this.#checkVersion(partition)) return;
    const isValid = entry.settings === partition.settings &&
      entry.epoch === partition.epoch &&
      (entry.consumer === undefined ||
        entry.consumer === describeConsumer(position));
    return isValid ? entry.chunk : undefined;
  }

  /** Caches a copy of a chunk that was read in this turn, if its partition has other readers. */
  offer(position: ReadPosition, chunk: ReadChunk): void {
    const { partition, partition: { logId, log, settings, epoch } } = position;
    const slot = logId % SLOT_COUNT;
    const isRepeated = chunk.offset < this.#readEnds[slot]!;
    this.#readEnds[slot] = isRepeated ? Infinity : chunk.endOffset;
    if (!isRepeated || chunk.sizeBytes > CHUNK_BYTES_MAX) return;
    if (chunk.endOffset > log.stableOffset) return;
    this.#checkVersion(partition);
    if (this.#version === undefined) return;
    this.#entries.set(`${logId}:${chunk.offset}`, {
      chunk: { ...chunk, parts: [concatBytes(chunk.parts)] },
      settings,
      epoch,
      consumer: chunk.hasKeptBatches ? describeConsumer(position) : undefined,
    });
  }

  /** Reports whether the stored content is unchanged, and otherwise empties the cache. */
  #checkVersion({ log: { contentVersion } }: Partition): boolean {
    if (contentVersion === this.#version) return true;
    this.#entries.clear();
    this.#version = contentVersion;
    return false;
  }
}

function describeConsumer({ request }: ReadPosition): string {
  return Object.values(request.encoder.consumer).join();
}
