/**
 * A timeout mechanism for large numbers of connections. Timeouts that start
 * close together share one timer, because a timer takes more memory than the
 * rest of an idle connection.
 */
import type { Scheduler } from "../../core/env.ts";

/**
 * The batching window: items added within it share a timer. A timeout fires at
 * most this much late.
 */
export const BATCH_MS = 50;

interface Batch<T> {
  readonly items: Set<T>;
  cancel(): void;
}

/** Calls `onTimeout` for each item that is not removed within `delayMs`. */
export class SharedTimer<T> {
  readonly #scheduler: Scheduler;
  readonly #delayMs: number;
  readonly #onTimeout: (item: T) => void;
  readonly #batchByItem = new Map<T, Batch<T>>();
  /** The batch that new items join. */
  #currentBatch: Batch<T> | undefined;

  constructor(
    { scheduler, delayMs, onTimeout }: {
      readonly scheduler: Scheduler;
      readonly delayMs: number;
      readonly onTimeout: (item: T) => void;
    },
  ) {
    this.#scheduler = scheduler;
    this.#delayMs = delayMs;
    this.#onTimeout = onTimeout;
  }

  /** Starts or restarts the timeout of an item. */
  add(item: T): void {
    this.remove(item);
    const batch = this.#currentBatch ??= this.#startBatch();
    batch.items.add(item);
    this.#batchByItem.set(item, batch);
  }

  /** Cancels the timeout of an item, if it has one. */
  remove(item: T): void {
    const batch = this.#batchByItem.get(item);
    if (batch === undefined) return;
    this.#batchByItem.delete(item);
    batch.items.delete(item);
    if (batch.items.size > 0) return;
    batch.cancel();
    if (batch === this.#currentBatch) this.#currentBatch = undefined;
  }

  #startBatch(): Batch<T> {
    const items = new Set<T>();
    const batchMs = Math.min(BATCH_MS, this.#delayMs);
    const cancelBatchEnd = this.#scheduler.after(batchMs, () => {
      if (this.#currentBatch === batch) this.#currentBatch = undefined;
    });
    const cancelTimeout = this.#scheduler.after(this.#delayMs + batchMs, () => {
      for (const item of [...items]) {
        this.remove(item);
        this.#onTimeout(item);
      }
    });
    const cancel = () => {
      cancelBatchEnd();
      cancelTimeout();
    };
    const batch = { items, cancel };
    return batch;
  }
}
