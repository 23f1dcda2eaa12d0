/**
 * Metrics of cursors (stored consumer positions) and work queues: their lag,
 * and how soon retention will delete unprocessed records. Only the leader
 * exports them, so that sums across nodes are correct.
 */
import type { QueueStats } from "../../../core/cluster/queue_stats.ts";
import { isInternal } from "../../../core/cluster/dead_letter_log.ts";
import type { Clock } from "../../../core/env.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  computeLag,
  type LagStats,
} from "../../service/consumers/cursor_lag.ts";
import type { LeaderQueues } from "../../service/queues/leader_queues.ts";
import { computeQueueStats } from "../../service/queues/queue_stats.ts";
import { retentionHeldMs } from "../../service/queues/retention_hold.ts";
import type { Metric } from "../../telemetry/metrics.ts";
import type { GroupPart } from "../group_part.ts";

/**
 * Maximum number of cursors with metrics. Clients create cursors, so the number
 * of series must be bounded.
 */
const CURSORS_MAX = 200;
interface CursorLag extends LagStats {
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
  const getLags = () => {
    // A scrape reads all metrics synchronously, so cache the result until the
    // next microtask.
    if (cached === undefined) queueMicrotask(() => cached = undefined);
    cached ??= collectCursorLags(sources);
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
    read: ({ ageMs }) => ageMs / 1_000,
  },
  {
    name: "proglog_consumer_time_to_loss_seconds",
    help:
      "Time until retention deletes a record that a cursor has not consumed; absent if none is at risk.",
    type: "gauge",
    read: ({ timeToLossMs }) =>
      timeToLossMs === undefined ? undefined : timeToLossMs / 1_000,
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

function collectCursorLags({ clock, groups }: ConsumerSources): CursorLag[] {
  const { groupZero } = groups;
  if (!groupZero?.isLeader) return [];
  const { cursors, queues, logs, retention } = groups.group;
  const nowMs = clock.wallMs();
  return [...cursors.values()].slice(0, CURSORS_MAX).flatMap((cursor) => {
    const state = logs.get(cursor.logId);
    if (state === undefined || isInternal(cursor)) return [];
    try {
      const log = groupZero.log(cursor.logId);
      const queue = queues.get(cursor);
      const lag = computeLag({ cursor, queue, state, log, retention, nowMs });
      const labels = { log: state.name, cursor: cursor.name };
      return [{ ...lag, ...labels, nextOffset: cursor.offset }];
    } catch (error) {
      // The record at the cursor is corrupt, which `proglog status` reports.
      if (!isProglogError(error)) throw error;
      return [];
    }
  });
}

/**
 * Maximum number of queues with metrics. Clients create queues, so the number
 * of series must be bounded.
 */
const QUEUES_MAX = 200;

interface NamedQueueStats extends QueueStats {
  readonly log: string;
  readonly queue: string;
  readonly retentionHeldMs: number;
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
  const stats = () => {
    // A scrape reads all metrics synchronously, so cache the result until the
    // next microtask.
    if (cached === undefined) queueMicrotask(() => cached = undefined);
    return cached ??= collectQueueStats(sources);
  };
  return QUEUE_METRICS.map((metric) => ({
    ...metric,
    read: () =>
      stats().map((queue) => ({
        labels: { log: queue.log, queue: queue.queue },
        value: metric.read(queue),
      })),
  }));
}

const QUEUE_METRICS: readonly (Omit<Metric, "read"> & {
  readonly read: (queue: NamedQueueStats) => number;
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
    read: ({ oldest }) => (oldest?.ageMs ?? 0) / 1_000,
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
    read: ({ retentionHeldMs }) => retentionHeldMs / 1_000,
  },
];

function collectQueueStats(
  { clock, groups, queues }: QueueSources,
): NamedQueueStats[] {
  const { groupZero } = groups;
  if (!groupZero?.isLeader) return [];
  const { group } = groups;
  const nowMs = clock.wallMs();
  // Start scanning queues without workers, so that the next scrape has their
  // complete statistics.
  queues()?.scanAll();
  const exportedQueues = [...group.queues.values()].slice(0, QUEUES_MAX);
  return exportedQueues.flatMap((state) => {
    const name = group.logs.get(state.logId)?.name;
    if (name === undefined || isInternal(state)) return [];
    try {
      const log = groupZero.log(state.logId);
      const queue = queues()?.get(state);
      const stats = computeQueueStats({ state, log, queue, nowMs });
      const heldMs = retentionHeldMs(group, { state, log, nowMs });
      return [{
        ...stats,
        log: name,
        queue: state.name,
        retentionHeldMs: heldMs,
      }];
    } catch (error) {
      // The oldest job is corrupt, which `proglog status` reports.
      if (!isProglogError(error)) throw error;
      return [];
    }
  });
}
