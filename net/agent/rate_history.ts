/**
 * Keeps one hour of throughput and latency samples, taken every ten seconds
 * from the replica's counters. The console draws its charts from them.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import type { Histogram } from "../../core/collections/histogram.ts";
import { estimateQuantile } from "../../core/collections/quantile.ts";
import type {
  LogMeasures,
  RateSample,
} from "../service/admin/agent_process.ts";
import type { Part } from "./parts.ts";

/** Interval between samples. */
export const SAMPLE_INTERVAL_MS = 10_000;
/** Maximum number of samples kept, which covers one hour. */
export const SAMPLES_MAX = 360;

/** The dependencies of a `RateHistory`. */
export interface RateHistoryOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns the replica's counters, or undefined until the replica is open. */
  readonly measures: () => LogMeasures | undefined;
}

/** Samples the replica's counters periodically and keeps the recent samples. */
export class RateHistory implements Part {
  readonly name = "rate history";
  readonly #options: RateHistoryOptions;
  readonly #samples: RateSample[] = [];
  #previousCounters: Counters | undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(options: RateHistoryOptions) {
    this.#options = options;
  }

  /** The recorded samples, oldest first. */
  get samples(): readonly RateSample[] {
    return this.#samples;
  }

  start(): Promise<void> {
    this.#scheduleSample();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancelTimer();
    return Promise.resolve();
  }

  /**
   * Schedules the next sample at a multiple of the interval on the wall clock.
   * Other periodic work wakes the process at that time anyway, and samples from
   * different nodes line up so that they can be summed.
   */
  #scheduleSample(): void {
    const { clock, scheduler } = this.#options;
    const delayMs = SAMPLE_INTERVAL_MS - clock.wallMs() % SAMPLE_INTERVAL_MS;
    this.#cancelTimer = scheduler.after(delayMs, () => {
      this.#takeSample();
      this.#scheduleSample();
    });
  }

  #takeSample(): void {
    const measures = this.#options.measures();
    if (measures === undefined) return;
    const current = snapshotCounters(measures, this.#options.clock);
    // Samples from the future were taken while the clock was ahead.
    while ((this.#samples.at(-1)?.timeMs ?? 0) > current.timeMs) {
      this.#samples.pop();
    }
    if (this.#previousCounters !== undefined) {
      this.#samples.push(computeSample(this.#previousCounters, current));
      if (this.#samples.length > SAMPLES_MAX) this.#samples.shift();
    }
    this.#previousCounters = current;
  }
}

/** A snapshot of the cumulative counters. */
interface Counters {
  readonly timeMs: number;
  readonly monotonicMs: number;
  readonly records: number;
  readonly writtenBytes: number;
  readonly readBytes: number;
  readonly commits: HistogramSnapshot;
  readonly syncs: HistogramSnapshot;
}

type HistogramSnapshot = Pick<Histogram, "bounds" | "counts">;

function snapshotCounters(measures: LogMeasures, clock: Clock): Counters {
  const copyHistogram = ({ bounds, counts }: Histogram) => ({
    bounds,
    counts: [...counts],
  });
  return {
    timeMs: clock.wallMs(),
    monotonicMs: clock.monotonicMs(),
    records: measures.batchRecords.sum,
    writtenBytes: measures.writtenBytes,
    readBytes: measures.readBytes,
    commits: copyHistogram(measures.commitSeconds),
    syncs: copyHistogram(measures.syncSeconds),
  };
}

function computeSample(previous: Counters, current: Counters): RateSample {
  const commits = computeLatency(previous.commits, current.commits);
  const syncs = computeLatency(previous.syncs, current.syncs);
  return {
    timeMs: current.timeMs,
    intervalMs: Math.max(
      1,
      Math.round(current.monotonicMs - previous.monotonicMs),
    ),
    proposedRecords: current.records - previous.records,
    writtenBytes: current.writtenBytes - previous.writtenBytes,
    readBytes: current.readBytes - previous.readBytes,
    commitP50Ms: commits.p50Ms,
    commitP99Ms: commits.p99Ms,
    syncP50Ms: syncs.p50Ms,
    syncP99Ms: syncs.p99Ms,
  };
}

/**
 * Returns the latency percentiles of the observations made between two
 * snapshots of a histogram.
 */
function computeLatency(
  previous: HistogramSnapshot,
  { bounds, counts }: HistogramSnapshot,
) {
  const deltas = counts.map((count, index) =>
    count - (previous.counts[index] ?? 0)
  );
  const quantileMs = (fraction: number) =>
    (estimateQuantile({ bounds, counts: deltas }, fraction) ?? 0) * 1_000;
  return { p50Ms: quantileMs(0.5), p99Ms: quantileMs(0.99) };
}
