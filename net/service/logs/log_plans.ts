/**
 * Computes the plan of a change to a log: its effect on records and cursors. It
 * runs on the leader, which has the current offsets and cursors.
 */
import {
  computeStartOffset,
  effectiveLimits,
} from "../../../core/cluster/retention/retention.ts";
import {
  getCompaction,
  isCompacted,
} from "../../../core/cluster/logs/compaction_settings.ts";
import type { LogChange } from "../../../core/cluster/logs/log_commands.ts";
import type { LogSettings } from "../../../core/cluster/logs/log_settings.ts";
import { applyLogChange } from "../../../core/cluster/logs/log_settings.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isExpired } from "../../../core/cluster/logs/log_lifetime.ts";
import {
  asOpenEnded,
  NO_EFFECT,
  type Plan,
  type PlanRejection,
} from "../../../core/cluster/retention/plan.ts";
import {
  describeGaps,
  type LogWithCursors,
  planDeletion,
  planTopicDeletion,
  planTrim,
  sumPlans,
} from "../../../core/cluster/retention/plan_records.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import { validateLabels } from "../../../core/cluster/logs/setting_rules.ts";
import { COMPACTION_DURATIONS } from "../../../core/cluster/logs/setting_table.ts";
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import {
  KAFKA_COPY_LABEL,
  parseKafkaCopyLabel,
} from "../../../core/cluster/logs/kafka_copy_label.ts";
import {
  isRetentionPaused,
  PAUSE_ALL_LABEL,
  PAUSE_LABEL,
} from "../../../core/cluster/logs/retention_pause.ts";
import { isProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG_ID } from "../../../core/ids.ts";
import { readWhenWarm } from "../cold_reads.ts";
import { createLetterCounter } from "../../../core/cluster/queues/resolved_letters.ts";
import { describeLog } from "../../../core/cluster/logs/log_descriptions.ts";
import { escapeInvisible } from "../../../core/names.ts";
import { describeCursor } from "../../../core/text/vocabulary.ts";
import type { RaftGroup } from "../raft_group.ts";
import { leaderContext } from "../leader_reads.ts";
import type { Call } from "../types.ts";
import { addTransactionRemarks } from "./transaction_remarks.ts";

/** Returns a log with its cursors, except for internal ones. */
export function withCursors(
  raftGroup: RaftGroup,
  log: LogState,
): LogWithCursors {
  const cursors = [...raftGroup.replica.cursors.values()]
    .filter((cursor) => cursor.logId === log.id && !isInternalCursor(cursor));
  return withQueues(raftGroup, { log, cursors });
}

function withQueues(
  { replica }: Pick<RaftGroup, "replica">,
  view: Pick<LogWithCursors, "log" | "cursors">,
): LogWithCursors {
  const queues = view.cursors.flatMap((cursor) =>
    replica.queues.get(cursor) ?? []
  );
  return {
    ...view,
    title: describeLog(replica, view.log.name, escapeInvisible),
    queues,
    countLetters: createLetterCounter(replica, view.log),
  };
}

/** Returns the plan for deleting all logs of a topic. */
export function planWholeTopic(raftGroup: RaftGroup, topic: Topic): Plan {
  const plan = planTopicDeletion(
    topic.name,
    partitionsWithCursors(raftGroup, topic),
  );
  return addTransactionRemarks(
    raftGroup,
    asOpenEnded(plan, topic.logIds),
    topic.logIds.map((logId) => ({ logId })),
  );
}

/** Returns the plan of a change to the settings of all logs of a topic. */
export async function planTopicAlteration(
  raftGroup: RaftGroup,
  call: Call,
  { topic, change }: { readonly topic: Topic; readonly change: LogChange },
): Promise<Plan> {
  const plans: Plan[] = [];
  const trimmed: LogState[] = [];
  let remarks: readonly string[] = [];
  for (const partition of partitionsWithCursors(raftGroup, topic)) {
    await raftGroup.timeSlicer.yieldIfDue();
    call.signal.throwIfAborted();
    const { log } = partition;
    const findCursors = () => partition;
    const plan = await planLogChange(raftGroup, call, {
      log,
      change,
      findCursors,
    });
    plans.push(plan);
    if (plan.records > 0) trimmed.push(log);
    if (remarks.length > 0) continue;
    const before = { ...log, name: topic.name };
    const after = { ...before, ...applyLogChange(log, change) };
    remarks = describeCompactionEffect(before, after);
  }
  const description = `change the configuration of topic ${topic.name}`;
  remarks = [...remarks, ...describeGaps(trimmed)];
  return asOpenEnded(
    { change: description, ...sumPlans(plans), remarks },
    topic.logIds,
  );
}

/** Returns the logs of a topic with their cursors, except for internal ones. */
export function partitionsWithCursors(
  { replica }: RaftGroup,
  topic: Pick<Topic, "logIds">,
): LogWithCursors[] {
  const ids = new Set(topic.logIds);
  const cursorsByLog = Map.groupBy(
    [...replica.cursors.values()].filter((cursor) =>
      ids.has(cursor.logId) && !isInternalCursor(cursor)
    ),
    ({ logId }) => logId,
  );
  return topic.logIds.map((id) =>
    withQueues(
      { replica },
      { log: replica.logs.get(id)!, cursors: cursorsByLog.get(id) ?? [] },
    )
  );
}

/**
 * Rejects an expiry time in the past, which usually means that seconds were
 * given instead of milliseconds.
 */
const EXPIRY_IN_PAST: PlanRejection = {
  reason: "expiry_in_past",
  explanation:
    "the topic would already have expired, and all its records would be deleted",
  remedy: "specify a time in the future, or delete the topic",
};

/**
 * Returns the plan of a change of settings, including the records that the new
 * limits delete.
 */
export async function planAlteration(
  raftGroup: RaftGroup,
  call: Call,
  log: LogState,
  change: LogChange,
): Promise<Plan> {
  const isReleased = (label: string): boolean =>
    log.labels.has(label) && change.labels?.get(label) === "";
  if (log.id === DEFAULT_LOG_ID && isReleased(PAUSE_ALL_LABEL)) {
    return planReleaseOfAll(raftGroup, call);
  }
  if (isReleased(PAUSE_LABEL)) {
    const released = { ...log, ...applyLogChange(log, change) };
    const view = withCursors(raftGroup, released);
    return asOpenEnded(await planRelease(raftGroup, call, view), [log.id]);
  }
  const findCursors = () => withCursors(raftGroup, log);
  const plan = await planLogChange(raftGroup, call, {
    log,
    change,
    findCursors,
  });
  return asOpenEnded(
    keepsSettings(log, change) ? { ...plan, isUnchanged: true } : plan,
    [log.id],
  );
}

/** Reports whether a change leaves the settings of a log as they are. */
export function keepsSettings(log: LogSettings, change: LogChange): boolean {
  const { retentionBytes, retentionMs, labels } = applyLogChange(log, change);
  return retentionBytes === log.retentionBytes &&
    retentionMs === log.retentionMs && hasSameEntries(labels, log.labels);
}

/** Reports whether two maps have the same keys and values, in any order. */
export function hasSameEntries(
  a: ReadonlyMap<string, string>,
  b: ReadonlyMap<string, string>,
): boolean {
  return a.size === b.size &&
    a.entries().every(([key, value]) => b.get(key) === value);
}

/** Returns the plan of removing the pause of all logs. Logs with their own pause keep it. */
async function planReleaseOfAll(
  raftGroup: RaftGroup,
  call: Call,
): Promise<Plan> {
  const { logs } = raftGroup.replica;
  const plans: Plan[] = [];
  const trimmed: LogState[] = [];
  let hasCompaction = false;
  for (
    const view of partitionsWithCursors(raftGroup, { logIds: [...logs.ids()] })
  ) {
    await raftGroup.timeSlicer.yieldIfDue();
    call.signal.throwIfAborted();
    if (view.log.labels.has(PAUSE_LABEL)) continue;
    const plan = await planRelease(raftGroup, call, view);
    plans.push(plan);
    if (plan.records > 0) trimmed.push(view.log);
    hasCompaction ||= describeResumedCompaction(view).length > 0;
  }
  const remarks = [
    ...hasCompaction ? ["compaction can now delete old tombstones"] : [],
    ...describeGaps(trimmed),
  ];
  return asOpenEnded({
    change: "release all topics",
    ...sumPlans(plans),
    remarks,
  }, trimmed.map(({ id }) => id));
}

/** Returns the plan of resuming the retention of a log. */
async function planRelease(
  raftGroup: RaftGroup,
  call: Call,
  view: LogWithCursors,
): Promise<Plan> {
  const { log } = view;
  const change = `release ${view.title}`;
  if (log.id !== DEFAULT_LOG_ID && isExpired(log, raftGroup.clock.wallMs())) {
    return {
      ...planDeletion(view),
      change,
      remarks: ["the expired stream is deleted"],
    };
  }
  try {
    const startOffset = await findStartOffset(raftGroup, call, view);
    const plan = planTrim(view, { change, startOffset, isDeferred: true });
    return addRemarks(plan, describeResumedCompaction(view));
  } catch (error) {
    // Lost records must not keep an operator from resuming retention.
    if (!isProglogError(error, "corrupt")) throw error;
    return {
      ...NO_EFFECT,
      change,
      remarks: [`the effect is unknown (${error.message})`],
    };
  }
}

/** Returns the offset at which a log starts once retention has applied its limits. */
async function findStartOffset(
  raftGroup: RaftGroup,
  call: Call,
  { log, cursors }: LogWithCursors,
): Promise<number> {
  const servedLog = raftGroup.log(log.name);
  if (servedLog === undefined) return log.startOffset;
  return await computeStartOffset(log, {
    limits: effectiveLimits(log, raftGroup.replica.retention),
    nowMs: raftGroup.clock.wallMs(),
    cursors,
    queues: raftGroup.replica.queues.listByLog(log.id),
    records: {
      offsetAtTime: (timeMs) =>
        readWhenWarm(
          leaderContext(raftGroup, call),
          () => servedLog.offsetAtTime(timeMs),
        ),
      newest: (bytes) => servedLog.newest(bytes),
    },
  });
}

async function planLogChange(
  raftGroup: RaftGroup,
  call: Call,
  { log, change: requestedChange, findCursors }: {
    readonly log: LogState;
    readonly change: LogChange;
    /** Returns the log with its cursors. It is called only if records may be deleted. */
    readonly findCursors: () => LogWithCursors;
  },
): Promise<Plan> {
  const title = describeLog(raftGroup.replica, log.name, escapeInvisible);
  const change = `change the settings of ${title}`;
  const alteredLog = { ...log, ...applyLogChange(log, requestedChange) };
  const nowMs = raftGroup.clock.wallMs();
  if (isExpired(alteredLog, nowMs) && !isExpired(log, nowMs)) {
    return {
      ...planDeletion(findCursors()),
      change,
      rejection: EXPIRY_IN_PAST,
    };
  }
  const { retentionBytes, retentionMs } = requestedChange;
  const remarks = [
    ...validateLabels(requestedChange.labels).warnings,
    ...describeCompactionEffect(log, alteredLog),
  ];
  // A log that is no longer compacted inherits the limits of the agents.
  const changesLimits = (retentionBytes ?? retentionMs) !== undefined ||
    (isCompacted(log) && !isCompacted(alteredLog));
  if (!changesLimits) return { ...NO_EFFECT, change, remarks };
  if (isRetentionPaused(raftGroup.replica.logs, log.id)) {
    remarks.push(
      `the retention of ${title} is paused until \`proglog topics release\``,
    );
    return { ...NO_EFFECT, change, remarks };
  }
  const logWithCursors = findCursors();
  const startOffset = await findStartOffset(raftGroup, call, {
    ...logWithCursors,
    log: alteredLog,
  });
  return addRemarks(
    planTrim(logWithCursors, { change, startOffset, isDeferred: true }),
    remarks,
  );
}

/** Returns the plan of a trim with remarks on further effects. */
function addRemarks(plan: Plan, remarks: readonly string[]): Plan {
  if (remarks.length === 0) return plan;
  // The remark of an empty trim says that no records are deleted.
  const trimRemarks = plan.records === 0 ? [] : plan.remarks;
  return { ...plan, remarks: [...trimRemarks, ...remarks] };
}

/** Returns a remark on the records that a pause has kept from compaction. Counting them would read the whole log. */
function describeResumedCompaction(
  { log, title, cursors }: LogWithCursors,
): string[] {
  if (!isCompacted(log) || log.startOffset === log.nextOffset) return [];
  const behind = cursors.filter(({ offset }) => offset < log.nextOffset);
  const others = behind.length > 1 ? ` and ${behind.length - 1} more` : "";
  const unread = behind.length === 0
    ? ""
    : `, including any that ${
      describeCursor(behind[0]!.name)
    }${others} did not read yet`;
  const copy = parseKafkaCopyLabel(log.labels.get(KAFKA_COPY_LABEL));
  const kinds = behind.length > 0 && copy.keepsUnread
    ? "superseded records and old tombstones"
    : "old tombstones";
  return [
    `compaction can now delete the ${kinds} of ${title}${unread}`,
  ];
}

/**
 * Returns remarks on the records that compaction can delete only after a change.
 * They are not counted, because that would read the whole log.
 */
function describeCompactionEffect(before: LogState, after: LogState): string[] {
  const [previous, next] = [getCompaction(before), getCompaction(after)];
  const { name, startOffset, nextOffset } = before;
  if (next === undefined || startOffset === nextOffset) return [];
  if (previous === undefined) {
    return [
      `compaction will delete every record of ${name} that a newer one with the same key replaces, whether or not it was read`,
    ];
  }
  const isSooner = COMPACTION_DURATIONS.some((duration) =>
    next[duration.name] < previous[duration.name]
  );
  return isSooner ? [`compaction will delete records of ${name} sooner`] : [];
}
