/** The system's implementations of `Clock` and `Scheduler`. */

import type { Clock, Scheduler } from "../../core/env.ts";

/**
 * Maximum delay of a runtime timer, almost 25 days. A longer delay would fire
 * immediately.
 */
const TIMER_DELAY_MAX_MS = 2 ** 31 - 1;

/** Returns the system's wall clock and monotonic clock. */
export function createClock(): Clock {
  return {
    wallMs: () => Date.now(),
    monotonicMs: () => performance.now(),
  };
}

/**
 * Returns a scheduler whose pending timers keep the process alive. It supports
 * delays beyond the runtime's maximum.
 */
export function createScheduler(): Scheduler {
  return {
    after(delayMs, callback) {
      let timer: ReturnType<typeof setTimeout>;
      const schedule = (remainingMs: number) => {
        timer = remainingMs <= TIMER_DELAY_MAX_MS
          ? setTimeout(callback, remainingMs)
          : setTimeout(
            () => schedule(remainingMs - TIMER_DELAY_MAX_MS),
            TIMER_DELAY_MAX_MS,
          );
      };
      schedule(delayMs);
      return () => clearTimeout(timer);
    },
  };
}

/**
 * Returns a signal that aborts after `delayMs`, capped at almost 25 days. It
 * does not keep the process alive.
 */
export function timeoutSignal(delayMs: number): AbortSignal {
  return AbortSignal.timeout(Math.min(delayMs, TIMER_DELAY_MAX_MS));
}
