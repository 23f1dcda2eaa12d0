/** How a long-running command waits during an outage, and reports it. */
import type { ProglogError } from "../../core/errors.ts";
import {
  isStoppedDuringOutage,
  type OutageOptions,
  outageWarning,
  retryDuringOutage,
  throttleWarnings,
  waitsAtStartup,
} from "../../net/client/outages.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { createClock } from "../../net/os/clock.ts";
import { printNotice } from "../terminal/output.ts";

/** A callback that receives a failure that a command retries, or the client's warning about it. */
export type OutageReporter = (error: ProglogError) => void;

/** Returns a reporter that prints each cause of an outage at most once a minute. */
export function createOutageReporter(): OutageReporter {
  const warn = throttleWarnings(
    createClock(),
    ({ message, cause }) =>
      printNotice(
        cause instanceof Error ? `${cause.message}. Retrying` : message,
      ),
  );
  return (error) =>
    warn(error.details["kind"] === "outage" ? error : outageWarning(error));
}

/** Like `retryDuringOutage`, but returns undefined if it is stopped during an outage. */
export async function retryUntilStopped<T>(
  operation: () => Promise<T>,
  options: OutageOptions,
): Promise<T | undefined> {
  try {
    return await retryDuringOutage(operation, options);
  } catch (error) {
    if (isStoppedDuringOutage(error)) return undefined;
    throw error;
  }
}

/**
 * Like `retryUntilStopped`, for the first requests of a command. It retries only
 * without a time limit and after an agent has responded, so that a wrong address fails.
 */
export function retryAtStartup<T>(
  client: ProglogClient,
  operation: () => Promise<T>,
  options: OutageOptions & { readonly reconnectTimeoutMs: number },
): Promise<T | undefined> {
  return retryUntilStopped(operation, {
    ...options,
    shouldRetry: (error) =>
      waitsAtStartup(error, {
        pool: { hasReachedCluster: client.clusterId !== undefined },
        mayWaitAtStartup: options.reconnectTimeoutMs === Infinity,
      }),
  });
}
