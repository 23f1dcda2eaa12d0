/**
 * Drops changes that their callers have abandoned. A request can be delayed in the
 * network, in a paused process or in a queue. Its caller may meanwhile have repeated
 * and then reversed it, so that it would recreate a deleted log or delete a new one.
 */
import type { Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import { sleep } from "../../../core/timing/time.ts";
import type { Call } from "../types.ts";

/**
 * Rejects with `cancelled` if a cancellation or the end of the connection has arrived
 * together with the request. The runtime reports those in a later turn of the event loop.
 */
export async function confirmCallerIsWaiting(
  call: Call,
  scheduler: Scheduler,
): Promise<void> {
  await sleep(scheduler, 0);
  throwIfAbandoned(call);
}

/** Throws `cancelled` if the caller no longer waits for the response. */
export function throwIfAbandoned({ signal }: Call): void {
  if (!signal.aborted) return;
  throw new ProglogError(
    "cancelled",
    "The caller cancelled the request before it started",
    { outcome: "not_done" },
  );
}
