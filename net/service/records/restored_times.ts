/**
 * Finds positions by time in a restored topic. Its records
 * were appended again, so only their timestamps still have the original times.
 */
import { getLogId } from "../logs/live_logs.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ServedLog } from "../replica.ts";
import { findOrigin } from "../topics/topic_epochs.ts";
import type { Call } from "../types.ts";
import { findByRecordTime } from "./record_time_search.ts";

/**
 * Resolves to the offset of the first restored record with a timestamp of at least
 * `timeMs`, or to the end of those records. Returns undefined unless the time precedes the
 * restore of the log. The caller must check permissions again afterwards.
 */
export function searchRestoredTime(
  raftGroup: RaftGroup,
  log: ServedLog,
  call: Pick<Call, "signal" | "deadlineMs">,
  timeMs: number,
): Promise<number> | undefined {
  const { replica } = raftGroup;
  const logId = getLogId(log);
  const endOffset = findOrigin(replica, logId)?.endOffset;
  if (
    endOffset === undefined ||
    timeMs >= (replica.logs.get(logId)?.createdMs ?? 0)
  ) return undefined;
  return findByRecordTime(raftGroup, log, call, { timeMs }).then((found) =>
    Math.max(log.lowestOffset, Math.min(found?.offset ?? Infinity, endOffset))
  );
}
