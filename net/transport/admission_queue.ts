/**
 * Admits large reads against the budget for unread responses, before their records are
 * decoded or encoded. Without it, every connection could build a response at once, and
 * the evicted ones would pile up faster than the garbage collector frees them.
 *
 * Reads shrink as the budget fills, so only a record above `SMALL_READ_BYTES` waits.
 * If no waiter fits for a while, the connections that hold the most are closed.
 */
import process from "node:process";
import type { Cold, ReadAdmission } from "../../core/cold_read.ts";
import type { Scheduler } from "../../core/env.ts";
import type { MemoryBudget } from "./memory_budget.ts";

/** The size up to which a read is always admitted, and below which none shrinks. */
export const SMALL_READ_BYTES = 320 * 1024;
/** The fraction of the free memory that a read of several records may take. */
const READ_FRACTION = 1 / 4;
/** The factor by which base64 enlarges a response. */
const EXPANSION = 4 / 3;
/** The interval at which waiters are compared with the free memory. */
const POLL_INTERVAL_MS = 10;
/** The time without room for a waiter after which connections are closed. */
export const STALL_MAX_MS = 250;

/** The reads of one connection that wait for memory. */
interface Waiter extends PromiseWithResolvers<void> {
  readonly sizeBytes: number;
  readonly isClosed: () => boolean;
}

/** The connections that wait for one budget, in order of arrival. */
export class AdmissionQueue {
  readonly #budget: MemoryBudget;
  readonly #scheduler: Scheduler;
  readonly #waiters = new Map<ReadAdmission, Waiter>();
  /** The size of the admitted responses that the budget does not include yet. */
  #admittedBytes = 0;
  /** The time since a poll last woke a waiter. While it is 0, the woken reads may pass. */
  #stalledMs = 0;

  constructor(budget: MemoryBudget, scheduler: Scheduler) {
    this.#budget = budget;
    this.#scheduler = scheduler;
  }

  /** Returns the admission for the reads of one connection. */
  join(isClosed: () => boolean): ReadAdmission {
    const admission: ReadAdmission = {
      getBytesMax: () =>
        this.#waiters.size > 0 ? SMALL_READ_BYTES : Math.max(
          SMALL_READ_BYTES,
          Math.floor(this.#freeBytes * READ_FRACTION),
        ),
      check: (sizeBytes) =>
        this.#admits(sizeBytes)
          ? undefined
          : this.#wait(admission, { sizeBytes, isClosed }),
      charge: (sizeBytes) => this.#charge(sizeBytes),
      getWait: () => toCold(this.#waiters.get(admission)),
    };
    return admission;
  }

  get #freeBytes(): number {
    return this.#budget.maxBytes - this.#budget.heldBytes - this.#admittedBytes;
  }

  /** Returns the memory that a read needs. Even the largest fits after an eviction. */
  #getCost(sizeBytes: number): number {
    return Math.min(
      Math.ceil(sizeBytes * EXPANSION),
      this.#budget.maxBytes / 2,
    );
  }

  #admits(sizeBytes: number): boolean {
    if (sizeBytes <= SMALL_READ_BYTES) return true;
    const mayPass = this.#waiters.size === 0 || this.#stalledMs === 0;
    return mayPass && this.#getCost(sizeBytes) <= this.#freeBytes;
  }

  /**
   * Counts a response until the budget includes it. The response is queued in a
   * microtask, and written in the tick after that.
   */
  #charge(sizeBytes: number): void {
    if (sizeBytes <= SMALL_READ_BYTES) return;
    if (this.#admittedBytes === 0) {
      process.nextTick(() => process.nextTick(() => this.#admittedBytes = 0));
    }
    this.#admittedBytes += this.#getCost(sizeBytes);
  }

  #wait(
    admission: ReadAdmission,
    request: Pick<Waiter, "sizeBytes" | "isClosed">,
  ): Cold | undefined {
    if (this.#waiters.size === 0) {
      this.#stalledMs = 0;
      this.#schedulePoll();
    }
    if (!this.#waiters.has(admission)) {
      this.#waiters.set(admission, { ...request, ...Promise.withResolvers() });
    }
    return admission.getWait();
  }

  #schedulePoll(): void {
    this.#scheduler.after(POLL_INTERVAL_MS, () => {
      this.#stalledMs += POLL_INTERVAL_MS;
      this.#wakeWaiters();
      if (this.#waiters.size > 0 && this.#stalledMs >= STALL_MAX_MS) {
        this.#budget.evictTo(this.#budget.maxBytes / 2);
        this.#wakeWaiters();
      }
      if (this.#waiters.size > 0) this.#schedulePoll();
    });
  }

  /** Wakes the oldest waiters that fit, and those whose connections have closed. */
  #wakeWaiters(): void {
    let freeBytes = this.#freeBytes;
    for (const [admission, { sizeBytes, isClosed, resolve }] of this.#waiters) {
      if (!isClosed()) {
        freeBytes -= this.#getCost(sizeBytes);
        if (freeBytes < 0) continue;
        this.#stalledMs = 0;
      }
      this.#waiters.delete(admission);
      resolve();
    }
  }
}

function toCold(waiter: Waiter | undefined): Cold | undefined {
  return waiter && { cold: waiter.promise, isDeferred: true };
}
