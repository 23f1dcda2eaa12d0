/**
 * The bound on the age of delivered records in failover scenarios. The time between
 * deliveries would not show a consumer that falls behind while records trickle in.
 */
import assert from "node:assert/strict";

/**
 * Maximum time from the acknowledgement of a record to its delivery. The timers of
 * clients add up to 15 s. A consumer that has lost its coordinator needs over 40 s.
 */
const RECORD_AGE_MAX_MS = 30_000;

/** Throws if the oldest record of an event shows that its consumer was stuck. */
export function assertRecordAge(ageMs: number, event: string): void {
  assert.ok(
    ageMs <= RECORD_AGE_MAX_MS,
    `${event}: a record waited ${Math.round(ageMs)} ms for its consumer`,
  );
}
