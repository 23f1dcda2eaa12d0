/**
 * Measures how busy the thread of the event loop is, and decides when it is saturated.
 * That thread serves every request, so it limits a node however many cores there are.
 *
 * A replay uses all the time that is left, but yields to other work, so its seconds do not
 * count as saturated. The delay of timers cannot tell it from overload: both cause a few ms.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { Part } from "./parts.ts";

/** The interval between samples. They are taken on whole seconds, with the other periodic work. */
const SAMPLE_INTERVAL_MS = 1_000;
/** The number of samples that a status covers. */
const WINDOW_SAMPLES = 60;
/** The utilization from which a sample is saturated. Above it, tail latency rises steeply. */
const SATURATED_UTILIZATION_MIN = 0.9;
/** The number of consumers that may be behind in a replay. More are a sign of overload. */
const REPLAYS_MAX = 2;

/** The dependencies of an `EventLoopLoad`. */
export interface EventLoopLoadOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns the total time for which the thread has run or has waited for a CPU. */
  readonly getBusyMs: () => number;
}

/** The load of the event loop during the last minute. */
export interface LoadStatus {
  /** The fraction of the time for which the thread was busy, from 0 to 1. */
  readonly utilization: number;
  /** Whether the thread was at least 90% busy for half a minute, apart from replays. */
  readonly isSaturated: boolean;
}

/** The load during one interval. */
interface Sample {
  readonly utilization: number;
  readonly isSaturated: boolean;
}

/** Samples the utilization of the event loop's thread once a second. */
export class EventLoopLoad implements Part {
  readonly name = "event loop load";
  readonly #options: EventLoopLoadOptions;
  /** The samples of the window, oldest first. */
  readonly #samples: Sample[] = [];
  readonly #listeners = new Set<(utilization: number) => void>();
  /** The consumers that were behind in this interval, up to one more than `REPLAYS_MAX`. */
  readonly #consumersBehind = new Set<object>();
  #cancelTimer: () => void = () => undefined;

  constructor(options: EventLoopLoadOptions) {
    this.#options = options;
  }

  /** The total time for which the thread has been busy. */
  get busyMs(): number {
    return this.#options.getBusyMs();
  }

  /** The load during the last minute. */
  get status(): LoadStatus {
    const samples = this.#samples;
    const sum = samples.reduce((sum, { utilization }) => sum + utilization, 0);
    const saturated = samples.filter(({ isSaturated }) => isSaturated);
    return {
      utilization: sum / Math.max(1, samples.length),
      isSaturated: saturated.length >= WINDOW_SAMPLES / 2,
    };
  }

  /** Calls `listener` with the utilization of each second, until the returned function is called. */
  onSample(listener: (utilization: number) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Records that a consumer has more to read than its response could hold. */
  recordBehind(consumer: object): void {
    if (this.#consumersBehind.size > REPLAYS_MAX) return;
    this.#consumersBehind.add(consumer);
  }

  start(): Promise<void> {
    this.#scheduleSample();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancelTimer();
    return Promise.resolve();
  }

  #scheduleSample(): void {
    const { clock, scheduler } = this.#options;
    const [startMs, startBusyMs] = [clock.monotonicMs(), this.busyMs];
    const delayMs = alignDelayToSecond(clock.wallMs(), SAMPLE_INTERVAL_MS);
    this.#cancelTimer = scheduler.after(delayMs, () => {
      const elapsedMs = Math.max(1, clock.monotonicMs() - startMs);
      const utilization = Math.min(1, (this.busyMs - startBusyMs) / elapsedMs);
      this.#scheduleSample();
      this.#addSample(utilization);
    });
  }

  #addSample(utilization: number): void {
    const { size } = this.#consumersBehind;
    const isReplay = size > 0 && size <= REPLAYS_MAX;
    const isSaturated = utilization >= SATURATED_UTILIZATION_MIN && !isReplay;
    this.#consumersBehind.clear();
    this.#samples.push({ utilization, isSaturated });
    if (this.#samples.length > WINDOW_SAMPLES) this.#samples.shift();
    for (const listener of this.#listeners) listener(utilization);
  }
}
