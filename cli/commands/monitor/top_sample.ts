/**
 * Samples a cluster for `proglog cluster top`, and computes rates and latencies from
 * two consecutive samples.
 */
import type {
  CursorInfo,
  LogInfo,
  QueueInfo,
} from "../../../net/client/mod.ts";
import type { Durations } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import {
  type ClusterSnapshot,
  type NodeSnapshot,
  queryLeader,
  takeClusterSnapshot,
} from "../../shared/cluster_snapshot.ts";
import type { ClientOptions } from "../../options/options.ts";
import { listQueues } from "../../shared/queue_table.ts";
import { estimateQuantile } from "../../../core/collections/quantile.ts";
import { boundCursorAge, boundQueueAge } from "../../shared/skewed_ages.ts";
import { getLeaderSkewMs } from "../../shared/wrong_clocks.ts";

/** The state of the cluster at one point in time. */
export interface Sample {
  /** When the sample was taken, on the monotonic clock. */
  readonly atMs: number;
  readonly snapshot: ClusterSnapshot;
  readonly logs: readonly LogInfo[];
  readonly cursors: readonly CursorInfo[];
  readonly queues: readonly QueueInfo[];
  /** Why the leader did not list the logs, cursors and queues, if it failed to. */
  readonly failure?: string | undefined;
}

/** Queries the nodes, and the logs, cursors and queues if there is a leader. */
export async function takeSample(options: ClientOptions): Promise<Sample> {
  const snapshot = await takeClusterSnapshot(options);
  const { value, failure } = await queryLeader(
    options,
    snapshot,
    async (client) => ({
      logs: await Array.fromAsync(client.logs.list()),
      cursors: await Array.fromAsync(client.cursors.list()),
      queues: await listQueues(client),
    }),
  );
  const lists = value ?? { logs: [], cursors: [], queues: [] };
  const skewMs = getLeaderSkewMs(snapshot.nodes, Date.now());
  return {
    atMs: performance.now(),
    snapshot,
    logs: lists.logs,
    cursors: lists.cursors.map((it) => boundCursorAge(it, skewMs)),
    queues: lists.queues.map((it) => boundQueueAge(it, skewMs)),
    failure,
  };
}

/**
 * The activity of a node between two samples. Rates are in bytes per second.
 */
export interface NodeActivity {
  readonly writtenPerSecond: number;
  readonly readPerSecond: number;
  /** The latency of disk syncs. */
  readonly syncs: Latency;
  /**
   * The commit latency: the time until a write is stored on a majority of
   * nodes. Only the leader measures it.
   */
  readonly commits: Latency;
}

/**
 * Latency percentiles for one interval. They are undefined if no operation was
 * measured in it.
 */
export interface Latency {
  readonly p50Ms: number | undefined;
  readonly p99Ms: number | undefined;
}

/**
 * Returns the activity of a node between two samples, or undefined if either
 * lacks its metrics.
 */
export function computeActivity(
  node: NodeSnapshot,
  currentSample: Sample,
  previousSample: Sample | undefined,
): NodeActivity | undefined {
  const currentMetrics = node.status?.logs[0]?.measures;
  const previousStatus = previousSample?.snapshot.nodes.find(({ id }) =>
    id === node.id
  )
    ?.status;
  const previousMetrics = previousStatus?.logs[0]?.measures;
  if (
    previousSample === undefined || currentMetrics === undefined ||
    previousMetrics === undefined
  ) {
    return undefined;
  }
  const perSecond = (bytes: bigint) =>
    Math.max(Number(bytes), 0) * 1000 /
    (currentSample.atMs - previousSample.atMs);
  return {
    writtenPerSecond: perSecond(
      currentMetrics.writtenBytes - previousMetrics.writtenBytes,
    ),
    readPerSecond: perSecond(
      currentMetrics.readBytes - previousMetrics.readBytes,
    ),
    syncs: computeLatency(previousMetrics.syncs, currentMetrics.syncs),
    commits: computeLatency(previousMetrics.commits, currentMetrics.commits),
  };
}

function computeLatency(
  before: Durations | undefined,
  after: Durations | undefined,
): Latency {
  const { boundsMs = [], counts = [] } = after ?? {};
  const delta = counts.map((count, n) =>
    Number(count - (before?.counts[n] ?? 0n))
  );
  // A restart of the node resets its counters.
  const isReset = delta.some((count) => count < 0);
  const buckets = { bounds: boundsMs, counts: isReset ? [] : delta };
  return {
    p50Ms: estimateQuantile(buckets, 0.5),
    p99Ms: estimateQuantile(buckets, 0.99),
  };
}

/**
 * Returns the records per second of each log, by name. A log that is not in the
 * earlier sample has a rate of 0.
 */
export function computeLogRates(
  currentSample: Sample,
  previousSample: Sample | undefined,
): ReadonlyMap<string, number> {
  const previousOffsets = new Map(
    previousSample?.logs.map((log) => [log.id, log.nextOffset]),
  );
  const seconds = (currentSample.atMs - (previousSample?.atMs ?? 0)) / 1000;
  return new Map(currentSample.logs.map(({ id, name, nextOffset }) => {
    const delta = nextOffset - (previousOffsets.get(id) ?? nextOffset);
    return [name, Math.max(delta, 0) / seconds];
  }));
}
