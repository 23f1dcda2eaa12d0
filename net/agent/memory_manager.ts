/**
 * Keeps the resident memory of an agent close to the size of its live data.
 *
 * Some socket traffic leaves garbage buffers that V8 would collect only after 64 MB
 * of them have accumulated. Collecting them earlier lets new buffers reuse the
 * same pages. Traffic through reused buffers leaves none, and causes no collection.
 * When the agent becomes idle, free pages are returned to the operating system.
 *
 * An idle agent never forces a full collection: with no request objects alive,
 * V8 would discard the code that it optimized for them.
 */
import { setPoolCapacity } from "../../core/bytes/releasable_bytes.ts";
import type { Scheduler } from "../../core/env.ts";
import type { ProcessMemory } from "../os/memory.ts";
import type { Part } from "./parts.ts";

/** The growth of all buffers that triggers a young-generation collection. */
export const COLLECTION_THRESHOLD_BYTES = 8 * 1024 * 1024;
/** The amount of socket traffic after which the buffers are measured again. */
export const MEASUREMENT_INTERVAL_BYTES = 1024 * 1024;
/** The amount of socket traffic after which the agent counts as busy. */
export const BUSY_THRESHOLD_BYTES = 8 * 1024 * 1024;
/** Minimum amount of socket traffic that counts as activity. */
const ACTIVITY_THRESHOLD_BYTES = 64 * 1024;
/** The agent is idle if it transfers less than `ACTIVITY_THRESHOLD_BYTES` in this period. */
const IDLE_PERIOD_MS = 2_000;
/**
 * How long to wait after a collection for V8 to free buffers in the background.
 */
const FREE_DELAY_MS = 250;
/** Maximum size of the released buffers that a busy agent keeps for reuse. */
const POOL_CAPACITY_BYTES = 24 * 1024 * 1024;

/**
 * Triggers garbage collection when socket traffic has left garbage, and releases
 * memory when the agent is idle.
 */
export class MemoryManager implements Part {
  readonly name = "memory";
  readonly #memory: ProcessMemory;
  readonly #scheduler: Scheduler;
  readonly #growthMonitor: GrowthMonitor;
  readonly #stopped = new AbortController();
  /** The lowest size of all buffers since the last collection. */
  #lowestBufferBytes = Infinity;
  #bytesSinceMeasurement = 0;
  #bytesSinceIdle = 0;
  #bytesSinceMonitorWake = 0;
  #bytesSinceIdleCheck = 0;
  /**
   * Cancels the idle timer. It is set only while the agent is busy, so that an
   * idle agent is not woken.
   */
  #cancelTimer: (() => void) | undefined;

  constructor(
    memory: ProcessMemory,
    scheduler: Scheduler,
    budgetBytes?: number,
  ) {
    this.#memory = memory;
    this.#scheduler = scheduler;
    this.#growthMonitor = new GrowthMonitor(memory, scheduler, budgetBytes);
  }

  /** Aborted when the agent stops. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  start(): Promise<void> {
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#stopped.abort();
    this.#cancelTimer?.();
    this.#growthMonitor.stop();
    setPoolCapacity(0);
    return Promise.resolve();
  }

  /**
   * Records an estimate of the heap memory that a request allocates. It wakes
   * the growth monitor, but does not trigger a young-generation collection. V8
   * schedules those itself for heap objects, and additional ones would promote
   * the requests that are in flight to the old generation.
   */
  readonly recordAllocation = (bytes: number): void => {
    this.#bytesSinceMonitorWake += bytes;
    if (this.#bytesSinceMonitorWake < ACTIVITY_THRESHOLD_BYTES) return;
    this.#bytesSinceMonitorWake = 0;
    if (!this.signal.aborted) this.#growthMonitor.wake();
  };

  /** Records bytes sent or received on a socket. */
  readonly recordTraffic = (bytes: number): void => {
    this.recordAllocation(bytes);
    this.#bytesSinceIdleCheck += bytes;
    this.recordBuffer(bytes);
  };

  /**
   * Records a short-lived buffer. It does not count as activity, because an
   * idle agent also allocates buffers for gossip.
   */
  readonly recordBuffer = (bytes: number): void => {
    this.#bytesSinceMeasurement += bytes;
    if (this.#bytesSinceMeasurement < MEASUREMENT_INTERVAL_BYTES) return;
    this.#bytesSinceIdle += this.#bytesSinceMeasurement;
    this.#bytesSinceMeasurement = 0;
    this.#collectIfGrown();
    if (this.#cancelTimer !== undefined || this.signal.aborted) return;
    if (this.#bytesSinceIdle < BUSY_THRESHOLD_BYTES) return;
    setPoolCapacity(POOL_CAPACITY_BYTES);
    this.#waitForIdle();
  };

  /**
   * Collects the young generation if the buffers have grown. V8 frees them in the
   * background, so the baseline falls only in the measurements that follow.
   */
  #collectIfGrown(): void {
    const bytes = this.#memory.bufferBytes();
    this.#lowestBufferBytes = Math.min(this.#lowestBufferBytes, bytes);
    if (bytes - this.#lowestBufferBytes < COLLECTION_THRESHOLD_BYTES) return;
    this.#memory.collectYoung();
    this.#lowestBufferBytes = this.#memory.bufferBytes();
  }

  /**
   * Waits for a period without significant traffic, then releases free pages.
   */
  #waitForIdle(): void {
    this.#bytesSinceIdleCheck = 0;
    this.#cancelTimer = this.#scheduler.after(IDLE_PERIOD_MS, () => {
      if (this.#bytesSinceIdleCheck >= ACTIVITY_THRESHOLD_BYTES) {
        return this.#waitForIdle();
      }
      setPoolCapacity(0);
      this.#memory.collectYoung();
      this.#cancelTimer = this.#scheduler.after(FREE_DELAY_MS, () => {
        this.#cancelTimer = undefined;
        this.#bytesSinceIdle = 0;
        this.#memory.releaseFreePages();
      });
    });
  }
}

/**
 * The resident size above which growth triggers collections. Normal workloads
 * stay below it.
 */
export const RESIDENT_THRESHOLD_BYTES = 168e6;
/** The growth in resident size that triggers the next collection. */
export const GROWTH_THRESHOLD_BYTES = 12e6;
/** Maximum decrease of the baseline for growth in one check. */
const BASELINE_DECAY_BYTES = 100e3;
/** The fraction of the memory budget above which the baseline falls at once. */
const TIGHT_BUDGET_FRACTION = 3 / 4;
/** The resident size above which accumulated garbage also triggers collections. */
export const GARBAGE_RESIDENT_THRESHOLD_BYTES = 200e6;
/** Minimum growth in retained bytes that triggers a collection. */
export const GARBAGE_BYTES_MIN = 24e6;
/**
 * The growth in retained bytes that triggers a collection, as a fraction of the
 * live data. It keeps the cost of marking proportional to the memory freed.
 */
const GARBAGE_RATIO = 0.5;
const CHECK_INTERVAL_MS = 100;
/** The time allowed for an incremental collection to finish. */
export const COLLECTION_DURATION_MS = 200;
/** The number of checks that follow the most recent activity. */
const CHECKS_AFTER_ACTIVITY = 20;

type MonitoredMemory = Pick<
  ProcessMemory,
  "residentBytes" | "retainedBytes" | "collectIncrementally"
>;

/**
 * Starts incremental collections while a large process keeps growing.
 *
 * V8 would let garbage grow to the size of the live data, and it underestimates
 * the memory held by sockets, buffers and TLS. A collection starts if the
 * process has grown since the previous one.
 *
 * A collection rarely lowers the resident size, because the allocators keep the
 * freed pages. With that trigger alone, each cycle would end one step higher
 * than the previous one. In a very large process, a collection therefore also
 * starts when garbage has accumulated in those pages.
 *
 * The pack thread makes the resident size oscillate by tens of megabytes. The
 * baseline therefore decays slowly, so that a return to a recent peak is not growth.
 */
export class GrowthMonitor {
  readonly #memory: MonitoredMemory;
  readonly #scheduler: Scheduler;
  readonly #tightBytes: number;
  /** The resident size from which growth is measured. */
  #baselineBytes = 0;
  /** The lowest number of retained bytes since the last collection. */
  #liveBytes = Infinity;
  /** The number of retained bytes at the previous check. */
  #previousRetainedBytes = 0;
  #checksLeft = 0;
  /**
   * Cancels the next check. It is set only while the agent is active, so that
   * an idle agent is not woken.
   */
  #cancelTimer: (() => void) | undefined;

  constructor(
    memory: MonitoredMemory,
    scheduler: Scheduler,
    budgetBytes = Infinity,
  ) {
    this.#tightBytes = TIGHT_BUDGET_FRACTION * budgetBytes;
    this.#memory = memory;
    this.#scheduler = scheduler;
  }

  /**
   * Starts or extends periodic checks after activity that may allocate memory.
   */
  wake(): void {
    this.#checksLeft = CHECKS_AFTER_ACTIVITY;
    if (this.#cancelTimer !== undefined) return;
    // The baseline has not decayed while the agent was idle.
    this.#baselineBytes = Math.min(
      this.#baselineBytes,
      this.#memory.residentBytes(),
    );
    this.#scheduleCheck();
  }

  stop(): void {
    this.#cancelTimer?.();
  }

  #scheduleCheck(delayMs = CHECK_INTERVAL_MS): void {
    this.#cancelTimer = this.#scheduler.after(delayMs, () => {
      this.#cancelTimer = undefined;
      const residentBytes = this.#memory.residentBytes();
      const hasGarbage = this.#detectGarbage(residentBytes);
      const needsCollection = this.#detectGrowth(residentBytes) || hasGarbage;
      if (needsCollection) this.#collect();
      this.#checksLeft -= 1;
      if (this.#checksLeft <= 0) return;
      this.#scheduleCheck(
        needsCollection ? COLLECTION_DURATION_MS : CHECK_INTERVAL_MS,
      );
    });
  }

  #collect(): void {
    this.#liveBytes = Infinity;
    this.#memory.collectIncrementally();
  }

  #detectGarbage(residentBytes: number): boolean {
    const bytes = this.#memory.retainedBytes();
    // Short-lived buffers count as retained until the next young collection, so
    // the growth must persist for two checks.
    const persistentBytes = Math.min(bytes, this.#previousRetainedBytes);
    this.#previousRetainedBytes = bytes;
    this.#liveBytes = Math.min(this.#liveBytes, bytes);
    if (residentBytes < GARBAGE_RESIDENT_THRESHOLD_BYTES) return false;
    return persistentBytes - this.#liveBytes >=
      Math.max(GARBAGE_BYTES_MIN, GARBAGE_RATIO * this.#liveBytes);
  }

  #detectGrowth(bytes: number): boolean {
    if (bytes < this.#baselineBytes) {
      const decayedBytes = this.#baselineBytes - BASELINE_DECAY_BYTES;
      this.#baselineBytes = Math.max(
        bytes,
        Math.min(decayedBytes, this.#tightBytes),
      );
    }
    const thresholdBytes = Math.max(
      RESIDENT_THRESHOLD_BYTES,
      this.#baselineBytes + GROWTH_THRESHOLD_BYTES,
    );
    if (bytes < thresholdBytes) return false;
    this.#baselineBytes = bytes;
    return true;
  }
}
