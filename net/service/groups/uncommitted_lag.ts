/**
 * The lag of a consumer group in a partition without a committed offset. The group's
 * position is unknown there, so listings and metrics assume the worst case: that it
 * has read none of the retained records.
 */
import type { LogId } from "../../../core/ids.ts";
import type { LagInput } from "../cursors/cursor_lag.ts";
import type { GroupReplica } from "../replica.ts";

/** Returns a group's offset in a log. A negative offset counts as none, as it does for clients. */
export function findCommittedOffset(
  { consumerGroups }: GroupReplica,
  groupId: string,
  logId: LogId,
): number | undefined {
  const offset = consumerGroups.getOffset(groupId, logId)?.offset;
  return offset === undefined || offset < 0 ? undefined : offset;
}

/** Returns the input for the worst-case lag in a log, or undefined if the log does not exist. */
export function findUncommittedInput(
  replica: GroupReplica,
  logId: LogId,
  nowMs: number,
): LagInput | undefined {
  const state = replica.logs.get(logId);
  if (state === undefined) return undefined;
  const log = replica.logById(logId);
  const cursor = { offset: log.lowestOffset };
  return { cursor, queue: undefined, state, log, replica, nowMs };
}
