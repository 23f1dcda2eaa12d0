/**
 * A scheduler for tests that fire timers explicitly instead of waiting for
 * them.
 */
import type { Scheduler } from "../../core/env.ts";

/** A `Scheduler` that ignores delays and runs its timers only in `fire`. */
export class ManualScheduler implements Scheduler {
  #pending: (() => void | Promise<void>)[] = [];

  after(_delayMs: number, callback: () => void): () => void {
    this.#pending.push(callback);
    return () => {
      this.#pending = this.#pending.filter((other) => other !== callback);
    };
  }

  /** The number of timers that have neither fired nor been cancelled. */
  get pendingCount(): number {
    return this.#pending.length;
  }

  /**
   * Runs all pending timers in order, awaiting each. Timers that they schedule
   * stay pending.
   */
  async fire(): Promise<void> {
    const due = this.#pending;
    this.#pending = [];
    for (const callback of due) await callback();
  }
}
