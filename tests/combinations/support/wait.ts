import { setTimeout as sleep } from "node:timers/promises";

/**
 * Detects a hang. It is below the 50 s after which an agent closes an SSE response
 * anyway, so that a missed notification fails.
 */
const DEADLINE_MS = 40_000;
const POLL_MS = 50;

/** Polls until `condition` holds. Throws with the text of `what` at the deadline. */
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
