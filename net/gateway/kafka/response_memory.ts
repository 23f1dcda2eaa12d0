/**
 * Sizes the responses to fetches so that the unread responses of all connections
 * stay within their budget. Consumers then slow down instead of being evicted.
 */
import process from "node:process";
import type { ResponseGrant } from "../../service/types.ts";
import type { MemoryBudget } from "../../transport/memory_budget.ts";

/**
 * The smallest grant, which keeps clients that do not read from stopping the
 * others. A thousand such grants fit in the other half of the server's budget.
 */
const GRANT_BYTES_MIN = 16 * 1024;
/** The fraction of the free memory that one response may take. */
const GRANT_FRACTION = 1 / 3;

interface Waiter {
  readonly bytes: number;
  readonly resolve: (reservation: ResponseGrant) => void;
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

  /**
   * Reserves up to `bytes`. It returns a promise if it must wait, which it does only for
   * other reservations, never for a client.
   */
  reserve(bytes: number): ResponseGrant | Promise<ResponseGrant> {
    const granted = this.#waiters.length === 0 && this.#tryGrant(bytes);
    return granted ||
      new Promise((resolve) => this.#waiters.push({ bytes, resolve }));
  }

  #tryGrant(wantedBytes: number): ResponseGrant | undefined {
    const freeBytes = this.#budget.maxBytes / 2 - this.#budget.heldBytes;
    let bytes = Math.min(
      wantedBytes,
      Math.max(GRANT_BYTES_MIN, Math.floor(freeBytes * GRANT_FRACTION)),
    );
    const fits = this.#reservedBytes + bytes <= freeBytes;
    if (!fits && this.#reservedBytes > 0) return undefined;
    this.#reservedBytes += bytes;
    const release = (usedBytes = bytes): void => {
      // A response below the smallest grant would have been allowed in any case.
      if (usedBytes < GRANT_BYTES_MIN) this.#release(bytes);
      else this.#releaseAfterWrite(bytes);
    };
    const shrink = (usedBytes: number): void => {
      const unusedBytes = Math.max(0, bytes - usedBytes);
      bytes -= unusedBytes;
      this.#release(unusedBytes);
    };
    return { bytes, shrink, release };
  }

  /**
   * Ends a reservation once the budget includes its response. The response is
   * queued in a microtask, and written in the tick after that.
   */
  #releaseAfterWrite(bytes: number): void {
    queueMicrotask(() =>
      process.nextTick(() => process.nextTick(() => this.#release(bytes)))
    );
  }

  #release(bytes: number): void {
    this.#reservedBytes -= bytes;
    while (this.#waiters.length > 0) {
      const reservation = this.#tryGrant(this.#waiters[0]!.bytes);
      if (reservation === undefined) return;
      this.#waiters.shift()!.resolve(reservation);
    }
  }
}
