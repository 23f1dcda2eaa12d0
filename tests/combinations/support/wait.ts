/** Polling for the combination tests. */
import { setTimeout as sleep } from "node:timers/promises";

/**
 * The timeout that detects a hang. It is shorter than the 50 s after which an
 * agent closes an SSE response anyway, so that a missed notification fails the
 * test.
 */
const DEADLINE_MS = 40_000;
const POLL_MS = 50;

/**
 * Polls until `condition` is true. On timeout, throws an error that includes
 * `what()`.
 */
export async function waitFor(
  what: () => string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadlineMs = performance.now() + DEADLINE_MS;
  while (!await condition()) {
    if (performance.now() > deadlineMs) {
      throw new Error(`Timed out waiting for ${what()}`);
    }
    await sleep(POLL_MS);
  }
}
