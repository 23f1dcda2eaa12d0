/**
 * Detects process stalls, slow disk syncs and steps of the wall clock, and logs
 * them after the fact. A stall is measured by how late a timer fires, which is
 * also exported as event loop lag.
 */
import type { Scheduler } from "../../core/env.ts";
import { timerSlackMs } from "../../core/timing/coalescing_scheduler.ts";
import { Histogram } from "../../core/collections/histogram.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import { alignDelayToSecond } from "../../core/timing/whole_second.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/**
 * Interval between checks. They run on whole seconds with the other periodic
 * work, so that an idle node sleeps in between.
 */
const CHECK_INTERVAL_MS = 1_000;
/**
 * The timer delay above which a stall is logged. It exceeds the default
 * election timeout.
 */
const STALL_THRESHOLD_MS = 1_000;
/** Minimum interval between warnings about slow syncs. */
const WARNING_INTERVAL_MS = 10_000;
/** The size above which a step of the wall clock is logged. */
const CLOCK_STEP_THRESHOLD_MS = MINUTE_MS;
/** Maximum duration of a reading of both clocks. A slower reading is discarded. */
const CLOCK_READING_MAX_MS = 100;

/**
 * Measures event loop lag once a second and warns about stalls, slow syncs and
 * steps of the wall clock.
 */
export class StallMonitor implements Part {
  readonly name = "stall monitor";
  /** A histogram of how late timers fired, beyond their permitted slack. */
  readonly lagSeconds = Histogram.ofSeconds();
  readonly #host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly #getReplicas: () => Iterable<Replica>;
  #cancelTimer: ReturnType<Scheduler["after"]> = () => undefined;
  #reportedSlowSyncCount = 0;
  #lastWarningAtMs = -Infinity;
  /** The wall time minus the monotonic time, as of the last valid reading. */
  #clockOffsetMs: number | undefined;

  constructor(
    host: Pick<Host, "clock" | "scheduler" | "logger">,
    replicas: () => Iterable<Replica>,
  ) {
    this.#host = host;
    this.#getReplicas = replicas;
  }

  start(): Promise<void> {
    this.#checkClock();
    this.#scheduleCheck();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancelTimer();
    return Promise.resolve();
  }

  #scheduleCheck(): void {
    const { clock, scheduler, logger } = this.#host;
    const delayMs = alignDelayToSecond(clock.wallMs(), CHECK_INTERVAL_MS);
    const dueMs = clock.monotonicMs() + delayMs + timerSlackMs(delayMs);
    this.#cancelTimer = scheduler.after(delayMs, () => {
      const nowMs = clock.monotonicMs();
      const lagMs = Math.max(0, nowMs - dueMs);
      this.lagSeconds.observe(lagMs / 1_000);
      if (lagMs > STALL_THRESHOLD_MS) {
        logger.warn(LOG_MESSAGES.processStalled, {
          took_ms: Math.round(lagMs),
        });
      }
      this.#checkSyncs(nowMs);
      this.#checkClock();
      this.#scheduleCheck();
    });
  }

  /**
   * Logs a change of the difference between the wall clock and the monotonic clock.
   * Both advance while the process is paused. The monotonic clock may stop while the
   * machine is suspended, which looks like a forward step, so the message names no cause.
   */
  #checkClock(): void {
    const { clock, logger } = this.#host;
    const monotonicMs = clock.monotonicMs();
    const offsetMs = clock.wallMs() - monotonicMs;
    // A pause between the two readings would look like a step.
    if (clock.monotonicMs() - monotonicMs > CLOCK_READING_MAX_MS) return;
    const stepMs = Math.round(offsetMs - (this.#clockOffsetMs ?? offsetMs));
    this.#clockOffsetMs = offsetMs;
    if (Math.abs(stepMs) > CLOCK_STEP_THRESHOLD_MS) {
      logger.warn(LOG_MESSAGES.clockStepped, { step_ms: stepMs });
    }
  }

  #checkSyncs(nowMs: number): void {
    let count = 0;
    let lastSlowSyncMs = 0;
    for (const replica of this.#getReplicas()) {
      const { slowSyncs } = replica.stats.measures;
      count += slowSyncs.count;
      lastSlowSyncMs = Math.max(lastSlowSyncMs, slowSyncs.lastMs);
    }
    const newCount = count - this.#reportedSlowSyncCount;
    if (newCount <= 0 || nowMs - this.#lastWarningAtMs < WARNING_INTERVAL_MS) {
      return;
    }
    this.#reportedSlowSyncCount = count;
    this.#lastWarningAtMs = nowMs;
    this.#host.logger.warn(LOG_MESSAGES.slowSyncs, {
      count: newCount,
      last_ms: Math.round(lastSlowSyncMs),
    });
  }
}
