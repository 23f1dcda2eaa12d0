/**
 * Keeps the order of the stored jobs of each key. A _chain_ is a double-ended queue of the
 * jobs that wait behind an earlier one, its _guard_. The guard has a timer or has returned,
 * so the leader always comes back to it. When it has ended, the first jobs of the chain
 * return, and the last of them is the new guard.
 *
 * Invariants:
 * 1. While a key has a chain, a new job of that key joins its end.
 * 2. The row of a guard that has ended stays in `returned` until its chain has advanced.
 * 3. A link may be stale, because its job can end while it waits. The job's entry decides.
 *    A stale link stays stale if the job is retried, because it has the former append time.
 */
import {
  CHAIN,
  type Chain,
  LINK,
  type Link,
  type PlacedJob,
  toChainKey,
  toLinkKey,
} from "./store_format.ts";
import type { StoreWrite } from "./store_write.ts";

/** The number of a new chain's first link. It leaves room for links at the front. */
const INITIAL_LINK = 2 ** 32;
/** Maximum number of chains that the leader remembers, per queue. */
const CACHED_CHAINS_MAX = 4_096;

/** The chains that committed writes have left, by key. It may lack any. */
export type ChainCache = Map<string, Chain>;

/** The chains of a store, as one write changes them. */
export class KeyChains {
  readonly #write: StoreWrite;
  readonly #cache: ChainCache;
  /** Whether the cache has every chain, so that absent keys need no lookup. */
  readonly #isCacheComplete: boolean;
  /** The chains that `load` has looked up, with the changes of the write. */
  readonly #chains = new Map<string, Chain | undefined>();
  readonly #changedKeys = new Set<string>();

  constructor(write: StoreWrite, cache: ChainCache) {
    this.#write = write;
    this.#cache = cache;
    this.#isCacheComplete = cache.size === write.summary.chainCount;
  }

  /** Looks up the chain of a key. The other methods require that. */
  async load(key: string): Promise<Chain | undefined> {
    if (this.#chains.has(key)) return this.#chains.get(key);
    const { store, signal } = this.#write;
    const chain = this.#isCacheComplete || this.#cache.has(key)
      ? this.#cache.get(key)
      : await store.find(toChainKey(key), CHAIN, signal);
    this.#chains.set(key, chain);
    return chain;
  }

  /** Reports whether a key has a chain. */
  has(key: string): boolean {
    return this.#chains.get(key) !== undefined;
  }

  /** Returns the guard of a key's chain, if it has one. */
  findGuard(key: string): number | undefined {
    return this.#chains.get(key)?.guard;
  }

  /** Adds a job to the end of an existing chain. */
  append(key: string, job: Link): void {
    const chain = this.#chains.get(key)!;
    this.#write.put(toLinkKey(key, chain.endLink), LINK, job);
    this.#set(key, { ...chain, endLink: chain.endLink + 1 });
  }

  /** Sets the guard of a chain, which may be new, and adds jobs to its front. */
  prepend(key: string, guard: number, jobs: readonly Link[]): void {
    const { firstLink: endOfNew = INITIAL_LINK, endLink = INITIAL_LINK } =
      this.#chains.get(key) ?? {};
    const firstLink = endOfNew - jobs.length;
    for (const [index, job] of jobs.entries()) {
      this.#write.put(toLinkKey(key, firstLink + index), LINK, job);
    }
    this.#set(key, { guard, firstLink, endLink });
  }

  /**
   * Returns up to `countMax` jobs from the front of an existing chain, whose guard has
   * ended. Reports false if the write filled up with stale links before it found a job.
   */
  async advance(key: string, countMax: number): Promise<boolean> {
    const write = this.#write;
    const chain = { ...this.#chains.get(key)! };
    const taken = new Set<number>();
    while (chain.firstLink < chain.endLink) {
      if (taken.size === countMax || write.isFull) break;
      const linkKey = toLinkKey(key, chain.firstLink++);
      const job = await this.#findLinkedJob(linkKey);
      write.delete(linkKey);
      if (job === undefined || taken.has(job.offset)) continue;
      write.takeBack(job);
      taken.add(job.offset);
      chain.guard = job.offset;
    }
    const isEmpty = chain.firstLink === chain.endLink;
    this.#set(key, isEmpty ? undefined : chain);
    return isEmpty || taken.size > 0;
  }

  /**
   * Gives the jobs of an existing chain timers that are due, and deletes the chain. Reports
   * false if the write filled up first.
   */
  async dissolve(key: string): Promise<boolean> {
    const write = this.#write;
    const chain = { ...this.#chains.get(key)! };
    const released = new Set<number>();
    write.summary.hasUnchainedJobs = true;
    while (chain.firstLink < chain.endLink && !write.isFull) {
      const linkKey = toLinkKey(key, chain.firstLink);
      const job = await this.#findLinkedJob(linkKey);
      if (job !== undefined && !released.has(job.offset)) {
        if (!write.fits(job.record.length)) break;
        const state = job.attempts > 0 ? "retrying" : "delayed";
        const dueMs = Math.max(job.dueMs, job.appendTimeMs);
        write.update(job, { ...job, state, dueMs });
        released.add(job.offset);
      }
      write.delete(linkKey);
      chain.firstLink += 1;
    }
    const isEmpty = chain.firstLink === chain.endLink;
    this.#set(key, isEmpty ? undefined : chain);
    return isEmpty;
  }

  /** Adds the changed chains to the write. Call it last. */
  finish(): void {
    for (const key of this.#changedKeys) {
      const chain = this.#chains.get(key);
      if (chain === undefined) {
        this.#write.delete(toChainKey(key));
        this.#write.endedChains.push(key);
      } else this.#write.put(toChainKey(key), CHAIN, chain);
    }
  }

  /** Updates the cache. Call it once the write is committed. */
  committed(): void {
    const cache = this.#cache;
    for (const [key, chain] of this.#chains) {
      if (chain === undefined) cache.delete(key);
      else if (cache.has(key) || cache.size < CACHED_CHAINS_MAX) {
        cache.set(key, chain);
      }
    }
  }

  /** Returns the job of a link, or undefined if the link is stale. */
  async #findLinkedJob(linkKey: string): Promise<PlacedJob | undefined> {
    const { store, signal } = this.#write;
    const link = await store.find(linkKey, LINK, signal);
    if (link === undefined) return undefined;
    const job = await store.findWaiting(link.offset, signal);
    const isCurrent = job?.state === "blocked" &&
      job.appendTimeMs === link.appendTimeMs;
    return isCurrent ? job : undefined;
  }

  #set(key: string, chain: Chain | undefined): void {
    const { summary } = this.#write;
    const change = Number(chain !== undefined) - Number(this.has(key));
    summary.chainCount = Math.max(0, summary.chainCount + change);
    this.#chains.set(key, chain);
    this.#changedKeys.add(key);
  }
}
