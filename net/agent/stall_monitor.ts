/**
 * Detects process stalls and slow disk syncs, and logs them after the fact. A
 * stall is measured by how late a timer fires, which is also exported as event
 * loop lag.
 */
import type { Scheduler } from "../../core/env.ts";
import { timerSlackMs } from "../../core/coalescing_scheduler.ts";
import { Histogram } from "../../core/histogram.ts";
import { alignDelayToSecond } from "../../core/whole_second.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { LOG_MESSAGES } from "../telemetry/log_messages.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/**
 * Interval between checks. They run on whole seconds with the other periodic
 * work, so that an idle node sleeps in between.
 */
const INTERVAL_MS = 1_000;
/**
 * The timer delay from which a stall is logged. It exceeds the election
 * timeout.
 */
const STALL_THRESHOLD_MS = 1_000;
const SLOW_SYNC_S = 0.2;
/** Minimum interval between warnings about slow syncs. */
const WARNING_INTERVAL_MS = 10_000;

/**
 * Measures event loop lag once a second and warns about stalls and slow syncs.
 */
export class StallMonitor implements Part {
  readonly name = "stall monitor";
  /** A histogram of how late timers fired, beyond their permitted slack. */
  readonly lagSeconds = Histogram.ofSeconds();
  readonly #host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly #replicas: () => Iterable<Replica>;
  #cancel: ReturnType<Scheduler["after"]> = () => undefined;
  #slowSyncs = 0;
  #lastWarningMs = -Infinity;

  constructor(
    host: Pick<Host, "clock" | "scheduler" | "logger">,
    replicas: () => Iterable<Replica>,
  ) {
    this.#host = host;
    this.#replicas = replicas;
  }

  start(): Promise<void> {
    this.#measure();
    return Promise.resolve();
  }

  stop(): Promise<void> {
    this.#cancel();
    return Promise.resolve();
  }

  #measure(): void {
    const { clock, scheduler, logger } = this.#host;
    const delayMs = alignDelayToSecond(clock.wallMs(), INTERVAL_MS);
    const dueMs = clock.monotonicMs() + delayMs + timerSlackMs(delayMs);
    this.#cancel = scheduler.after(delayMs, () => {
      const nowMs = clock.monotonicMs();
      const lateMs = Math.max(0, nowMs - dueMs);
      this.lagSeconds.observe(lateMs / 1_000);
      if (lateMs > STALL_THRESHOLD_MS) {
        logger.warn(LOG_MESSAGES.processStalled, {
          took_ms: Math.round(lateMs),
        });
      }
      this.#checkSyncs(nowMs);
      this.#measure();
    });
  }

  #checkSyncs(nowMs: number): void {
    let count = 0;
    let lastMs = 0;
    for (const replica of this.#replicas()) {
      count += countAbove(replica.stats.measures.syncSeconds, SLOW_SYNC_S);
      lastMs = Math.max(lastMs, replica.status().lastSyncMs);
    }
    const newCount = count - this.#slowSyncs;
    if (newCount <= 0 || nowMs - this.#lastWarningMs < WARNING_INTERVAL_MS) {
      return;
    }
    this.#slowSyncs = count;
    this.#lastWarningMs = nowMs;
    this.#host.logger.warn(LOG_MESSAGES.slowSyncs, {
      count: newCount,
      last_ms: Math.round(lastMs),
    });
  }
}

/**
 * Returns the number of observations in buckets whose lower bound is at least
 * the threshold.
 */
function countAbove({ bounds, counts }: Histogram, threshold: number): number {
  return counts.reduce(
    (sum, count, n) => (bounds[n - 1] ?? 0) >= threshold ? sum + count : sum,
    0,
  );
}
