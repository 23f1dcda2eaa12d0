/**
 * Retries the failed archive reads of a task. A job or the check of a manifest
 * makes many reads, and starts again if one fails, so without retries a steady
 * rate of errors would prevent it from ever finishing.
 */
import { type Backoff, backoffMs } from "../../timing/backoff.ts";
import { isProglogError } from "../../errors.ts";
import type { PackSource } from "../../pack/block_cache.ts";
import type { Pause } from "../../pack/run.ts";
import { sleep } from "../../timing/time.ts";
import type { ReplicaEnvironment } from "../types.ts";

/** Maximum number of attempts of one read. After that, its task fails. */
const ATTEMPTS_MAX = 10;
/**
 * The time after the start of a read within which a failure is retried. It
 * limits how long an archive that does not respond goes unreported.
 */
const RETRY_WINDOW_MS = 30_000;
const BACKOFF: Backoff = { initialMs: 20, maxMs: 1_000, jitterFraction: 0.5 };

/** The options of `withRetries`. */
export interface RetryOptions
  extends Pick<ReplicaEnvironment, "clock" | "scheduler" | "random"> {
  /** The pause of the task. It throws if the task must be abandoned. */
  readonly pause: Pause;
  /** Ends the delay before a retry. `pause` must throw once it has aborted. */
  readonly signal: AbortSignal;
}

/**
 * Returns a function that calls `read`, and repeats it with backoff if it rejects
 * with `unavailable`. A missing or damaged pack is not read again.
 */
export function withRetries(
  read: PackSource["read"],
  { clock, scheduler, random, pause, signal }: RetryOptions,
): PackSource["read"] {
  return async (pack, range) => {
    const retryUntilMs = clock.monotonicMs() + RETRY_WINDOW_MS;
    for (let attempt = 0;; attempt++) {
      try {
        return await read(pack, range);
      } catch (error) {
        const mayRetry = attempt + 1 < ATTEMPTS_MAX &&
          clock.monotonicMs() < retryUntilMs;
        if (!mayRetry || !isProglogError(error, "unavailable")) throw error;
      }
      await sleep(scheduler, backoffMs(attempt, random, BACKOFF), signal);
      await pause();
    }
  };
}
