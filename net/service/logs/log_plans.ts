/** What changes to logs would do, at the leader, which knows their ends and readers. */
import {
  computeStartOffset,
  effectiveLimits,
} from "../../../core/cluster/retention.ts";
import type { LogChange } from "../../../core/cluster/log_commands.ts";
import { applyLogChange } from "../../../core/cluster/log_settings.ts";
import type { LogState } from "../../../core/cluster/logs.ts";
import { isExpired } from "../../../core/cluster/log_lifetime.ts";
import {
  NO_EFFECT,
  type Plan,
  type PlanRejection,
} from "../../../core/cluster/plan.ts";
import {
  type LogWithCursors,
  planDeletion,
  planTrim,
} from "../../../core/cluster/plan_records.ts";
import { isInternal } from "../../../core/cluster/dead_letter_log.ts";
import type { Group } from "../group.ts";

export function logView(group: Group, log: LogState): LogWithCursors {
  const cursors = [...group.replica.cursors.values()]
    .filter((cursor) => cursor.logId === log.id && !isInternal(cursor));
  return { log, cursors };
}

/** Such as seconds where milliseconds are meant. */
const ENDS_IT: PlanRejection = {
  reason: "would_end_it",
  explanation: "its time would be over already, and all its records deleted",
  remedy: "write a time to come, or delete the log",
};

/** Of the settings: what is kept from now on. */
export async function planAlteration(
  group: Group,
  log: LogState,
  wanted: LogChange,
): Promise<Plan> {
  const change = `change the settings of log ${log.name}`;
  const after = { ...log, ...applyLogChange(log, wanted) };
  const nowMs = group.consumers.clock.wallMs();
  if (isExpired(after, nowMs) && !isExpired(log, nowMs)) {
    return { ...planDeletion(logView(group, log)), change, rejection: ENDS_IT };
  }
  const { retentionBytes, retentionMs } = wanted;
  if (retentionBytes === undefined && retentionMs === undefined) {
    return { ...NO_EFFECT, change };
  }
  const view = logView(group, log);
  const records = group.log(log.name);
  if (records === undefined) return { ...NO_EFFECT, change };
  const startOffset = await computeStartOffset(view.log, {
    limits: effectiveLimits(after, group.replica.retention),
    nowMs,
    cursors: view.cursors,
    queues: group.replica.queues.listByLog(log.id),
    records,
  });
  return planTrim(view, { change, startOffset });
}
