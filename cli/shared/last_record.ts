/** Formats the column LAST RECORD of topics and partitions. */
import { findCopyEvent } from "../../core/cluster/logs/restore_origin.ts";
import type { LogInfo } from "../../net/client/mod.ts";
import { formatAge } from "../text/times.ts";

/**
 * Formats the age of the last record of `logs`, which was appended at `appendedMs`. A restore
 * or a copy gives its records new append times, so the age is then labeled with that event.
 */
export function formatLastRecord(
  appendedMs: number | undefined,
  logs: readonly LogInfo[] | undefined,
  nowMs: number,
): string {
  const age = formatAge(appendedMs, nowMs);
  const log = logs?.find((it) => it.appendedMs === appendedMs);
  if (appendedMs === undefined || log === undefined) return age;
  const record = {
    offset: log.nextOffset - 1,
    appendTimeMs: appendedMs,
    // Every copied record has a timestamp, and a listing does not read records.
    hasTimestamp: true,
  };
  const event = findCopyEvent(record, log, nowMs);
  return event === undefined ? age : `${event} ${age}`;
}
