/** Tracks the requests that wait for jobs of a queue to finish. */
import type { Scheduler } from "../../../../core/env.ts";

/** The requests that wait for the jobs of one queue. */
export class JobWaiters {
  readonly #scheduler: Scheduler;
  readonly #waiters = new Map<number, Set<() => void>>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Resolves when a job is woken, `waitMs` has passed or `signal` aborts. */
  async wait(
    offset: number,
    { waitMs, signal }: {
      readonly waitMs: number;
      readonly signal: AbortSignal;
    },
  ): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const wake = (): void => resolve();
    const waiters = this.#waiters.get(offset) ?? new Set();
    this.#waiters.set(offset, waiters.add(wake));
    const cancelTimer = this.#scheduler.after(waitMs, wake);
    signal.addEventListener("abort", wake);
    if (!signal.aborted) await promise;
    signal.removeEventListener("abort", wake);
    cancelTimer();
    waiters.delete(wake);
    if (waiters.size === 0) this.#waiters.delete(offset);
  }

  /** Ends the waits for one job. */
  wake(offset: number): void {
    for (const wake of this.#waiters.get(offset) ?? []) wake();
  }

  /** Ends all waits. */
  wakeAll(): void {
    for (const offset of this.#waiters.keys()) this.wake(offset);
  }
}
