/**
 * Keeps a Bloom filter of the keys of each ledger in the leader's memory. Most lookups
 * are for new keys, and would otherwise search every key table of the ledger.
 *
 * A filter is a cache. It is built in the background from a ledger's records, and again
 * when the ledger has outgrown it or has shrunk. It has no false negatives, because a key
 * is either in the ledger when a build starts, or in a write that the build observes.
 */
import type { Clock, Random } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import type { NodeBudget } from "../../../core/node_budget.ts";
import { KeyHasher } from "../../../core/replica/reads/keys/memory_table.ts";
import type { GroupReplica } from "../replica.ts";

/** The bits per key and the probes, which give a full filter 0.4% false positives. */
const BITS_PER_KEY = 12;
const PROBE_COUNT = 6;
/** The size of all filters, as a fraction of the limit of the pool "jobs". */
const POOL_FRACTION = 1 / 4;
/** The lowest capacity of a filter, in keys. */
const CAPACITY_MIN = 1_024;
/** The ratio of capacity to keys at which a filter is too large. */
const OVERSIZE_FACTOR = 8;
/** The time between checks for filters that are too large, and after a failed build. */
const REVIEW_INTERVAL_MS = 60_000;

/** The parts of a Raft group that filters use. */
export interface FilterHost {
  readonly replica: GroupReplica;
  readonly clock: Clock;
  readonly random: Random;
  readonly nodeBudget: NodeBudget;
}

/** The keys that a write adds to some ledgers. */
export type WrittenKeys = readonly {
  readonly logId: LogId;
  readonly entries: readonly { readonly key: Uint8Array }[];
}[];

/** Calls `visit` with the key of every entry that an ended write has added to a ledger. */
export type KeyScanner = (
  logId: LogId,
  visit: (key: Uint8Array) => void,
) => Promise<void>;

/** The filters of one term of leadership. */
export class KeyFilters {
  readonly #raftGroup: FilterHost;
  readonly #scan: KeyScanner;
  readonly #filters = new Map<LogId, BloomFilter>();
  readonly #writesInFlight = new Set<WrittenKeys>();
  /** The filter that is being built. There is one at a time. */
  #building: BloomFilter | undefined;
  /** The ledgers whose build has failed since the last review. */
  readonly #failed = new Set<LogId>();
  #reviewedMs = 0;
  #usedBytes = 0;

  constructor(raftGroup: FilterHost, scan: KeyScanner) {
    this.#raftGroup = raftGroup;
    this.#scan = scan;
  }

  /** The size of all filters. */
  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Reports whether a ledger may have a key, and starts a build if one is due. */
  mayContain(logId: LogId, key: Uint8Array): boolean {
    this.#reviewIfDue();
    const filter = this.#filters.get(logId);
    if (filter === undefined || filter.isFull) this.#startBuild(logId);
    return filter?.mayContain(key) ?? true;
  }

  /** Runs a write. Its keys are in the filters from the start. */
  async track<T>(keys: WrittenKeys, write: () => Promise<T>): Promise<T> {
    this.#writesInFlight.add(keys);
    for (const { logId } of keys) this.#filters.get(logId)?.addWrite(keys);
    this.#building?.addWrite(keys);
    try {
      return await write();
    } finally {
      this.#writesInFlight.delete(keys);
    }
  }

  #startBuild(logId: LogId): void {
    if (this.#building !== undefined || this.#failed.has(logId)) return;
    const { nodeBudget, random } = this.#raftGroup;
    const capacity = Math.max(CAPACITY_MIN, 2 * this.#countEntries(logId));
    const wantedBytes = Math.ceil(capacity * BITS_PER_KEY / 8);
    const countFreeBytes = (): number =>
      nodeBudget.limits.jobs * POOL_FRACTION - this.#usedBytes;
    // The old filter serves lookups during the build, unless its memory is needed.
    if (wantedBytes / 2 > countFreeBytes()) this.#remove(logId);
    const sizeBytes = Math.min(wantedBytes, countFreeBytes());
    // A filter with fewer bits would pass most lookups.
    if (sizeBytes < wantedBytes / 8) return void this.#failed.add(logId);
    const seed = random.nextU32();
    void this.#build(new BloomFilter({ logId, capacity, sizeBytes, seed }));
  }

  async #build(filter: BloomFilter): Promise<void> {
    const { logId } = filter;
    this.#building = filter;
    this.#usedBytes += filter.sizeBytes;
    for (const keys of this.#writesInFlight) filter.addWrite(keys);
    try {
      await this.#scan(logId, (key) => filter.add(key));
      this.#remove(logId);
      this.#filters.set(logId, filter);
    } catch (error) {
      // Lookups work without a filter, and report the error if it concerns them.
      if (!isProglogError(error)) throw error;
      this.#usedBytes -= filter.sizeBytes;
      this.#failed.add(logId);
    } finally {
      this.#building = undefined;
    }
  }

  /** Drops the filters of ledgers that were trimmed or deleted. */
  #reviewIfDue(): void {
    const nowMs = this.#raftGroup.clock.monotonicMs();
    if (nowMs - this.#reviewedMs < REVIEW_INTERVAL_MS) return;
    this.#reviewedMs = nowMs;
    this.#failed.clear();
    for (const [logId, { capacity }] of this.#filters) {
      const count = this.#countEntries(logId);
      const isOversized = capacity > CAPACITY_MIN &&
        capacity > OVERSIZE_FACTOR * count;
      if (isOversized || count === 0) this.#remove(logId);
    }
  }

  #countEntries(logId: LogId): number {
    const { logs } = this.#raftGroup.replica;
    return (logs.nextOffset(logId) ?? 0) - (logs.startOffset(logId) ?? 0);
  }

  #remove(logId: LogId): void {
    this.#usedBytes -= this.#filters.get(logId)?.sizeBytes ?? 0;
    this.#filters.delete(logId);
  }
}

/** A Bloom filter of the keys of one ledger, with double hashing. */
class BloomFilter {
  readonly logId: LogId;
  /** The number of keys after which the filter should be replaced. */
  readonly capacity: number;
  readonly #bits: Uint8Array;
  readonly #hasher: KeyHasher;
  #count = 0;

  constructor({ logId, capacity, sizeBytes, seed }: {
    readonly logId: LogId;
    readonly capacity: number;
    readonly sizeBytes: number;
    readonly seed: number;
  }) {
    this.logId = logId;
    this.capacity = capacity;
    this.#bits = new Uint8Array(sizeBytes);
    this.#hasher = new KeyHasher(seed, { hashMask: 0xffff_ffff });
  }

  get sizeBytes(): number {
    return this.#bits.length;
  }

  get isFull(): boolean {
    return this.#count > this.capacity;
  }

  /** Adds the keys that a write has for this ledger. */
  addWrite(keys: WrittenKeys): void {
    const own = keys.find(({ logId }) => logId === this.logId);
    for (const { key } of own?.entries ?? []) this.add(key);
  }

  add(key: Uint8Array): void {
    this.#count += 1;
    this.#hash(key);
    for (let probe = 0; probe < PROBE_COUNT; probe++) {
      const bit = this.#getBit(probe);
      this.#bits[bit >>> 3]! |= 1 << (bit & 7);
    }
  }

  mayContain(key: Uint8Array): boolean {
    this.#hash(key);
    for (let probe = 0; probe < PROBE_COUNT; probe++) {
      const bit = this.#getBit(probe);
      if ((this.#bits[bit >>> 3]! & 1 << (bit & 7)) === 0) return false;
    }
    return true;
  }

  #hash(bytes: Uint8Array): void {
    this.#hasher.hash(this.logId, { bytes, keyStart: 0, keyEnd: bytes.length });
  }

  /** Returns the position of a probe for the last key that was hashed. */
  #getBit(probe: number): number {
    const { high, low } = this.#hasher;
    return ((high + probe * low) >>> 0) % (8 * this.#bits.length);
  }
}
