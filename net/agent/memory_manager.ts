/**
 * Keeps the resident memory of an agent close to the size of its live data.
 *
 * Socket traffic leaves garbage buffers that V8 would collect only after 64 MB.
 * Collecting them earlier lets new buffers reuse the same pages. When the agent
 * becomes idle, free pages are returned to the operating system.
 *
 * An idle agent never forces a full collection: with no request objects alive,
 * V8 would discard the code that it optimized for them.
 */
import type { Scheduler } from "../../core/env.ts";
import type { ProcessMemory } from "../os/memory.ts";
import type { Part } from "./parts.ts";

/** The amount of socket traffic that triggers a young-generation collection. */
export const COLLECT_BYTES = 8 * 1024 * 1024;
/** The amount of socket traffic from which the agent counts as active. */
const ACTIVITY_BYTES = 64 * 1024;
/** The agent is idle if it transfers less than `ACTIVITY_BYTES` in this period. */
const IDLE_MS = 2_000;
/**
 * How long to wait after a collection for V8 to free buffers in the background.
 */
const FREE_DELAY_MS = 250;

/**
 * Triggers garbage collection based on socket traffic, and releases memory when
 * the agent is idle.
 */
export class MemoryManager implements Part {
  readonly name = "memory";
  readonly #memory: ProcessMemory;
  readonly #scheduler: Scheduler;
  readonly #growth: GrowthMonitor;
  #bytesSinceCollection = 0;
  #bytesSinceWake = 0;
  #bytesSinceIdleCheck = 0;
  /**
   * Cancels the idle timer. It is set only while the agent is busy, so that an
   * idle agent is not woken.
   */
  #cancel: (() => void) | undefined;

  constructor(memory: ProcessMemory, scheduler: Scheduler) {
    this.#memory = memory;
    this.#scheduler = scheduler;
    this.#growth = new GrowthMonitor(memory, scheduler);
  }

  start(): Promise<void> {
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancel?.();
    this.#growth.stop();
    return Promise.resolve();
  }

  /** Records bytes sent or received on a socket. */
  readonly recordTraffic = (bytes: number): void => {
    this.#bytesSinceWake += bytes;
    if (this.#bytesSinceWake >= ACTIVITY_BYTES) {
      this.#bytesSinceWake = 0;
      this.#growth.wake();
    }
    this.#bytesSinceIdleCheck += bytes;
    this.#bytesSinceCollection += bytes;
    if (this.#bytesSinceCollection < COLLECT_BYTES) return;
    this.#bytesSinceCollection = 0;
    this.#memory.collectYoung();
    if (this.#cancel === undefined) this.#waitForIdle();
  };

  /**
   * Waits for a period without significant traffic, then releases free pages.
   */
  #waitForIdle(): void {
    this.#bytesSinceIdleCheck = 0;
    this.#cancel = this.#scheduler.after(IDLE_MS, () => {
      if (this.#bytesSinceIdleCheck >= ACTIVITY_BYTES) {
        return this.#waitForIdle();
      }
      this.#memory.collectYoung();
      this.#cancel = this.#scheduler.after(FREE_DELAY_MS, () => {
        this.#cancel = undefined;
        this.#memory.releaseFreePages();
      });
    });
  }
}

/**
 * The resident size from which growth triggers collections. Normal workloads
 * stay below it.
 */
export const LARGE_BYTES = 168e6;
/** The growth in resident size that triggers the next collection. */
export const GROWTH_BYTES = 12e6;
const CHECK_INTERVAL_MS = 100;
/** The time allowed for an incremental collection to finish. */
export const COLLECT_MS = 200;
/** The number of checks that follow the most recent activity. */
const CHECK_COUNT = 20;

type Memory = Pick<ProcessMemory, "residentBytes" | "collectIncrementally">;

/**
 * Starts incremental collections while a large process keeps growing.
 *
 * V8 would let garbage grow to the size of the live data, and it underestimates
 * the memory held by sockets, buffers and TLS. Each collection requires further
 * growth, so a process of stable size triggers none.
 */
export class GrowthMonitor {
  readonly #memory: Memory;
  readonly #scheduler: Scheduler;
  /** The lowest resident size since the last collection. */
  #baselineBytes = 0;
  #checksLeft = 0;
  /**
   * Cancels the next check. It is set only while the agent is active, so that
   * an idle agent is not woken.
   */
  #cancel: (() => void) | undefined;

  constructor(memory: Memory, scheduler: Scheduler) {
    this.#memory = memory;
    this.#scheduler = scheduler;
  }

  /**
   * Starts or extends periodic checks after activity that may allocate memory.
   */
  wake(): void {
    this.#checksLeft = CHECK_COUNT;
    if (this.#cancel === undefined) this.#scheduleCheck();
  }

  stop(): void {
    this.#cancel?.();
  }

  #scheduleCheck(delayMs = CHECK_INTERVAL_MS): void {
    this.#cancel = this.#scheduler.after(delayMs, () => {
      this.#cancel = undefined;
      const hasGrown = this.#hasGrown();
      if (hasGrown) this.#memory.collectIncrementally();
      this.#checksLeft -= 1;
      if (this.#checksLeft <= 0) return;
      this.#scheduleCheck(hasGrown ? COLLECT_MS : CHECK_INTERVAL_MS);
    });
  }

  #hasGrown(): boolean {
    const bytes = this.#memory.residentBytes();
    this.#baselineBytes = Math.min(this.#baselineBytes, bytes);
    const thresholdBytes = Math.max(
      LARGE_BYTES,
      this.#baselineBytes + GROWTH_BYTES,
    );
    if (bytes < thresholdBytes) return false;
    this.#baselineBytes = bytes;
    return true;
  }
}
