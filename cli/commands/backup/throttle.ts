/**
 * Limits the throughput of a backup. Because of back-pressure, this also limits
 * how fast the agent reads from its disk.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";
import { sleep } from "../../../core/timing/time.ts";

/** Configures a {@link Throttle}. */
export interface ThrottleOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  /** The maximum rate; Infinity for no limit. */
  readonly bytesPerSecond: number;
}

/** Delays its caller to keep to a maximum number of bytes per second. */
export class Throttle {
  readonly #options: ThrottleOptions;
  /**
   * The monotonic time until which the caller must wait for the bytes consumed
   * so far to stay within the rate limit.
   */
  #resumeAtMs = 0;

  constructor(options: ThrottleOptions) {
    this.#options = options;
  }

  /**
   * Accounts for `bytes` transferred, and waits as long as the rate requires.
   */
  async consume(bytes: number): Promise<void> {
    const { clock, scheduler, bytesPerSecond } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#resumeAtMs = Math.max(this.#resumeAtMs, nowMs) +
      1_000 * bytes / bytesPerSecond;
    const waitMs = this.#resumeAtMs - nowMs;
    if (waitMs < 1) return;
    await sleep(scheduler, waitMs);
  }
}
