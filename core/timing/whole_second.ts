/**
 * Aligns low-priority periodic work to whole seconds, so that an idle process
 * wakes once for all of it.
 */

import type { Clock, Scheduler } from "../env.ts";

/** Adjusts `delayMs` so that it ends on the nearest whole second. */
export function alignDelayToSecond(nowMs: number, delayMs: number): number {
  return Math.round((nowMs + delayMs) / 1_000) * 1_000 - nowMs;
}

/**
 * Returns a scheduler whose timers fire on whole seconds. Use it for delays of
 * a second or more.
 */
export function createSecondAlignedScheduler({ clock, scheduler }: {
  readonly clock: Pick<Clock, "wallMs">;
  readonly scheduler: Scheduler;
}): Scheduler {
  return {
    after: (delayMs, callback) =>
      scheduler.after(alignDelayToSecond(clock.wallMs(), delayMs), callback),
  };
}
