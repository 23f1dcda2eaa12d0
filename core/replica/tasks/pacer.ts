/**
 * Throttles the background work on packs, so that appends keep most of the
 * event loop and never wait long for it.
 */
import type { Clock, Scheduler } from "../../env.ts";
import type { Pause } from "../../pack/run.ts";
import { sleep } from "../../timing/time.ts";

/** The time for which a task runs before it yields. */
const SLICE_MS = 3;
/** The pause after a slice of a task that is not urgent, as a multiple of the slice. */
const PAUSE_FACTOR_MAX = 9;
/** Maximum pause. A longer slice has mostly waited for I/O. */
const PAUSE_MAX_MS = 60;
/** The time without appends after which the replica counts as idle. */
const IDLE_AFTER_MS = 100;

/** The options of `createPause`. */
export interface PacerOptions {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Returns a counter that grows with each append. */
  readonly getAppendedBytes: () => number;
  /** Returns a number from 0, for the longest pauses, to 1, for none. */
  readonly getUrgency: () => number;
  /** Throws if the task must be abandoned. */
  readonly check: () => void;
  /** Ends a pause early. A task that may end during a pause needs it to leave no timer. */
  readonly signal?: AbortSignal;
}

/** Returns the `Pause` for one task. */
export function createPause(options: PacerOptions): Pause {
  const { clock, scheduler, getAppendedBytes, getUrgency, check } = options;
  let sliceStartMs = clock.monotonicMs();
  let appendedBytes = getAppendedBytes();
  let lastAppendMs = -Infinity;
  return () => {
    check();
    const nowMs = clock.monotonicMs();
    const sliceMs = nowMs - sliceStartMs;
    if (sliceMs < SLICE_MS) return undefined;
    if (getAppendedBytes() !== appendedBytes) lastAppendMs = nowMs;
    appendedBytes = getAppendedBytes();
    const factor = nowMs - lastAppendMs > IDLE_AFTER_MS
      ? 0
      : PAUSE_FACTOR_MAX * (1 - getUrgency());
    const pauseMs = factor * Math.min(sliceMs, PAUSE_MAX_MS / PAUSE_FACTOR_MAX);
    return sleep(scheduler, pauseMs, options.signal).then(() => {
      sliceStartMs = clock.monotonicMs();
      check();
    });
  };
}
