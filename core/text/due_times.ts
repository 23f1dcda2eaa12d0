/** Checks the due times of jobs. The console uses this file, so it must run in a browser. */
import { MINUTE_MS } from "../timing/time.ts";

/**
 * Returns the suffix ": wrong clock" if a job's due time contradicts its state by more
 * than a minute, and otherwise an empty string. The leader derives the state from its
 * own clock, and the caller computes `dueInMs` with another.
 */
export function formatClockHint(state: string, dueInMs: number): string {
  const isContradicted = state === "delayed"
    ? dueInMs < -MINUTE_MS
    : (state === "ready" || state === "blocked") && dueInMs > MINUTE_MS;
  return isContradicted ? ": wrong clock" : "";
}

/**
 * Reports whether `elapsedMs` can be shown as the time for which a job has been due. It
 * is far below 0 if a wrong clock has put the job's append time in the future.
 */
export function isDueTimeKnown(elapsedMs: number): boolean {
  return elapsedMs >= -MINUTE_MS;
}
