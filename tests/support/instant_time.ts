/**
 * A virtual clock that advances by itself, for tests that should not wait for
 * timers.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import { EventQueue } from "../sim/world/event_queue.ts";

/**
 * Fires the next timer in each turn of the event loop and jumps to its
 * deadline.
 */
export class InstantTime implements Clock, Scheduler {
  readonly #events = new EventQueue();
  #isScheduled = false;
  /** The delays of the timers that have fired, in order. */
  readonly waitedMs: number[] = [];

  wallMs(): number {
    return this.#events.nowMs;
  }

  monotonicMs(): number {
    return this.#events.nowMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    const cancel = this.#events.after(delayMs, () => {
      this.waitedMs.push(delayMs);
      callback();
    });
    this.#schedule();
    return cancel;
  }

  #schedule(): void {
    if (this.#isScheduled || this.#events.waitingCount === 0) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      if (this.#events.waitingCount > 0) this.#events.step(Infinity);
      this.#schedule();
    });
  }
}
