/**
 * Bounds how many bytes pass in a second: a faster writer waits. What is not
 * taken is not read by the agent either.
 */
import type { Clock, Scheduler } from "../../../core/env.ts";

export class Pace {
  readonly #options: {
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Scheduler;
    /** Infinity for no bound. */
    readonly bytesPerSecond: number;
  };
  #dueMs = 0;

  constructor(options: {
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Scheduler;
    readonly bytesPerSecond: number;
  }) {
    this.#options = options;
  }

  async passed(bytes: number): Promise<void> {
    const { clock, scheduler, bytesPerSecond } = this.#options;
    const nowMs = clock.monotonicMs();
    this.#dueMs = Math.max(this.#dueMs, nowMs) + 1_000 * bytes / bytesPerSecond;
    const waitMs = this.#dueMs - nowMs;
    if (waitMs < 1) return;
    await new Promise<void>((resolve) => scheduler.after(waitMs, resolve));
  }
}
