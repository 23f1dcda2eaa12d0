/** Lists and formats work queues for the commands that show them. */
import { formatDuration } from "../../core/text/units.ts";
import type { ProglogClient, QueueInfo } from "../../net/client/mod.ts";
import { toPlainJson } from "../terminal/output.ts";
import { formatTable } from "../text/table.ts";
import { formatInteger, formatInterval } from "../text/units.ts";
import { formatQueueTitle } from "../../core/text/vocabulary.ts";
import { formatBoundedAge } from "../../core/timing/age.ts";
import { isOneOfSeveral } from "./partitions.ts";
import { getPlace, type NamedQueue, nameQueues } from "./queue_names.ts";

/** Returns all queues. */
export async function listQueues(client: ProglogClient): Promise<NamedQueue[]> {
  return await nameQueues(client, await Array.fromAsync(client.queues.list()));
}

/** The headings of the columns that follow the name of a queue. */
const STATE_HEADINGS = [
  "OPEN",
  "RUNNING",
  "DELAYED",
  "FAILED",
  "DEAD",
  "WORKERS",
  "OLDEST JOB",
  "LIMITS",
];

/** The columns to drop, in this order, if the table is too wide. */
const OPTIONAL_COLUMNS = [
  "DELAYED",
  "WORKERS",
  "RUNNING",
  "OLDEST JOB",
  "LIMITS",
];

/**
 * Formats queues as a table with one row for each partition, sorted by the age of their
 * oldest job, oldest first.
 */
export function formatQueueTable(
  queues: readonly NamedQueue[],
  width: number,
): string[] {
  const hasPartitions = queues.map(getPlace).some(isOneOfSeveral);
  const headings = hasPartitions ? ["QUEUE", "PARTITION"] : ["QUEUE"];
  const toNameCells = (info: NamedQueue): string[] => {
    const { topic, partition } = getPlace(info);
    const title = formatQueueTitle(topic, info.queue);
    const restriction = getRestriction(info);
    const name = restriction ? `${title}, ${restriction}` : title;
    return hasPartitions ? [name, `${partition}`] : [name];
  };
  const sorted = sortByOldestJob(queues);
  const rows = [
    [...headings, ...STATE_HEADINGS],
    ...sorted.map((info) => [...toNameCells(info), ...toStateCells(info)]),
  ];
  const hasLimits = queues.some((info) => formatLimits(info) !== "-");
  return formatTable(hasLimits ? rows : rows.map((row) => row.slice(0, -1)), {
    rightAligned: [0, 1, 2, 3, 4, 5].map((n) => headings.length + n),
    width,
    optional: OPTIONAL_COLUMNS,
  });
}

/** Sorts queues by the age of their oldest job, oldest first. */
export function sortByOldestJob<T extends QueueInfo>(
  queues: readonly T[],
): T[] {
  const getAgeMs = ({ oldest }: QueueInfo): number => oldest?.ageMs ?? -1;
  return queues.toSorted((a, b) => getAgeMs(b) - getAgeMs(a));
}

/** Returns the reason why a queue holds back its jobs, if it does. */
function getRestriction(
  { isPaused, isThrottled }: QueueInfo,
): string | undefined {
  if (isPaused) return "paused";
  return isThrottled ? "throttled" : undefined;
}

function toStateCells(info: QueueInfo): string[] {
  const { open, failed } = info;
  const running = `${info.running}${isRunningPartial(info) ? "+" : ""}`;
  const workers = `${info.workers}${info.hasAbsentWorkers ? "+" : ""}`;
  const delayed = `${info.delayed}${info.isDelayedPartial ? "+" : ""}`;
  const dead = info.deadLetters ?? 0;
  const counts = [open, running, delayed, failed, dead, workers].map(String);
  return [...counts, formatOldestJob(info), formatLimits(info)];
}

/** Reports whether a queue may have more running jobs than its leader knows of. */
export function isRunningPartial(
  { hasAbsentWorkers, open, running }: QueueInfo,
): boolean {
  return hasAbsentWorkers === true && open > running;
}

function formatLimits({ limits = {} }: QueueInfo): string {
  const { rateMax, rateWindowMs, runningMax, resultTtlMs } = limits;
  return [
    rateMax && `${rateMax} per ${formatInterval(rateWindowMs || 1_000)}`,
    runningMax && `${runningMax} running`,
    resultTtlMs && `results for ${formatInterval(resultTtlMs)}`,
  ].filter(Boolean).join(", ") || "-";
}

function formatOldestJob({ oldest, open, delayed }: QueueInfo): string {
  if (oldest === undefined) return "-";
  const { offset, ageMs, ageMinMs, attempts, worker } = oldest;
  if (open === delayed && attempts === 0) return "none due";
  // The job is delayed. The others wait for their keys, or have not been read yet.
  const hasNoAge = ageMs === 0 && ageMinMs === undefined;
  if (delayed > 0 && hasNoAge && attempts === 0 && !worker) return "-";
  if (oldest.mayBeDelayed) return "unknown";
  const failures = attempts === 0
    ? ""
    : `, failed ${formatCount(attempts, "time")}`;
  const workerNote = worker === undefined ? "" : `, at ${worker}`;
  const age = formatBoundedAge(oldest, formatDuration);
  const ageNote = age === undefined ? "age unknown" : `${age} old`;
  return `#${offset}, ${ageNote}${failures}${workerNote}`;
}

/** Formats a count with its noun: "1 job", "3,000 jobs". */
export function formatCount(count: number, noun: string): string {
  return `${formatInteger(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Formats the worker count of the queue that owns a cursor, such as "2
 * workers". Returns undefined if the cursor does not belong to a queue.
 */
export function formatWorkerCount(
  queues: readonly QueueInfo[],
  { log, cursor }: { readonly log: string; readonly cursor: string },
): string | undefined {
  const queueInfo = queues.find((info) =>
    info.log === log && info.queue === cursor
  );
  if (queueInfo === undefined) return undefined;
  if (queueInfo.hasAbsentWorkers) return `${queueInfo.workers}+ workers`;
  return queueInfo.workers === 1 ? "1 worker" : `${queueInfo.workers} workers`;
}

/** Returns the fields of a queue for `--json`. */
export function queueToJson({ oldest, ...info }: QueueInfo) {
  return {
    log: info.log,
    queue: info.queue,
    attempts_max: info.attemptsMax,
    retry_ms: info.retryMs,
    by_key: info.byKey,
    workers: info.workers,
    ...info.hasAbsentWorkers && { workers_partial: true },
    open: info.open,
    running: info.running,
    ...isRunningPartial({ ...info, oldest }) && { running_partial: true },
    failed: info.failed,
    dead: info.dead,
    delayed: info.delayed,
    delayed_partial: info.isDelayedPartial ?? false,
    deleted: info.deleted,
    dead_letters: info.deadLetters ?? null,
    dead_log: info.deadLog ?? null,
    unwritten_letters: info.unwrittenLetters ?? null,
    paused: info.isPaused,
    throttled: info.isThrottled ?? false,
    limits: toPlainJson(info.limits ?? {}),
    stall_reason: info.stallReason ?? null,
    at_limit: info.isAtLimit,
    retention_held_ms: info.retentionHeldMs,
    oldest: oldest === undefined ? null : {
      offset: oldest.offset,
      attempts: oldest.attempts,
      age_ms: oldest.ageMs,
      ...oldest.ageMinMs !== undefined && { age_min_ms: oldest.ageMinMs },
      worker: oldest.worker ?? null,
      ...oldest.mayBeDelayed && { may_be_delayed: true },
    },
  };
}
