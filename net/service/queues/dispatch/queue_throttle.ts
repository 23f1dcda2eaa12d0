/**
 * Enforces the rate limit and the limit on running jobs of a queue, across the partitions
 * of its topic. The state exists only in the leader's memory.
 *
 * Rules:
 * 1. Starts follow an evenly spaced schedule (the generic cell rate algorithm), which may
 *    lag by a small tolerance, because timers fire late. The schedule is slower by that
 *    tolerance per window, so no window of any phase has more than `rateMax` starts.
 * 2. A new leader assumes that its predecessor started a job at the last moment.
 * 3. A job that an absent worker of an earlier leader may hold counts as running.
 * 4. Partitions that have a job and a worker for it take turns.
 * 5. A transient worker takes a batch and then pauses, so even spacing would starve it.
 *    If the window is at most a second, its starts are limited by a sliding window alone.
 */
import type { QueueLimits } from "../../../../core/cluster/queues/queue_limits.ts";
import type { Clock, Scheduler } from "../../../../core/env.ts";

const WINDOW_DEFAULT_MS = 1_000;
/** The tolerance of rule 1: at most this time, and this fraction of the window. */
const TOLERANCE_MAX_MS = 10;
const TOLERANCE_FRACTION_MAX = 0.1;
/** The longest window within which jobs may start in bursts (rule 5). */
const BURST_WINDOW_MAX_MS = 1_000;

/** The queue of one partition, as a `QueueThrottle` sees it. */
export interface ThrottledPartition {
  /** The number of jobs that workers may hold. */
  readonly runningCount: number;
  /** Whether it waits for a cold read. It then keeps its place, but others may pass. */
  readonly isReading: boolean;
  /** Runs a turn, in which it starts the jobs that the throttle allows. */
  runOrFail(): void;
}

/** The dependencies of a `QueueThrottle`. */
export interface QueueThrottleOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** When this node became leader, on the monotonic clock. */
  readonly leaderSinceMs: number;
  readonly getLimits: () => QueueLimits;
  /** Returns the partitions in which workers may hold jobs. */
  readonly listPartitions: () => readonly ThrottledPartition[];
}

/** Reports whether the limits of a queue restrict the start of jobs. */
export function isThrottling(limits: QueueLimits | undefined): boolean {
  return (limits?.rateMax ?? limits?.runningMax) !== undefined;
}

/** The limiter of the queues with one name in all partitions of a topic. */
export class QueueThrottle {
  readonly #options: QueueThrottleOptions;
  /** The partitions that wait, in the order of their turns. */
  readonly #waiting = new Set<ThrottledPartition>();
  /** The scheduled time of the last start, on the monotonic clock. */
  #lastStartMs = -Infinity;
  /** The latest time at which an earlier leader may have started a job (rule 2). */
  #inheritedStartMs: number;
  /** The starts of the last `BURST_WINDOW_MAX_MS`, by their millisecond, oldest first. */
  readonly #recentStarts: { readonly atMs: number; count: number }[] = [];
  #hasTransientWorkers = false;
  /** The number of jobs that each partition may start, during a round of turns. */
  #roundShare: number | undefined;
  #cancelTimer: () => void = () => undefined;

  constructor(options: QueueThrottleOptions) {
    this.#options = options;
    this.#inheritedStartMs = options.leaderSinceMs;
  }

  /** Whether the queue still exists and has a limit. */
  get hasLimit(): boolean {
    return isThrottling(this.#options.getLimits());
  }

  /** Returns the number of jobs that a partition may start now. */
  countAllowed(partition: ThrottledPartition): number {
    const next = this.#findNext() ?? partition;
    if (next !== partition) return 0;
    const { count } = this.#findCapacity();
    return Math.min(count, this.#roundShare ?? this.#toShare(count));
  }

  /** Returns the number of jobs that a transient worker may take, even out of turn. */
  countAvailable(): number {
    this.#hasTransientWorkers = true;
    return this.#findCapacity().count;
  }

  /** Records the jobs that a partition has started, which ends its turn. */
  recordStarts(partition: ThrottledPartition, count: number): void {
    if (count === 0) return;
    this.#waiting.delete(partition);
    const schedule = this.#findSchedule();
    if (schedule === undefined) return;
    this.#lastStartMs = schedule.lastMs + count * schedule.intervalMs;
    const starts = this.#recentStarts;
    const atMs = Math.ceil(this.#options.clock.monotonicMs());
    const last = starts.at(-1);
    if (last?.atMs === atMs) last.count += count;
    else starts.push({ atMs, count });
    while (starts[0]!.atMs < atMs - BURST_WINDOW_MAX_MS - 1) starts.shift();
  }

  /**
   * Records whether a partition could start a job but for the limits, and schedules the
   * next turn. Call it after each change to the partition, which may have freed capacity.
   */
  update(
    partition: ThrottledPartition,
    { isWaiting }: { readonly isWaiting: boolean },
  ): void {
    if (isWaiting) this.#waiting.add(partition);
    else this.#waiting.delete(partition);
    this.#scheduleTurns(
      this.#findNext() ? this.#findCapacity().delayMs : Infinity,
    );
  }

  /** Removes a partition that has ended, or that this limiter no longer applies to. */
  remove(partition: ThrottledPartition): void {
    this.#waiting.delete(partition);
    // Finding the capacity now could reopen the queues of a leader that is stepping down.
    this.#scheduleTurns(this.#findNext() ? 0 : Infinity);
  }

  /** Reports whether a limit holds back a partition that has a ready job. */
  holdsBack(partition: ThrottledPartition): boolean {
    return this.#waiting.has(partition) || this.#findCapacity().count === 0;
  }

  /** Reports whether workers hold as many jobs as the limit allows. */
  isFull(): boolean {
    const { getLimits, listPartitions } = this.#options;
    const { runningMax } = getLimits();
    return runningMax !== undefined &&
      countRunning(listPartitions()) >= runningMax;
  }

  /** Waives rule 2. Call it if the queue had no rate limit under the earlier leader. */
  ignoreEarlierLeader(): void {
    this.#inheritedStartMs = -Infinity;
  }

  #findNext(): ThrottledPartition | undefined {
    return this.#waiting.values().find(({ isReading }) => !isReading);
  }

  #scheduleTurns(delayMs: number): void {
    this.#cancelTimer();
    if (delayMs === Infinity) return;
    const { scheduler } = this.#options;
    this.#cancelTimer = scheduler.after(delayMs, () => this.#runTurns());
  }

  /** Gives each waiting partition at most one turn, while there is capacity. */
  #runTurns(): void {
    this.#roundShare = this.#toShare(this.#findCapacity().count);
    for (let remaining = this.#waiting.size; remaining > 0; remaining--) {
      this.#findNext()?.runOrFail();
      if (this.#findCapacity().count === 0) break;
    }
    this.#roundShare = undefined;
  }

  /** Returns the part of a capacity that one waiting partition gets. */
  #toShare(count: number): number {
    return Math.max(1, Math.floor(count / Math.max(1, this.#waiting.size)));
  }

  /**
   * Returns the number of jobs that may start now, and the time until it is positive.
   * That time is Infinity if a running job must end first.
   */
  #findCapacity(): { readonly count: number; readonly delayMs: number } {
    const { clock, getLimits, listPartitions } = this.#options;
    const { runningMax, rateMax, rateWindowMs = WINDOW_DEFAULT_MS } =
      getLimits();
    let count = Infinity;
    if (runningMax !== undefined) {
      count = runningMax - countRunning(listPartitions());
      if (count <= 0) return { count: 0, delayMs: Infinity };
    }
    const allowsBursts = this.#hasTransientWorkers &&
      rateWindowMs <= BURST_WINDOW_MAX_MS;
    if (rateMax !== undefined && allowsBursts) {
      const burst = this.#findBurst(rateMax, rateWindowMs);
      return { ...burst, count: Math.min(count, burst.count) };
    }
    const schedule = this.#findSchedule();
    if (schedule === undefined) return { count, delayMs: 0 };
    const { intervalMs, lastMs } = schedule;
    const elapsedMs = clock.monotonicMs() - lastMs;
    count = Math.min(count, Math.floor(elapsedMs / intervalMs));
    return count > 0
      ? { count, delayMs: 0 }
      : { count: 0, delayMs: Math.max(1, Math.ceil(intervalMs - elapsedMs)) };
  }

  /** Like `#findCapacity`, for the sliding window of rule 5. */
  #findBurst(
    rateMax: number,
    windowMs: number,
  ): { readonly count: number; readonly delayMs: number } {
    const fromMs = this.#options.clock.monotonicMs() - windowMs;
    const starts = [
      { atMs: this.#inheritedStartMs, count: rateMax },
      ...this.#recentStarts,
    ].filter(({ atMs }) => atMs >= fromMs);
    const count = starts.reduce((rest, start) => rest - start.count, rateMax);
    return count > 0
      ? { count, delayMs: 0 }
      : { count: 0, delayMs: Math.floor(starts[0]!.atMs - fromMs) + 1 };
  }

  /** Returns the time between starts and the last start, if there is a rate limit. */
  #findSchedule(): { intervalMs: number; lastMs: number } | undefined {
    const { clock, getLimits } = this.#options;
    const { rateMax, rateWindowMs = WINDOW_DEFAULT_MS } = getLimits();
    if (rateMax === undefined) return undefined;
    const toleranceMs = Math.min(
      TOLERANCE_MAX_MS,
      rateWindowMs * TOLERANCE_FRACTION_MAX,
    );
    const intervalMs = (rateWindowMs + toleranceMs) / rateMax;
    // Starts that were not used in time are forfeited, so idleness earns no burst.
    const earliestMs = clock.monotonicMs() - intervalMs - toleranceMs;
    const lastMs = Math.max(
      this.#lastStartMs,
      this.#inheritedStartMs,
      earliestMs,
    );
    return { intervalMs, lastMs };
  }
}

function countRunning(partitions: readonly ThrottledPartition[]): number {
  return partitions.reduce((sum, { runningCount }) => sum + runningCount, 0);
}
