/** How a long-running command waits during an outage, and reports it. */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import {
  type OutageOptions,
  retryDuringOutage,
} from "../../net/client/outages.ts";
import { printNotice } from "../terminal/output.ts";

/** How long no error must occur before the next one is reported as a new outage. */
const NEW_OUTAGE_AFTER_MS = 60_000;

/** A callback that receives a failure that a command retries. */
export type OutageReporter = (error: ProglogError) => void;

/** Returns a reporter that prints one warning for each outage and error code. */
export function createOutageReporter(): OutageReporter {
  const reportedCodes = new Set<string>();
  let lastErrorAtMs = -Infinity;
  return ({ code, message }) => {
    const nowMs = performance.now();
    if (nowMs - lastErrorAtMs > NEW_OUTAGE_AFTER_MS) reportedCodes.clear();
    lastErrorAtMs = nowMs;
    if (reportedCodes.has(code)) return;
    reportedCodes.add(code);
    printNotice(`${message}. Retrying`);
  };
}

/** Like `retryDuringOutage`, but returns undefined if it is stopped during an outage. */
export async function retryUntilStopped<T>(
  operation: () => Promise<T>,
  options: OutageOptions,
): Promise<T | undefined> {
  try {
    return await retryDuringOutage(operation, options);
  } catch (error) {
    if (options.signal.aborted && isProglogError(error, "cancelled")) {
      return undefined;
    }
    throw error;
  }
}
