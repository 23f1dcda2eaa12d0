/**
 * Metrics of cursors (stored consumer positions) and work queues: their lag,
 * and how soon retention will delete unprocessed records. Only the leader
 * exports them, so that sums across nodes are correct.
 */
import type { CursorRef } from "../../../core/cluster/cursor_commands.ts";
import { isInternalCursor } from "../../../core/cluster/dead_letter_log.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import type { Clock } from "../../../core/env.ts";
import {
  computeLag,
  countLag,
  type LagCounts,
  type LagInput,
  type LagTimes,
} from "../../service/consumers/cursor_lag.ts";
import type { LeaderQueues } from "../../service/queues/leader_queues.ts";
import {
  computeQueueStats,
  countJobs,
  type JobCounts,
  type QueueStatsInput,
} from "../../service/queues/queue_stats.ts";
import { retentionHeldMs } from "../../service/queues/retention_hold.ts";
import type { Metric } from "../../telemetry/metrics.ts";
import type { GroupPart } from "../group_part.ts";
import { LastKnown } from "./last_known.ts";

/**
 * Maximum number of cursors with metrics. Clients create cursors, so the number
 * of series must be bounded.
 */
const CURSORS_MAX = 200;

interface CursorLag extends LagCounts {
  /**
   * The time-based lag, or undefined until the records at the cursor have been
   * read.
   */
  readonly times: LagTimes | undefined;
  readonly log: string;
  readonly cursor: string;
  readonly nextOffset: number;
}

/** The state from which cursor metrics are read. */
export interface ConsumerSources {
  readonly clock: Clock;
  readonly groups: Pick<GroupPart, "group" | "groupZero">;
}

/** Returns the lag metrics of cursors. */
export function createConsumerMetrics(
  sources: ConsumerSources,
): readonly Metric[] {
  let cached: readonly CursorLag[] | undefined;
  const lastTimes = new LastKnown<LagTimes>();
  const getLags = () => {
    // A scrape reads all metrics synchronously, so cache the result until the
    // next microtask.
    if (cached === undefined) queueMicrotask(() => cached = undefined);
    cached ??= collectCursorLags(sources, lastTimes);
    return cached;
  };
  return CURSOR_METRICS.map((metric) => ({
    ...metric,
    read: () =>
      getLags().flatMap((lag) => {
        const value = metric.read(lag);
        const { log, cursor } = lag;
        return value === undefined ? [] : [{ labels: { log, cursor }, value }];
      }),
  }));
}

const CURSOR_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (lag: CursorLag) => number | undefined;
})[] = [
  {
    name: "proglog_consumer_lag_records",
    help: "Records between a cursor and the end of its log.",
    type: "gauge",
    read: ({ records }) => records,
  },
  {
    name: "proglog_consumer_lag_bytes",
    help: "Approximate bytes between a cursor and the end of its log.",
    type: "gauge",
    read: ({ bytes }) => bytes,
  },
  {
    name: "proglog_consumer_lag_seconds",
    help: "Age of the oldest record that a cursor has not consumed.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.ageMs),
  },
  {
    name: "proglog_consumer_time_to_loss_seconds",
    help:
      "Time until retention deletes a record that a cursor has not consumed; absent if none is at risk.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.timeToLossMs),
  },
  {
    name: "proglog_consumer_lost_records",
    help: "Records deleted before a cursor consumed them.",
    type: "gauge",
    read: ({ lostRecords }) => lostRecords,
  },
  {
    name: "proglog_consumer_committed_offset",
    help: "Offset of a cursor.",
    type: "gauge",
    read: ({ nextOffset }) => nextOffset,
  },
];

function collectCursorLags(
  sources: ConsumerSources,
  lastTimes: LastKnown<LagTimes>,
): CursorLag[] {
  const { groups } = sources;
  lastTimes.beginScrape();
  if (!groups.groupZero?.isLeader) return [];
  const exported = [...groups.group.cursors.values()].slice(0, CURSORS_MAX);
  return exported.flatMap((cursor) => {
    const input = findLagInput(sources, cursor);
    if (input === undefined || isInternalCursor(cursor)) return [];
    const times = lastTimes.get(toKey(cursor), () => {
      const current = findLagInput(sources, cursor);
      return current && computeLag(current);
    });
    const labels = { log: input.state.name, cursor: cursor.name };
    return [{
      ...countLag(input),
      times,
      ...labels,
      nextOffset: cursor.offset,
    }];
  });
}

/** Returns the current state of a cursor and its log, if both exist. */
function findLagInput(
  { clock, groups: { group, groupZero } }: ConsumerSources,
  ref: CursorRef,
): LagInput | undefined {
  const { cursors, queues, logs, retention } = group;
  const cursor = cursors.get(ref);
  const state = logs.get(ref.logId);
  const log = groupZero?.log(ref.logId);
  if (!cursor || !state || !log) return undefined;
  const queue = queues.get(ref);
  return { cursor, queue, state, log, retention, nowMs: clock.wallMs() };
}

/**
 * Maximum number of queues with metrics. Clients create queues, so the number
 * of series must be bounded.
 */
const QUEUES_MAX = 200;

/** The statistics of a queue that are computed from records. */
interface QueueTimes {
  readonly oldestJobAgeMs: number;
  /** How long the first open job has been kept past its log's age limit. */
  readonly retentionHeldMs: number;
}

interface NamedQueueStats extends JobCounts {
  readonly log: string;
  readonly queue: string;
  /** The job ages, or undefined until the oldest jobs have been read. */
  readonly times: QueueTimes | undefined;
}

/** The state from which queue metrics are read. */
export interface QueueSources {
  readonly clock: Clock;
  readonly groups: Pick<GroupPart, "group" | "groupZero">;
  readonly queues: () => LeaderQueues | undefined;
}

/** Returns the backlog and failure metrics of work queues. */
export function createQueueMetrics(sources: QueueSources): readonly Metric[] {
  let cached: readonly NamedQueueStats[] | undefined;
  const lastTimes = new LastKnown<QueueTimes>();
  const getStats = () => {
    // A scrape reads all metrics synchronously, so cache the result until the
    // next microtask.
    if (cached === undefined) queueMicrotask(() => cached = undefined);
    return cached ??= collectQueueStats(sources, lastTimes);
  };
  return QUEUE_METRICS.map((metric) => ({
    ...metric,
    read: () =>
      getStats().flatMap((stats) => {
        const value = metric.read(stats);
        const { log, queue } = stats;
        return value === undefined ? [] : [{ labels: { log, queue }, value }];
      }),
  }));
}

const QUEUE_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (queue: NamedQueueStats) => number | undefined;
})[] = [
  {
    name: "proglog_queue_open_jobs",
    help: "Jobs of a work queue that are neither done nor dead.",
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
    help: "Jobs that became dead letters since the queue was created.",
    type: "counter",
    read: ({ dead }) => dead,
  },
  {
    name: "proglog_queue_oldest_job_seconds",
    help: "Age of the oldest job that is due or has failed; 0 without one.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.oldestJobAgeMs),
  },
  {
    name: "proglog_queue_delayed_jobs",
    help: "Jobs that are not due yet, as far as the leader has read the log.",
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
    name: "proglog_queue_workers",
    help: "Workers that are connected or hold a lease.",
    type: "gauge",
    read: ({ workers }) => workers,
  },
  {
    name: "proglog_queue_retention_held_seconds",
    help:
      "How long the first open job has been kept beyond the age limit of its log.",
    type: "gauge",
    read: ({ times }) => toSeconds(times?.retentionHeldMs),
  },
];

function collectQueueStats(
  sources: QueueSources,
  lastTimes: LastKnown<QueueTimes>,
): NamedQueueStats[] {
  const { groups, queues } = sources;
  lastTimes.beginScrape();
  if (!groups.groupZero?.isLeader) return [];
  const { group } = groups;
  // Start scanning queues without workers, so that the next scrape has their
  // complete statistics.
  queues()?.scanAll();
  const exportedQueues = [...group.queues.values()].slice(0, QUEUES_MAX);
  return exportedQueues.flatMap((state) => {
    const name = group.logs.get(state.logId)?.name;
    const input = findQueueInput(sources, state);
    if (name === undefined || input === undefined || isInternalCursor(state)) {
      return [];
    }
    const times = lastTimes.get(
      toKey(state),
      () => readQueueTimes(sources, state),
    );
    return [{ ...countJobs(input), log: name, queue: state.name, times }];
  });
}

/** Returns the current state of a queue, if it exists. */
function findQueueInput(
  { clock, groups: { group, groupZero }, queues }: QueueSources,
  ref: CursorRef,
): QueueStatsInput | undefined {
  const state = group.queues.get(ref);
  const log = groupZero?.log(ref.logId);
  if (state === undefined || log === undefined) return undefined;
  return { state, log, queue: queues()?.get(state), nowMs: clock.wallMs() };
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
  const heldMs = retentionHeldMs(sources.groups.group, input);
  if (isCold(heldMs)) return heldMs;
  return { oldestJobAgeMs: stats.oldest?.ageMs ?? 0, retentionHeldMs: heldMs };
}

function toKey({ logId, name }: CursorRef): string {
  return `${logId} ${name}`;
}

function toSeconds(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : ms / 1_000;
}
