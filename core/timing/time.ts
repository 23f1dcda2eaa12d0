/** Time units, and a promise-based delay on top of `Scheduler`. */
import type { Scheduler } from "../env.ts";

/** The number of milliseconds in a second. */
export const SECOND_MS = 1_000;
/** The number of milliseconds in a minute. */
export const MINUTE_MS = 60 * SECOND_MS;
/** The number of milliseconds in an hour. */
export const HOUR_MS = 60 * MINUTE_MS;
/** The number of milliseconds in 24 hours. */
export const DAY_MS = 24 * HOUR_MS;

/**
 * Resolves after `delayMs`, or as soon as `signal` is aborted. It never
 * rejects. A delay of 0 yields to the event loop.
 */
export function sleep(
  scheduler: Scheduler,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> {
  if (signal === undefined) {
    return new Promise((resolve) => scheduler.after(delayMs, resolve));
  }
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const wake = (): void => {
      cancel();
      signal.removeEventListener("abort", wake);
      resolve();
    };
    const cancel = scheduler.after(delayMs, wake);
    signal.addEventListener("abort", wake);
  });
}

/** Calls `Scheduler.afterPoll`, or sets a timer without a delay if there is none. */
export function afterPoll(
  scheduler: Scheduler,
  callback: () => void,
): () => void {
  return scheduler.afterPoll?.(callback) ?? scheduler.after(0, callback);
}
