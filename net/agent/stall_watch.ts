/**
 * Notices that this node stands still, which it cannot tell while it does: timers
 * that run late, and syncs that take long. Measures the first for /metrics.
 */
import type { Scheduler } from "../../core/env.ts";
import { timerSlackMs } from "../../core/coalescing_scheduler.ts";
import { Histogram } from "../../core/histogram.ts";
import { toWholeSecond } from "../../core/whole_second.ts";
import type { Replica } from "../../core/replica/replica.ts";
import { WORDS } from "../telemetry/log_words.ts";
import type { Host } from "./host.ts";
import type { Part } from "./parts.ts";

/** At whole seconds, with the other periodic work: a node at rest sleeps between. */
const INTERVAL_MS = 1_000;
/** More than leaders are given to be silent. */
const STOOD_STILL_MS = 1_000;
const SLOW_SYNC_S = 0.2;
/** How often the log names a disk that stays slow. */
const TOLD_EVERY_MS = 10_000;

export class StallWatch implements Part {
  readonly name = "stall watch";
  /** How much later than they may timers ran. */
  readonly lateSeconds = Histogram.ofSeconds();
  readonly #host: Pick<Host, "clock" | "scheduler" | "logger">;
  readonly #replicas: () => Iterable<Replica>;
  #cancel: ReturnType<Scheduler["after"]> = () => undefined;
  #slowSyncs = 0;
  #toldMs = -Infinity;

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
    const delayMs = toWholeSecond(clock.wallMs(), INTERVAL_MS);
    const dueMs = clock.monotonicMs() + delayMs + timerSlackMs(delayMs);
    this.#cancel = scheduler.after(delayMs, () => {
      const nowMs = clock.monotonicMs();
      const lateMs = Math.max(0, nowMs - dueMs);
      this.lateSeconds.observe(lateMs / 1_000);
      if (lateMs > STOOD_STILL_MS) {
        logger.warn(WORDS.stoodStill, { took_ms: Math.round(lateMs) });
      }
      this.#lookAtSyncs(nowMs);
      this.#measure();
    });
  }

  #lookAtSyncs(nowMs: number): void {
    let count = 0;
    let lastMs = 0;
    for (const replica of this.#replicas()) {
      count += countAbove(replica.facts.measures.syncSeconds, SLOW_SYNC_S);
      lastMs = Math.max(lastMs, replica.status().lastSyncMs);
    }
    const more = count - this.#slowSyncs;
    if (more <= 0 || nowMs - this.#toldMs < TOLD_EVERY_MS) return;
    this.#slowSyncs = count;
    this.#toldMs = nowMs;
    this.#host.logger.warn(WORDS.slowSyncs, {
      count: more,
      last_ms: Math.round(lastMs),
    });
  }
}

function countAbove({ bounds, counts }: Histogram, least: number): number {
  return counts.reduce(
    (sum, count, n) => (bounds[n - 1] ?? 0) >= least ? sum + count : sum,
    0,
  );
}
