/**
 * Retries the requests of `proglog copy --follow` while a cluster is
 * temporarily unavailable.
 */
import type { Scheduler } from "../../../core/env.ts";
import {
  type OutageReporter,
  retryUntilStopped,
} from "../../shared/outages.ts";

/** Controls {@link retryOutages}. */
export interface OutageOptions {
  /** Whether to retry. If false, the first error is final. */
  readonly follow: boolean;
  /**
   * Whether to disable retries even if `follow` is set, because each request has
   * already waited for an explicit --timeout. The default is false.
   */
  readonly failsOnOutage?: boolean;
  /** Stops the copy without an error. */
  readonly signal: AbortSignal;
  readonly scheduler: Scheduler;
  /** Receives each error that is retried. */
  readonly onRetry?: OutageReporter;
}

/**
 * Calls `attempt` until it succeeds or fails permanently. Returns undefined if the
 * signal is aborted during an outage.
 */
export async function retryOutages<T>(
  options: OutageOptions,
  attempt: () => Promise<T>,
): Promise<T | undefined> {
  const { follow, failsOnOutage, signal, scheduler, onRetry } = options;
  if (!follow || failsOnOutage) return await attempt();
  return await retryUntilStopped(attempt, {
    signal,
    scheduler,
    onWait: (error) => onRetry?.(error),
  });
}
