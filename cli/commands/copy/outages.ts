/**
 * Retries the requests of `proglog copy --follow` while a cluster is
 * temporarily unavailable.
 */
import type { Scheduler } from "../../../core/env.ts";
import {
  type ErrorCode,
  isProglogError,
  type ProglogError,
} from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";

/** Controls {@link retryOutages}. */
export interface OutageOptions {
  /** Whether to retry. If false, the first error is final. */
  readonly follow: boolean;
  /**
   * Whether to disable retries even if `follow` is set. The default is false.
   */
  readonly failsOnOutage?: boolean;
  /** Stops the copy without an error. */
  readonly signal: AbortSignal;
  readonly scheduler: Scheduler;
  /** Receives each error that is retried. */
  readonly onRetry?: (error: ProglogError) => void;
}

const TRANSIENT_CODES: ReadonlySet<ErrorCode> = new Set([
  "deadline_exceeded",
  "disk_failed",
  "disk_full",
  "not_leader",
  "outcome_unknown",
  "overloaded",
  "unavailable",
]);
const RETRY_DELAY_MS = 1_000;

/** Reports whether a request that failed with `error` may succeed later. */
export function isTransient(error: unknown): error is ProglogError {
  return isProglogError(error) && TRANSIENT_CODES.has(error.code);
}

/**
 * Calls `attempt` until it succeeds or fails permanently. Returns undefined if the
 * signal is aborted during an outage.
 */
export async function retryOutages<T>(
  options: OutageOptions,
  attempt: () => Promise<T>,
): Promise<T | undefined> {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const mayRetry = options.follow && !options.failsOnOutage;
      if (!mayRetry || !isTransient(error)) throw error;
      if (!options.signal.aborted) options.onRetry?.(error);
    }
    await sleep(options.scheduler, RETRY_DELAY_MS, options.signal);
    if (options.signal.aborted) return undefined;
  }
}
