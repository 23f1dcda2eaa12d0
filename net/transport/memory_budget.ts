/**
 * Bytes that all connections of a server hold in one direction: requests that are not
 * done, or answers that clients do not read. Over the bound the largest connection
 * frees memory, so one client cannot take the room of the others.
 */

/**
 * A connection may hold its part of the whole, within these bounds, even while others
 * have taken all: a running call cannot free what it holds.
 */
const ALWAYS_BYTES = { min: 64 * 1024, max: 1024 * 1024 };

export class MemoryBudget {
  readonly maxBytes: number;
  readonly #shares = new Set<MemoryShare>();
  #heldBytes = 0;

  constructor(maxBytes: number) {
    this.maxBytes = maxBytes;
  }

  /** The total that all shares hold. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** Half is taken: from here on others wait where they can. */
  get isTight(): boolean {
    return this.#heldBytes > this.maxBytes / 2;
  }

  /** For each connection, if all had the same. */
  get partBytes(): number {
    return this.maxBytes / this.#shares.size;
  }

  /**
   * `evict` frees what it can. The budget calls it when this share is the largest, or
   * holds more than `shareMaxBytes`.
   */
  join(evict: () => void, shareMaxBytes = Infinity): MemoryShare {
    const share = new MemoryShare(this, { evict, maxBytes: shareMaxBytes });
    this.#shares.add(share);
    return share;
  }

  /** Records a change in what `share` holds, and evicts if a limit is now exceeded. */
  charge(share: MemoryShare, bytes: number): void {
    this.#heldBytes += bytes;
    if (bytes <= 0) return;
    while (this.#heldBytes > this.maxBytes) {
      const before = this.#heldBytes;
      this.#largest()?.evict();
      // Running handlers hold the rest.
      if (this.#heldBytes >= before) break;
    }
    if (share.heldBytes > share.maxBytes) share.evict();
  }

  leave(share: MemoryShare): void {
    this.#shares.delete(share);
  }

  #largest(): MemoryShare | undefined {
    let largest: MemoryShare | undefined;
    for (const share of this.#shares) {
      if (share.heldBytes > (largest?.heldBytes ?? 0)) largest = share;
    }
    return largest;
  }
}

/** What one connection holds. */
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

  /** Negative when bytes have left. May call `evict` of this share or another. */
  add(bytes: number): void {
    this.#heldBytes += bytes;
    this.#budget.charge(this, bytes);
  }

  /** Nothing could be freed: the next request is refused. */
  get isExhausted(): boolean {
    if (this.#heldBytes > this.maxBytes) return true;
    if (this.#budget.heldBytes <= this.#budget.maxBytes) return false;
    const { min, max } = ALWAYS_BYTES;
    const partBytes = Math.max(min, this.#budget.partBytes);
    return this.#heldBytes > Math.min(max, partBytes);
  }

  /** The connection is gone, with all that it held. */
  leave(): void {
    this.add(-this.#heldBytes);
    this.#budget.leave(this);
  }
}
