/**
 * Reduces the ages that a leader with a wrong clock has measured to lower bounds. An age
 * includes the error of the clock if it started before the clock went wrong, and a listing
 * does not say whether it did.
 *
 * `skewMs` is how far the leader's clock is ahead. It is negative if the clock is behind,
 * and 0 if the clock is right.
 */
import { type Age, getAgeMinMs } from "../../core/timing/age.ts";
import type { CursorInfo, GroupInfo, QueueInfo } from "../../net/client/mod.ts";
import { getLagAge } from "./cursor_lag.ts";

/** Returns an age without the error of the clock. An exact age of 0 means that nothing waits. */
export function boundAge<T extends Age>(age: T, skewMs: number): T & Age {
  const isEmpty = age.ageMs === 0 && age.ageMinMs === undefined;
  if (skewMs === 0 || isEmpty) return age;
  const reduce = (ms: number): number => Math.max(0, ms - Math.max(0, skewMs));
  return {
    ...age,
    ageMs: reduce(age.ageMs),
    ageMinMs: reduce(getAgeMinMs(age)),
  };
}

/** Returns a queue with a lower bound on the age of its oldest job. */
export function boundQueueAge<T extends QueueInfo>(
  queue: T,
  skewMs: number,
): T {
  const { oldest } = queue;
  return oldest ? { ...queue, oldest: boundAge(oldest, skewMs) } : queue;
}

/** Returns a cursor with a lower bound on the age of its lag. */
export function boundCursorAge(cursor: CursorInfo, skewMs: number): CursorInfo {
  const { ageMs, ageMinMs } = boundAge(getLagAge(cursor), skewMs);
  if (ageMinMs === undefined) return cursor;
  return { ...cursor, lagMs: ageMs, lagMinMs: ageMinMs };
}

/** Returns a group with lower bounds on the ages of all its lags. */
export function boundGroupAges<T extends GroupInfo>(
  group: T,
  skewMs: number,
): T {
  const boundLag = <Part extends { readonly lag: Age }>(part: Part): Part => (
    { ...part, lag: boundAge(part.lag, skewMs) }
  );
  const topics = group.topics.map((topic) => ({
    ...boundLag(topic),
    ...topic.uncommittedLag &&
      { uncommittedLag: boundAge(topic.uncommittedLag, skewMs) },
    partitions: topic.partitions.map(boundLag),
  }));
  return { ...boundLag(group), topics };
}
