/**
 * Metrics of work queues: their backlog and their failures. Only the leader exports
 * them. With many queues, only those that need the most attention have series.
 */
import type { CursorRef } from "../../../core/cluster/cursors/cursor_commands.ts";
import { isInternalCursor } from "../../../core/cluster/queues/dead_letter_log.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import type { Clock } from "../../../core/env.ts";
import { collectInSteps, type Steps } from "../../../core/timing/steps.ts";
import type { LeaderQueues } from "../../service/queues/leader_queues.ts";
import {
  computeQueueStats,
  countJobs,
  type JobCounts,
  type QueueStatsInput,
} from "../../service/queues/stats/queue_stats.ts";
import { retentionHeldMs } from "../../service/queues/stats/retention_hold.ts";
import type { ScheduleIndex } from "../../service/schedules/schedule_index.ts";
import type { Metric } from "../../telemetry/metrics.ts";
import type { GroupPart } from "../group_part.ts";
import { toSeconds } from "./consumer_metrics.ts";
import { toKey } from "./lag_survey.ts";
import { LastKnown } from "./last_known.ts";
import { oncePerScrape } from "./per_scrape.ts";
import { selectWorst } from "./worst_cases.ts";

/** Maximum number of queues that have series. */
const SERIES_MAX = 1_250;

/** The statistics of a queue that are computed from records. */
interface QueueTimes {
  readonly oldestJobAgeMs: number;
  /** How long the first open job has been kept past its log's age limit. */
  readonly retentionHeldMs: number;
}

interface NamedQueueStats extends JobCounts {
  readonly log: string;
  readonly queue: string;
  readonly isPaused: boolean;
  /** The job ages, or undefined until the oldest jobs have been read. */
  readonly times: QueueTimes | undefined;
}

/** The state from which queue metrics are read. */
export interface QueueSources {
  readonly clock: Clock;
  readonly groups: Pick<GroupPart, "serviceReplica" | "replica">;
  readonly queues: () => LeaderQueues | undefined;
  readonly schedules: () => ScheduleIndex | undefined;
}

/** Returns the backlog and failure metrics of work queues. */
export function createQueueMetrics(sources: QueueSources): readonly Metric[] {
  const lastTimes = new LastKnown<QueueTimes>();
  const { prepare, get: getStats } = oncePerScrape(() =>
    collectQueueStats(sources, lastTimes)
  );
  return QUEUE_METRICS.map((metric) => ({
    ...metric,
    prepare,
    read: () =>
      getStats().flatMap((stats) => {
        const value = metric.read(stats);
        const { log, queue } = stats;
        return value === undefined ? [] : [{ labels: { log, queue }, value }];
      }),
  }));
}

/** Returns the metric of late schedules. It has a series for each topic with a schedule. */
export function createScheduleMetric(sources: QueueSources): Metric {
  const { prepare, get } = oncePerScrape(() => collectScheduleDelays(sources));
  return {
    name: "proglog_schedule_late_seconds",
    help:
      "Longest time for which a schedule of a topic has been due without adding its job.",
    type: "gauge",
    prepare,
    read: () =>
      [...get()].map(([topic, lateMs]) => ({
        labels: { topic },
        value: lateMs / 1_000,
      })),
  };
}

function* collectScheduleDelays(
  { clock, groups, schedules }: QueueSources,
): Steps<Map<string, number>> {
  const delaysMs = new Map<string, number>();
  for (const { ownerId, nextMs } of schedules()?.values() ?? []) {
    const topic = groups.serviceReplica.logs.name(ownerId);
    // The item of a catalog has no next occurrence once it has been read.
    if (topic !== undefined && nextMs < Infinity) {
      const lateMs = clock.wallMs() - nextMs;
      delaysMs.set(topic, Math.max(lateMs, delaysMs.get(topic) ?? 0));
    }
    yield;
  }
  return delaysMs;
}

const QUEUE_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (queue: NamedQueueStats) => number | undefined;
})[] = [
  {
    name: "proglog_queue_open_jobs",
    help: "Jobs of a queue that are neither done nor dead.",
    type: "gauge",
    read: ({ open }) => open,
  },
  {
    name: "proglog_queue_running_jobs",
    help: "Jobs currently held by workers.",
    type: "gauge",
    read: ({ running }) => running,
  },
  {
    name: "proglog_queue_failed_jobs",
    help: "Jobs that failed and wait for another attempt.",
    type: "gauge",
    read: ({ failed }) => failed,
  },
  {
    name: "proglog_queue_dead_jobs_total",
    help: "Dead jobs since the queue was created or reset.",
    type: "counter",
    read: ({ dead }) => dead,
  },
  {
    name: "proglog_queue_unwritten_letters",
    help: "Dead jobs that cannot be written to the topic of dead jobs.",
    type: "gauge",
    read: ({ unwrittenLetters }) => unwrittenLetters?.count ?? 0,
  },
  {
    name: "proglog_queue_oldest_job_seconds",
    help: "Age of the oldest job that is due or has failed; 0 without one.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.oldestJobAgeMs),
  },
  {
    name: "proglog_queue_delayed_jobs",
    help: "Jobs that are not due yet, as far as the leader has read the topic.",
    type: "gauge",
    read: ({ delayed }) => delayed,
  },
  {
    name: "proglog_queue_deleted_jobs_total",
    help: "Jobs that a trim or the size limit deleted before they were done.",
    type: "counter",
    read: ({ deleted }) => deleted,
  },
  {
    name: "proglog_queue_at_limit",
    help:
      "1 if the limit on delayed, failed or blocked jobs is holding back later jobs.",
    type: "gauge",
    read: ({ isAtLimit }) => Number(isAtLimit),
  },
  {
    name: "proglog_queue_paused",
    help: "1 if an operator has paused the queue.",
    type: "gauge",
    read: ({ isPaused }) => Number(isPaused),
  },
  {
    name: "proglog_queue_throttled",
    help:
      "1 if the rate limit or the limit on running jobs is holding back a due job.",
    type: "gauge",
    read: ({ isThrottled }) => isThrottled ? 1 : 0,
  },
  {
    name: "proglog_queue_workers",
    help: "Workers that are connected or hold a lease.",
    type: "gauge",
    read: ({ workers }) => workers,
  },
  {
    name: "proglog_queue_retention_held_seconds",
    help:
      "How long the first open job has been kept beyond the age limit of its topic.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.retentionHeldMs),
  },
];

function* collectQueueStats(
  sources: QueueSources,
  lastTimes: LastKnown<QueueTimes>,
): Steps<readonly NamedQueueStats[]> {
  const { groups, queues } = sources;
  lastTimes.beginScrape();
  if (!groups.replica?.isLeader) return [];
  const { serviceReplica } = groups;
  // Start scanning queues without workers, so that the next scrape has their
  // complete statistics.
  queues()?.scanAll();
  const stats = yield* collectInSteps(
    [...serviceReplica.queues.values()],
    (state) => {
      if (!groups.replica?.isLeader) return undefined;
      const name = serviceReplica.logs.get(state.logId)?.name;
      const input = findQueueInput(sources, state);
      if (
        name === undefined || input === undefined || isInternalCursor(state)
      ) {
        return undefined;
      }
      const times = lastTimes.get(
        toKey(state),
        () => readQueueTimes(sources, state),
      );
      return {
        ...countJobs(input),
        log: name,
        queue: state.name,
        times,
        isPaused: serviceReplica.queues.pauses.has(state),
      };
    },
  );
  const severities = QUEUE_METRICS.map(({ read }) => (queue: NamedQueueStats) =>
    read(queue) ?? 0
  );
  return yield* selectWorst(stats, SERIES_MAX, severities);
}

/** Returns the current state of a queue, if it exists. */
function findQueueInput(
  { clock, groups: { serviceReplica, replica }, queues }: QueueSources,
  ref: CursorRef,
): QueueStatsInput | undefined {
  const state = serviceReplica.queues.get(ref);
  const log = replica?.log(ref.logId);
  if (state === undefined || log === undefined) return undefined;
  return {
    replica: serviceReplica,
    state,
    log,
    queue: queues()?.get(state),
    nowMs: clock.wallMs(),
  };
}

/**
 * Computes the job ages of a queue. Returns `Cold` if records must first be
 * loaded from disk, and undefined if the queue does not exist.
 */
function readQueueTimes(
  sources: QueueSources,
  ref: CursorRef,
): QueueTimes | undefined | Cold {
  const input = findQueueInput(sources, ref);
  if (input === undefined) return undefined;
  const stats = computeQueueStats(input);
  if (isCold(stats)) return stats;
  const heldMs = retentionHeldMs(input);
  if (isCold(heldMs)) return heldMs;
  return { oldestJobAgeMs: stats.oldest?.ageMs ?? 0, retentionHeldMs: heldMs };
}
