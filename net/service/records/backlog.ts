/** Decides which reads are catching up, and paces them. */
import type { Cold } from "../../../core/cold_read.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";

/** The number of unread offsets from which a reader has a backlog. */
const BACKLOG_OFFSETS_MIN = 64;

/** Reports whether a number of unread offsets is a backlog. */
export function isBacklog(unreadCount: number): boolean {
  return unreadCount >= BACKLOG_OFFSETS_MIN;
}

/** Returns the wait of a reader that has a backlog, if such reads have used up the turn. */
export function deferBacklog(
  slicer: TimeSlicer,
  unreadCount: number,
): Cold | undefined {
  return isBacklog(unreadCount) ? slicer.deferIfDue("catch_up") : undefined;
}
