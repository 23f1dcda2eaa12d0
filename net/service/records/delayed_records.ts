/**
 * The rules for the due times of appended records. They apply to the native protocols
 * only. For a Kafka producer, a header has no meaning unless a queue gives it one.
 *
 * A native append refuses an unreadable due time, because the job must neither run early
 * nor wait forever. Any other job with such a header becomes dead.
 */
import { bindsTopic } from "../../../core/cluster/queues/queues.ts";
import { findQueueLimits } from "../../../core/cluster/queues/queue_limits.ts";
import type { ProglogError } from "../../../core/errors.ts";
import type { LogId } from "../../../core/ids.ts";
import {
  delayIgnoredError,
  dueTimeError,
  findUnreadableDueTime,
  parseNotBefore,
  readDelayHeaders,
} from "../../../core/log/record/job_headers.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { RaftGroup } from "../raft_group.ts";

/**
 * The shortest delay that is refused. A record whose time is nearer may be due by its
 * producer's clock, as with a delay of 0.
 */
const REFUSED_DELAY_MIN_MS = 1_000;

/** Returns an error if one of the valid, encoded records has an unreadable due time. */
export function checkDueTimes(records: Uint8Array): ProglogError | undefined {
  const cursor = new RecordCursor(records);
  while (cursor.next()) {
    const headers = readDelayHeaders(cursor);
    const problem = headers && findUnreadableDueTime(headers);
    if (problem !== undefined) return dueTimeError(problem);
  }
  return undefined;
}

/**
 * Returns an error if one of the valid, encoded records is delayed, and every queue that
 * would get it ignores delays. Otherwise returns undefined. The queues of partition 0 count
 * too, because the other partitions may get theirs later.
 */
export function checkDelayedRecords(
  { replica, clock }: Pick<RaftGroup, "replica" | "clock">,
  logId: LogId | undefined,
  records: Uint8Array,
): ProglogError | undefined {
  if (logId === undefined || replica.namedSettings.size === 0) return undefined;
  const topic = replica.topics.findByLog(logId)?.topic;
  if (topic === undefined) return undefined;
  const queues = [logId, topic.logIds[0]!]
    .flatMap((id) => replica.queues.listByLog(id))
    .filter(bindsTopic);
  const isIgnored = queues.length > 0 &&
    queues.every((queue) => findQueueLimits(replica, queue)?.ignoresDelays);
  if (!isIgnored) return undefined;
  const refusedFromMs = clock.wallMs() + REFUSED_DELAY_MIN_MS;
  const cursor = new RecordCursor(records);
  while (cursor.next()) {
    const headers = readDelayHeaders(cursor);
    if (!headers || parseNotBefore(headers) < refusedFromMs) continue;
    return delayIgnoredError(topic.name, queues[0]!.name);
  }
  return undefined;
}
