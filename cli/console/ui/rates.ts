/**
 * Computes cluster-wide throughput and latency, either from two snapshots of
 * the nodes' counters or from the samples that each node keeps for the past
 * hour.
 */
import { type BucketCounts, estimateQuantile } from "../../../core/quantile.ts";
import type {
  Durations,
  LogMeasures,
  NodeStatus,
  RateSample,
} from "./messages.ts";

/**
 * The average rates and the latency percentiles of the cluster over one
 * interval.
 */
export interface Sample {
  readonly atMs: number;
  readonly recordsPerS: number;
  readonly writtenPerS: number;
  readonly readPerS: number;
  /** The median commit latency, or undefined if nothing was committed. */
  readonly commitP50Ms: number | undefined;
  readonly commitP99Ms: number | undefined;
  /** The median sync latency of the node with the slowest disk. */
  readonly syncP50Ms: number | undefined;
  readonly syncP99Ms: number | undefined;
}

/** The statuses of the nodes at one point in time. */
export interface StatusSnapshot {
  readonly atMs: number;
  readonly nodes: readonly NodeStatus[];
}

/** Returns the sample for the interval between two snapshots. */
export function sampleBetween(
  before: StatusSnapshot,
  now: StatusSnapshot,
): Sample {
  const seconds = (now.atMs - before.atMs) / 1_000;
  const changes = now.nodes.flatMap((node) => {
    const old = before.nodes.find(({ nodeId }) => nodeId === node.nodeId);
    const since = old === undefined ? undefined : getMeasures(old);
    const measures = getMeasures(node);
    return since === undefined || measures === undefined
      ? []
      : [{ node, ...counterDeltas(since, measures) }];
  });
  const sum = (field: "records" | "read") =>
    changes.reduce((total, change) => total + change[field], 0) / seconds;
  // Every node writes every entry, so count only the leader's bytes.
  const leader = changes.find(({ node }) => isLeader(node));
  const commits = mergeCounts(changes.map(({ commits }) => commits));
  const syncs = changes.map(({ syncs }) => syncs)
    .sort((a, b) =>
      (estimateQuantile(b, 0.99) ?? 0) - (estimateQuantile(a, 0.99) ?? 0)
    )[0] ??
    NONE;
  return {
    atMs: now.atMs,
    recordsPerS: sum("records"),
    writtenPerS: (leader?.written ?? 0) / seconds,
    readPerS: sum("read"),
    commitP50Ms: estimateQuantile(commits, 0.5),
    commitP99Ms: estimateQuantile(commits, 0.99),
    syncP50Ms: estimateQuantile(syncs, 0.5),
    syncP99Ms: estimateQuantile(syncs, 0.99),
  };
}

/** The nodes' sampling interval. They all sample at multiples of it. */
const INTERVAL_MS = 10_000;

/** Merges the samples of all nodes into cluster-wide samples, oldest first. */
export function mergeSamples(
  perNode: readonly (readonly RateSample[])[],
): Sample[] {
  const byTime = Map.groupBy(
    perNode.flat(),
    ({ timeMs }) => Math.round(Number(timeMs) / INTERVAL_MS) * INTERVAL_MS,
  );
  return [...byTime].sort(([a], [b]) => a - b)
    .map(([atMs, samples]) => mergeAt(atMs, samples));
}

function mergeAt(atMs: number, samples: readonly RateSample[]): Sample {
  const perS = (field: Counter) => (sample: RateSample) =>
    Number(sample[field]) * 1_000 / sample.intervalMs;
  const sum = (field: Counter) =>
    samples.map(perS(field)).reduce((total, value) => total + value, 0);
  const largest = (valueOf: (sample: RateSample) => number) =>
    samples.reduce((a, b) => valueOf(b) > valueOf(a) ? b : a);
  const leader = largest(perS("proposedRecords"));
  const slowest = largest(({ syncP99Ms }) => syncP99Ms);
  return {
    atMs,
    recordsPerS: sum("proposedRecords"),
    writtenPerS: perS("writtenBytes")(leader),
    readPerS: sum("readBytes"),
    commitP50Ms: leader.commitP50Ms || undefined,
    commitP99Ms: leader.commitP99Ms || undefined,
    syncP50Ms: slowest.syncP50Ms || undefined,
    syncP99Ms: slowest.syncP99Ms || undefined,
  };
}

type Counter = "proposedRecords" | "writtenBytes" | "readBytes";

/** Reports whether a node is the leader of any group. */
export function isLeader(status: NodeStatus): boolean {
  return status.logs.some(({ raft }) => raft?.isLeader);
}

function getMeasures({ logs }: NodeStatus): LogMeasures | undefined {
  return logs[0]?.measures;
}

/**
 * Returns the increase of a node's counters. A counter that has decreased was
 * reset by a restart.
 */
function counterDeltas(before: LogMeasures, now: LogMeasures) {
  const increase = (
    field: "proposedRecords" | "writtenBytes" | "readBytes",
  ) => {
    const [old, value] = [Number(before[field]), Number(now[field])];
    return value < old ? value : value - old;
  };
  return {
    records: increase("proposedRecords"),
    written: increase("writtenBytes"),
    read: increase("readBytes"),
    commits: countsSince(before.commits, now.commits),
    syncs: countsSince(before.syncs, now.syncs),
  };
}

const NO_DURATIONS: Durations = { boundsMs: [], counts: [] };

function countsSince(before = NO_DURATIONS, now = NO_DURATIONS): BucketCounts {
  const counts = now.counts.map((value, index) =>
    Number(value) - Number(before.counts[index] ?? 0)
  );
  return {
    bounds: now.boundsMs,
    counts: counts.some((value) => value < 0) ? now.counts.map(Number) : counts,
  };
}

const NONE: BucketCounts = { bounds: [], counts: [] };

function mergeCounts(all: readonly BucketCounts[]): BucketCounts {
  const [first, ...others] = all;
  if (first === undefined) return NONE;
  const counts = first.counts.map((value, index) =>
    others.reduce((sum, other) => sum + (other.counts[index] ?? 0), value)
  );
  return { bounds: first.bounds, counts };
}
