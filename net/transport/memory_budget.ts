/**
 * Limits the memory that all connections of a server hold for one purpose:
 * unfinished requests or unread responses. Above the limit, the connection that
 * holds the most must free memory, so one client cannot starve the others.
 *
 * Smaller flow-control windows would also bound the memory, but reduce throughput on
 * links with a high latency.
 */

/**
 * Bounds on the fair share that a connection may hold even when the budget is
 * exhausted. This guarantee is needed because running calls cannot be evicted.
 */
const GUARANTEED_BYTES = { min: 64 * 1024, max: 1024 * 1024 };

/** A memory limit that is shared by several connections. */
export class MemoryBudget {
  readonly maxBytes: number;
  readonly #shares = new Set<MemoryShare>();
  /** The size of each cache, by the function that empties it. */
  readonly #caches = new Map<() => void, number>();
  /** The total size of the caches. `heldBytes` does not include it. */
  cachedBytes = 0;
  #heldBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** The total number of bytes held by all connections. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Whether more than half of the budget is in use. Callers should then
   * postpone work that can wait.
   */
  get isUnderPressure(): boolean {
    return this.#heldBytes > this.maxBytes / 2;
  }

  /** The size by which the caches may grow. They share half of the budget. */
  get spareBytes(): number {
    return this.isUnderPressure ? 0 : this.maxBytes / 2 - this.cachedBytes;
  }

  /** Sets the size of a cache. `clear` is called when the budget comes under pressure. */
  setCachedBytes(clear: () => void, bytes: number): void {
    this.cachedBytes += bytes - (this.#caches.get(clear) ?? 0);
    if (bytes === 0) this.#caches.delete(clear);
    else this.#caches.set(clear, bytes);
  }

  /** The budget divided equally among the connections. */
  get fairShareBytes(): number {
    return this.maxBytes / this.#shares.size;
  }

  /**
   * Adds a connection and returns its share. `evict` must free as much memory
   * as it can. It is called when the share exceeds `shareMaxBytes`, or when the
   * budget is exceeded and this share is the largest.
   */
  join(evict: () => void, shareMaxBytes = Infinity): MemoryShare {
    const share = new MemoryShare(this, { evict, maxBytes: shareMaxBytes });
    this.#shares.add(share);
    return share;
  }

  /**
   * Records that `share` has grown or shrunk by `bytes`, and triggers eviction
   * if a limit is now exceeded.
   */
  charge(share: MemoryShare, bytes: number): void {
    this.#heldBytes += bytes;
    if (bytes <= 0) return;
    if (this.isUnderPressure) this.#caches.forEach((_bytes, clear) => clear());
    this.evictTo(this.maxBytes);
    if (share.heldBytes > share.maxBytes) share.evict();
  }

  /** Evicts from the largest shares until all together hold at most `bytes`. */
  evictTo(bytes: number): void {
    while (this.#heldBytes > bytes) {
      const previousBytes = this.#heldBytes;
      this.#findLargestShare()?.evict();
      // Nothing was freed, because running handlers hold the rest.
      if (this.#heldBytes >= previousBytes) break;
    }
  }

  /** Removes a share. Called by `MemoryShare.leave`. */
  leave(share: MemoryShare): void {
    this.#shares.delete(share);
  }

  #findLargestShare(): MemoryShare | undefined {
    let largest: MemoryShare | undefined;
    for (const share of this.#shares) {
      if (share.heldBytes > (largest?.heldBytes ?? 0)) largest = share;
    }
    return largest;
  }
}

/** The part of a `MemoryBudget` that one connection holds. */
export class MemoryShare {
  readonly evict: () => void;
  readonly maxBytes: number;
  readonly #budget: MemoryBudget;
  #heldBytes = 0;

  constructor(
    budget: MemoryBudget,
    options: { evict: () => void; maxBytes: number },
  ) {
    this.#budget = budget;
    this.evict = options.evict;
    this.maxBytes = options.maxBytes;
  }

  /** The number of bytes that this share holds. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /**
   * Adds bytes to the share, or releases them if negative. An increase may
   * evict from this share or another.
   */
  add(bytes: number): void {
    this.#heldBytes += bytes;
    this.#budget.charge(this, bytes);
  }

  /**
   * Whether the share remains over its limit after eviction, so that new
   * requests must be rejected.
   */
  get isExhausted(): boolean {
    if (this.#heldBytes > this.maxBytes) return true;
    if (this.#budget.heldBytes <= this.#budget.maxBytes) return false;
    const { min, max } = GUARANTEED_BYTES;
    const fairShareBytes = Math.max(min, this.#budget.fairShareBytes);
    return this.#heldBytes > Math.min(max, fairShareBytes);
  }

  /** Releases all bytes and removes the share from the budget. */
  leave(): void {
    this.add(-this.#heldBytes);
    this.#budget.leave(this);
  }
}
