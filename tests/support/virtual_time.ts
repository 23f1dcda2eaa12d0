/**
 * A clock and scheduler that a test advances explicitly, so that it never waits
 * for real time.
 */
import { setImmediate } from "node:timers";
import type { Clock, Scheduler } from "../../core/env.ts";
import { EventQueue } from "../sim/world/event_queue.ts";

/** The wall time when the monotonic time is 0. */
const WALL_START_MS = 1_700_000_000_000;

/**
 * A virtual clock with timers. The asynchronous methods let promises settle
 * after each timer.
 */
export class VirtualTime implements Clock, Scheduler {
  readonly #events = new EventQueue();
  #wallStartMs = WALL_START_MS;

  wallMs(): number {
    return this.#wallStartMs + Math.floor(this.#events.nowMs);
  }

  monotonicMs(): number {
    return this.#events.nowMs;
  }

  after(delayMs: number, callback: () => void): () => void {
    return this.#events.after(Math.max(0, delayMs), callback);
  }

  /** The number of timers that have neither fired nor been cancelled. */
  get timerCount(): number {
    return this.#events.waitingCount;
  }

  /** Sets the wall clock ahead. The monotonic clock and the timers are not affected. */
  stepWallClock(byMs: number): void {
    this.#wallStartMs += byMs;
  }

  /** Advances the clock and fires the due timers synchronously. */
  advance(byMs: number): void {
    const endMs = this.#events.nowMs + byMs;
    while (this.#events.step(endMs));
  }

  /** Advances the clock by `forMs`, firing the due timers. */
  async run(forMs: number): Promise<void> {
    const endMs = this.#events.nowMs + forMs;
    await settle();
    while (this.#events.step(endMs)) await settle();
  }

  /**
   * Advances the clock until `isDone` returns true. Throws if that takes more
   * than `maxMs`.
   */
  async until(isDone: () => boolean, maxMs = 10_000): Promise<void> {
    const endMs = this.#events.nowMs + maxMs;
    await settle();
    while (!isDone()) {
      if (!this.#events.step(endMs)) {
        throw new Error(`Condition not met within ${maxMs} ms: ${isDone}`);
      }
      await settle();
    }
  }

  /** Advances the clock until `promise` settles, and returns its result. */
  async settled<T>(promise: Promise<T>, maxMs = 10_000): Promise<T> {
    let isSettled = false;
    const markSettled = () => {
      isSettled = true;
    };
    promise.then(markSettled, markSettled);
    await this.until(() => isSettled, maxMs);
    return promise;
  }
}

/** Resolves after all pending microtasks have run. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
