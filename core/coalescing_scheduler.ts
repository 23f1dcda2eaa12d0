/**
 * Timer coalescing. A long timer may fire slightly late, so that timers due at
 * about the same time share one wake-up. Wake-ups dominate the CPU cost of an
 * idle node.
 */
import type { Clock, Scheduler } from "./env.ts";

/** A timer may fire late by this fraction of its delay, up to `SLACK_MAX_MS`. */
const SLACK_FRACTION = 0.1;
const SLACK_MAX_MS = 250;
/** Timers with a shorter delay are not coalesced. */
const DELAY_MIN_MS = 100;

/** Returns how late a timer with the given delay may fire. */
export function timerSlackMs(delayMs: number): number {
  if (delayMs < DELAY_MIN_MS) return 0;
  return Math.min(delayMs * SLACK_FRACTION, SLACK_MAX_MS);
}

interface Timer {
  readonly dueMs: number;
  readonly latestMs: number;
  readonly callback: () => void;
}

/** A `Scheduler` that coalesces timers on top of another scheduler. */
export class CoalescingScheduler implements Scheduler {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Scheduler;
  readonly #timers = new Set<Timer>();
  /** The time of the next scheduled wake-up, or Infinity if there is none. */
  #wakeMs = Infinity;
  #cancelWake: () => void = () => undefined;
  /** A lower bound on the due time of all timers. */
  #dueMs = Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, scheduler: Scheduler) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  after(delayMs: number, callback: () => void): () => void {
    if (delayMs < DELAY_MIN_MS) return this.#scheduler.after(delayMs, callback);
    const dueMs = this.#clock.monotonicMs() + delayMs;
    const latestMs = dueMs + timerSlackMs(delayMs);
    const timer = { dueMs, latestMs, callback };
    this.#timers.add(timer);
    if (dueMs < this.#dueMs) this.#dueMs = dueMs;
    if (timer.latestMs < this.#wakeMs) this.#wakeAt(timer.latestMs);
    return () => this.#remove(timer);
  }

  catchUp(): void {
    if (this.#clock.monotonicMs() < this.#dueMs) return;
    // Run the callbacks asynchronously, so that their errors cannot reach the
    // caller.
    this.#scheduler.after(0, () => this.#run());
  }

  #wakeAt(atMs: number): void {
    this.#cancelWake();
    this.#wakeMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    this.#cancelWake = this.#scheduler.after(delayMs, () => {
      this.#wakeMs = Infinity;
      this.#run();
    });
  }

  /**
   * Cancels a timer. Removing the last one cancels the wake-up, so that the
   * process can exit.
   */
  #remove(timer: Timer): void {
    if (this.#timers.delete(timer) && this.#timers.size === 0) {
      this.#scheduleNextWake();
    }
  }

  #run(): void {
    const nowMs = this.#clock.monotonicMs();
    const due = [...this.#timers].filter((timer) => timer.dueMs <= nowMs);
    try {
      for (const timer of due) {
        // An earlier callback may have cancelled this timer.
        if (this.#timers.delete(timer)) timer.callback();
      }
    } finally {
      this.#scheduleNextWake();
    }
  }

  #scheduleNextWake(): void {
    let wakeMs = Infinity;
    this.#dueMs = Infinity;
    for (const { dueMs, latestMs } of this.#timers) {
      if (latestMs < wakeMs) wakeMs = latestMs;
      if (dueMs < this.#dueMs) this.#dueMs = dueMs;
    }
    if (wakeMs === this.#wakeMs) return;
    if (wakeMs < Infinity) return this.#wakeAt(wakeMs);
    this.#cancelWake();
    this.#wakeMs = Infinity;
  }
}
