/**
 * Measures how busy the thread of the event loop is, and decides when it is saturated.
 * That thread serves every request, so it limits a node however many cores there are.
 *
 * Utilization alone does not prove saturation, because bulk work such as a replay uses
 * all the time that is left. Such work yields after a short slice, so a thread counts as
 * saturated only if new work also has to queue.
 */
import type { Clock, Scheduler } from "../../core/env.ts";
import { SLICE_MS } from "../../core/timing/time_slicer.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { Part } from "./parts.ts";

/** The interval between samples. They are taken on whole seconds, with the other periodic work. */
const SAMPLE_INTERVAL_MS = 1_000;
/** The number of samples that a status covers. */
const WINDOW_SAMPLES = 60;
/** The utilization from which a sample may be saturated. */
const SATURATED_UTILIZATION_MIN = 0.85;
/** The delay of an immediate timer from which work counts as queued. Bulk work causes one slice. */
const QUEUE_DELAY_MIN_MS = 1.5 * SLICE_MS;
/** The number of saturated samples in the window that make the thread saturated. */
const SATURATED_SAMPLES_MIN = 20;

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
  /** Whether the thread was nearly always busy, and work queued, for at least 20 seconds. */
  readonly isSaturated: boolean;
}

/** The load during one interval. */
interface Sample {
  readonly utilization: number;
  isSaturated: boolean;
}

/** Samples the utilization of the event loop's thread once a second. */
export class EventLoopLoad implements Part {
  readonly name = "event loop load";
  readonly #options: EventLoopLoadOptions;
  /** The samples of the window, oldest first. */
  readonly #samples: Sample[] = [];
  readonly #listeners = new Set<(utilization: number) => void>();
  #cancelTimer: () => void = () => undefined;
  #cancelProbe: () => void = () => undefined;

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
      isSaturated: saturated.length >= SATURATED_SAMPLES_MIN,
    };
  }

  /** Calls `listener` with the utilization of each second, until the returned function is called. */
  onSample(listener: (utilization: number) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  start(): Promise<void> {
    this.#scheduleSample();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancelTimer();
    this.#cancelProbe();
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
    const sample = { utilization, isSaturated: false };
    this.#samples.push(sample);
    if (this.#samples.length > WINDOW_SAMPLES) this.#samples.shift();
    if (utilization >= SATURATED_UTILIZATION_MIN) this.#probeQueue(sample);
    for (const listener of this.#listeners) listener(utilization);
  }

  /** Marks a sample as saturated if a timer that is due at once has to wait. */
  #probeQueue(sample: Sample): void {
    const { clock, scheduler } = this.#options;
    const startMs = clock.monotonicMs();
    this.#cancelProbe();
    this.#cancelProbe = scheduler.after(0, () => {
      sample.isSaturated = clock.monotonicMs() - startMs >= QUEUE_DELAY_MIN_MS;
    });
  }
}
