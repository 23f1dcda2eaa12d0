/**
 * Sizes the responses to fetches so that the unread responses of all connections
 * stay within their budget. Consumers then slow down instead of being evicted.
 */
import process from "node:process";
import type { MemoryBudget } from "../../transport/memory_budget.ts";

/**
 * The smallest grant, which keeps clients that do not read from stopping the
 * others. A thousand such grants fit in the other half of the server's budget.
 */
const GRANT_BYTES_MIN = 16 * 1024;
/** The fraction of the free memory that one response may take. */
const GRANT_FRACTION = 1 / 3;

/** The permission to build a response of up to `bytes`. */
export interface Reservation {
  readonly bytes: number;
  /** Must be called once, in the turn in which the response is returned. */
  readonly release: () => void;
}

interface Waiter {
  readonly bytes: number;
  readonly resolve: (reservation: Reservation) => void;
}

/** Grants reservations from half of a budget, in order of arrival. */
export class ResponseMemory {
  readonly #budget: Pick<MemoryBudget, "heldBytes" | "maxBytes">;
  /** Each connection has at most one waiter. */
  readonly #waiters: Waiter[] = [];
  #reservedBytes = 0;

  constructor(budget: Pick<MemoryBudget, "heldBytes" | "maxBytes">) {
    this.#budget = budget;
  }

  /** Reserves up to `bytes`. It waits only for other reservations, never for a client. */
  reserve(bytes: number): Promise<Reservation> {
    return new Promise((resolve) => {
      this.#waiters.push({ bytes, resolve });
      this.#grantPending();
    });
  }

  #grantPending(): void {
    const freeBytes = this.#budget.maxBytes / 2 - this.#budget.heldBytes;
    const bytesMax = Math.max(
      GRANT_BYTES_MIN,
      Math.floor(freeBytes * GRANT_FRACTION),
    );
    while (this.#waiters.length > 0) {
      const bytes = Math.min(this.#waiters[0]!.bytes, bytesMax);
      const fits = this.#reservedBytes + bytes <= freeBytes;
      if (!fits && this.#reservedBytes > 0) return;
      this.#reservedBytes += bytes;
      const release = () => this.#release(bytes);
      this.#waiters.shift()!.resolve({ bytes, release });
    }
  }

  /**
   * Ends a reservation once the budget includes its response. The response is
   * queued in a microtask, and written in the tick after that.
   */
  #release(bytes: number): void {
    process.nextTick(() =>
      process.nextTick(() => {
        this.#reservedBytes -= bytes;
        this.#grantPending();
      })
    );
  }
}
