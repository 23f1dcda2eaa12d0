/**
 * Computes cluster-wide throughput and latency, either from two snapshots of
 * the nodes' counters or from the samples that each node keeps for the past
 * hour.
 */
import {
  type BucketCounts,
  estimateQuantile,
} from "../../../core/collections/quantile.ts";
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
  /** The append rate, or undefined without the counters of the leader. */
  readonly recordsPerS: number | undefined;
  readonly writtenBytesPerS: number | undefined;
  readonly readBytesPerS: number;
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
export function computeSample(
  previous: StatusSnapshot,
  current: StatusSnapshot,
): Sample {
  const seconds = (current.atMs - previous.atMs) / 1_000;
  const nodeDeltas = current.nodes.flatMap((node) => {
    const previousNode = previous.nodes.find(({ nodeId }) =>
      nodeId === node.nodeId
    );
    const previousMeasures = previousNode === undefined
      ? undefined
      : getMeasures(previousNode);
    const measures = getMeasures(node);
    return previousMeasures === undefined || measures === undefined
      ? []
      : [{ node, ...computeCounterDeltas(previousMeasures, measures) }];
  });
  const sumRates = (field: "records" | "read") =>
    nodeDeltas.reduce((total, delta) => total + delta[field], 0) / seconds;
  // Every node writes every entry, so count only the leader's bytes.
  const leader = nodeDeltas.find(({ node }) => isLeader(node));
  const commits = mergeHistograms(nodeDeltas.map(({ commits }) => commits));
  const syncs = nodeDeltas.map(({ syncs }) => syncs)
    .sort((a, b) =>
      (estimateQuantile(b, 0.99) ?? 0) - (estimateQuantile(a, 0.99) ?? 0)
    )[0] ??
    EMPTY_BUCKETS;
  return {
    atMs: current.atMs,
    recordsPerS: leader && sumRates("records"),
    writtenBytesPerS: leader && leader.written / seconds,
    readBytesPerS: sumRates("read"),
    commitP50Ms: estimateQuantile(commits, 0.5),
    commitP99Ms: estimateQuantile(commits, 0.99),
    syncP50Ms: estimateQuantile(syncs, 0.5),
    syncP99Ms: estimateQuantile(syncs, 0.99),
  };
}

/**
 * The interval at which nodes take samples. Sample times are aligned to
 * multiples of it on all nodes.
 */
const SAMPLE_INTERVAL_MS = 10_000;

/** The furthest that a sample may be in the future. A later one has a wrong time. */
const CLOCK_SKEW_MAX_MS = 60_000;

/** Merges the samples of all nodes into cluster-wide samples, oldest first. */
export function mergeSamples(
  perNode: readonly (readonly RateSample[])[],
  nowMs: number,
): Sample[] {
  const byTime = Map.groupBy(
    perNode.flat().filter(({ timeMs }) =>
      Number(timeMs) <= nowMs + CLOCK_SKEW_MAX_MS
    ),
    ({ timeMs }) =>
      Math.round(Number(timeMs) / SAMPLE_INTERVAL_MS) * SAMPLE_INTERVAL_MS,
  );
  return [...byTime].sort(([a], [b]) => a - b)
    .map(([atMs, samples]) => mergeConcurrentSamples(atMs, samples));
}

function mergeConcurrentSamples(
  atMs: number,
  samples: readonly RateSample[],
): Sample {
  const toRateGetter = (field: Counter) => (sample: RateSample) =>
    Number(sample[field]) * 1_000 / sample.intervalMs;
  const sumRates = (field: Counter) =>
    samples.map(toRateGetter(field)).reduce((total, value) => total + value, 0);
  const findMaxSample = (getValue: (sample: RateSample) => number) =>
    samples.reduce((a, b) => getValue(b) > getValue(a) ? b : a);
  const leader = findMaxSample(toRateGetter("proposedRecords"));
  const slowest = findMaxSample(({ syncP99Ms }) => syncP99Ms);
  // A node loses its samples when it restarts. Then only its followers report the writes.
  const lacksLeader = sumRates("writtenBytes") > 0 &&
    samples.every(({ proposedRecords, commitP50Ms }) =>
      Number(proposedRecords) === 0 && commitP50Ms === 0
    );
  return {
    atMs,
    recordsPerS: lacksLeader ? undefined : sumRates("proposedRecords"),
    writtenBytesPerS: toRateGetter("writtenBytes")(leader),
    readBytesPerS: sumRates("readBytes"),
    commitP50Ms: leader.commitP50Ms || undefined,
    commitP99Ms: leader.commitP99Ms || undefined,
    syncP50Ms: slowest.syncP50Ms || undefined,
    syncP99Ms: slowest.syncP99Ms || undefined,
  };
}

type Counter = "proposedRecords" | "writtenBytes" | "readBytes";

/** Reports whether a node is the leader of any Raft group. */
export function isLeader(status: NodeStatus): boolean {
  return status.logs.some(({ raft }) => raft?.isLeader);
}

function getMeasures({ logs }: NodeStatus): LogMeasures | undefined {
  return logs[0]?.measures;
}

/**
 * Returns the increase in each of a node's counters. A counter that has
 * decreased is assumed to have been reset by a restart.
 */
function computeCounterDeltas(previous: LogMeasures, current: LogMeasures) {
  const getIncrease = (
    field: "proposedRecords" | "writtenBytes" | "readBytes",
  ) => {
    const [previousValue, value] = [
      Number(previous[field]),
      Number(current[field]),
    ];
    return value < previousValue ? value : value - previousValue;
  };
  return {
    records: getIncrease("proposedRecords"),
    written: getIncrease("writtenBytes"),
    read: getIncrease("readBytes"),
    commits: subtractHistograms(previous.commits, current.commits),
    syncs: subtractHistograms(previous.syncs, current.syncs),
  };
}

const NO_DURATIONS: Durations = { boundsMs: [], counts: [] };

function subtractHistograms(
  previous = NO_DURATIONS,
  current = NO_DURATIONS,
): BucketCounts {
  const counts = current.counts.map((value, index) =>
    Number(value) - Number(previous.counts[index] ?? 0)
  );
  return {
    bounds: current.boundsMs,
    counts: counts.some((value) => value < 0)
      ? current.counts.map(Number)
      : counts,
  };
}

const EMPTY_BUCKETS: BucketCounts = { bounds: [], counts: [] };

function mergeHistograms(histograms: readonly BucketCounts[]): BucketCounts {
  const [first, ...others] = histograms;
  if (first === undefined) return EMPTY_BUCKETS;
  const counts = first.counts.map((value, index) =>
    others.reduce((sum, other) => sum + (other.counts[index] ?? 0), value)
  );
  return { bounds: first.bounds, counts };
}
