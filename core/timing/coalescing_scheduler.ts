/**
 * Timer coalescing. A long timer may fire slightly late, so that timers due at
 * about the same time share one wake-up. Wake-ups dominate the CPU cost of an
 * idle node.
 */
import type { Clock, Scheduler } from "../env.ts";
import { afterPoll } from "./time.ts";

/**
 * A timer may fire late by this fraction of its delay, up to `SLACK_MAX_MS`.
 */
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
  /** The latest time at which the timer may fire. */
  readonly latestMs: number;
  readonly callback: () => void;
}

/** A `Scheduler` that coalesces timers on top of another scheduler. */
export class CoalescingScheduler implements Scheduler {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Scheduler;
  readonly #timers = new Set<Timer>();
  /** The time of the next scheduled wake-up, or Infinity if there is none. */
  #nextWakeMs = Infinity;
  #cancelWake: () => void = () => undefined;
  /** A lower bound on the due time of all timers. */
  #earliestDueMs = Infinity;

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
    if (dueMs < this.#earliestDueMs) this.#earliestDueMs = dueMs;
    if (timer.latestMs < this.#nextWakeMs) this.#scheduleWake(timer.latestMs);
    return () => this.#cancelTimer(timer);
  }

  afterPoll(callback: () => void): () => void {
    return afterPoll(this.#scheduler, callback);
  }

  catchUp(): void {
    if (this.#clock.monotonicMs() < this.#earliestDueMs) return;
    // Run the callbacks asynchronously, so that their errors cannot reach the
    // caller.
    this.#scheduler.after(0, () => this.#runDueTimers());
  }

  #scheduleWake(atMs: number): void {
    this.#cancelWake();
    this.#nextWakeMs = atMs;
    const delayMs = Math.max(0, atMs - this.#clock.monotonicMs());
    this.#cancelWake = this.#scheduler.after(delayMs, () => {
      this.#nextWakeMs = Infinity;
      this.#runDueTimers();
    });
  }

  /**
   * Cancels a timer. Removing the last one cancels the wake-up, so that the
   * process can exit.
   */
  #cancelTimer(timer: Timer): void {
    if (this.#timers.delete(timer) && this.#timers.size === 0) {
      this.#scheduleNextWake();
    }
  }

  #runDueTimers(): void {
    const nowMs = this.#clock.monotonicMs();
    const dueTimers = [...this.#timers].filter((timer) => timer.dueMs <= nowMs);
    try {
      for (const timer of dueTimers) {
        // An earlier callback may have cancelled this timer.
        if (this.#timers.delete(timer)) timer.callback();
      }
    } finally {
      this.#scheduleNextWake();
    }
  }

  #scheduleNextWake(): void {
    let wakeMs = Infinity;
    this.#earliestDueMs = Infinity;
    for (const { dueMs, latestMs } of this.#timers) {
      if (latestMs < wakeMs) wakeMs = latestMs;
      if (dueMs < this.#earliestDueMs) this.#earliestDueMs = dueMs;
    }
    if (wakeMs === this.#nextWakeMs) return;
    if (wakeMs < Infinity) return this.#scheduleWake(wakeMs);
    this.#cancelWake();
    this.#nextWakeMs = Infinity;
  }
}
