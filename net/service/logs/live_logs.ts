/**
 * Decides whether a log exists for clients. A log that has expired does not, although
 * it stays in the replicated state until the leader's next sweep deletes it.
 */
import {
  hasExpired,
  mayExpire,
} from "../../../core/cluster/logs/log_lifetime.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isRetentionPaused } from "../../../core/cluster/logs/retention_pause.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../core/ids.ts";
import type { GroupReplica, ServedLog } from "../replica.ts";

/** The parts of a replica that decide whether a log exists. */
export type LogTable = Pick<GroupReplica, "logs" | "expiryClock">;

/**
 * Returns the replicated state of a log, or undefined if it is missing or has
 * expired. It checks no permission.
 */
export function findLogState(
  replica: LogTable,
  name: string,
): LogState | undefined {
  const id = replica.logs.findId(name);
  if (id === undefined || isLogExpired(replica, id)) return undefined;
  return replica.logs.get(id);
}

/**
 * Reports whether a log exists but has expired. The default log never expires,
 * because it cannot be deleted, and neither does a log whose retention is paused.
 */
export function isLogExpired(
  { logs, expiryClock }: LogTable,
  id: LogId,
): boolean {
  const settings = id === DEFAULT_LOG_ID ? undefined : logs.settings(id);
  return settings !== undefined && mayExpire(settings) &&
    !isRetentionPaused(logs, id) &&
    hasExpired(logs.get(id)!, expiryClock);
}

/** Returns the ID of a log, also for the default log. */
export function getLogId({ id }: Pick<ServedLog, "id">): LogId {
  return id ?? DEFAULT_LOG_ID;
}
