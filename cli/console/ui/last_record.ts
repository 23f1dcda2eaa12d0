/** Formats the age of the last record of a topic or a partition. */
import {
  findCopyEvent,
  getCopiedEnd,
  ORIGIN_LABEL,
} from "../../../core/cluster/logs/restore_origin.ts";
import { call } from "./api.ts";
import { getNowMs } from "./clock.ts";
import { formatAge } from "./format.ts";
import type { LogInfo } from "./messages.ts";

/**
 * Formats the age of the last record of `logs`, which was appended at `appendedMs`. A restore
 * or a copy gives its records new append times, so the age is then labeled with that event.
 */
export function formatLastRecord(
  appendedMs: string,
  logs: readonly LogInfo[],
): string {
  const appendTimeMs = Number(appendedMs);
  const age = formatAge(appendTimeMs);
  const log = logs.find((it) => it.appendedMs === appendedMs);
  if (appendTimeMs === 0 || log === undefined) return age;
  const event = findCopyEvent(
    // Every copied record has a timestamp, and a listing does not read records.
    { offset: Number(log.nextOffset) - 1, appendTimeMs, hasTimestamp: true },
    { labels: log.settings?.labels ?? {}, createdMs: Number(log.createdMs) },
    getNowMs(),
  );
  return event === undefined ? age : `${event} ${age}`;
}

/** Reports whether a restore or a copy has written to a log. */
export function isRestoredOrCopied({ settings }: LogInfo): boolean {
  const labels = new Map(Object.entries(settings?.labels ?? {}));
  return labels.has(ORIGIN_LABEL) || getCopiedEnd({ labels }) > 0;
}

/** Lists one page of the matching partitions, starting with the last one appended to. */
export async function listPartitions(filter: object): Promise<LogInfo[]> {
  const request = { ...filter, order: "LOG_ORDER_APPENDED" };
  return (await call<{ logs: LogInfo[] }>("proglog.v1.Logs/List", request))
    .logs;
}
