/**
 * The leader's in-memory index of schedules. It only decides when to read a schedule
 * from its ledger, so a stale item can never add a job.
 */
import type { ProglogError } from "../../../core/errors.ts";
import type { ScheduleRef } from "./schedule_entries.ts";

/** The leader's knowledge of a schedule or a catalog. */
export interface IndexItem extends ScheduleRef {
  /** The next occurrence. While the item is unread, the time since which it has waited. */
  nextMs: number;
  /** The progress as of the last read, or undefined if the item is unread. */
  handledMs: number | undefined;
  /** The reason for the last failure, and the monotonic time of the next attempt. */
  failure:
    | Pick<ProglogError, "code" | "message"> & { readonly retryMs: number }
    | undefined;
}

/** The schedules and catalogs that the leader knows, by `toIndexKey`. */
export type ScheduleIndex = Map<string, IndexItem>;

/** Returns the key of an item in the index. */
export function toIndexKey({ ownerId, id }: ScheduleRef): string {
  return `${ownerId} ${id}`;
}

/** Makes the leader read a schedule or a catalog at its next tick. */
export function markUnread(
  index: ScheduleIndex,
  { ownerId, id }: ScheduleRef,
  nowMs: number,
): void {
  const key = toIndexKey({ ownerId, id });
  const unread = { nextMs: nowMs, handledMs: undefined, failure: undefined };
  // A run that waits for the schedule's lock must keep its item.
  index.set(key, Object.assign(index.get(key) ?? { ownerId, id }, unread));
}
