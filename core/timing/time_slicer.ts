/**
 * Time slicing for long in-memory scans, such as listing the logs that a caller
 * may see. All scans together run only in the first half of each 10 ms period,
 * which leaves the event loop free for other work.
 */
import type { Clock, Scheduler } from "../env.ts";
import type { Steps } from "./steps.ts";
import { sleep } from "./time.ts";

const PERIOD_MS = 10;
/** The part of each period during which scans may run. */
const WORK_MS = 5;
/** The time for which a new computation may run outside a slice. */
const GRACE_MS = 2;
/** The grace time while other computations wait, which bounds a burst of them. */
const CONTENDED_GRACE_MS = 0.1;

/** Decides when long-running scans must yield to the event loop. */
export class TimeSlicer {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Scheduler;
  readonly #graceMs: number;
  readonly #stepsMax: number;
  #waitingCount = 0;

  constructor(
    options: {
      readonly clock: Pick<Clock, "monotonicMs">;
      readonly scheduler: Scheduler;
      /** Replaces the time for which a new computation may run outside a slice. */
      readonly graceMs?: number;
      /** Limits the steps in a slice, for simulators, where steps take no time. */
      readonly stepsPerSliceMax?: number;
    },
  ) {
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#graceMs = options.graceMs ?? GRACE_MS;
    this.#stepsMax = options.stepsPerSliceMax ?? Infinity;
  }

  /**
   * Returns a promise for the start of the next time slice, or undefined if the
   * current slice has time left. After waiting, the caller must recheck any
   * state that may have changed.
   */
  yieldIfDue(): Promise<void> | undefined {
    const elapsedInPeriodMs = this.#clock.monotonicMs() % PERIOD_MS;
    if (elapsedInPeriodMs < WORK_MS) return undefined;
    return sleep(this.#scheduler, PERIOD_MS - elapsedInPeriodMs);
  }

  /**
   * Runs a computation in time slices, and resolves to its result. It starts at
   * once, and a short one never waits. If `signal` has aborted after a wait, it
   * closes the computation and rejects.
   */
  async run<T>(
    steps: Steps<T>,
    signal?: Pick<AbortSignal, "throwIfAborted">,
  ): Promise<T> {
    const graceMs = this.#waitingCount > 0 ? CONTENDED_GRACE_MS : this.#graceMs;
    const startMs = this.#clock.monotonicMs();
    let endMs = Math.max(startMs + graceMs, getSliceEndMs(startMs));
    try {
      for (let count = 1;; count++) {
        const step = steps.next();
        if (step.done) return step.value;
        const nowMs = this.#clock.monotonicMs();
        if (nowMs < endMs && count < this.#stepsMax) continue;
        count = 0;
        this.#waitingCount += 1;
        await sleep(this.#scheduler, PERIOD_MS - nowMs % PERIOD_MS);
        this.#waitingCount -= 1;
        signal?.throwIfAborted();
        // A timer that always fires outside the slice must not starve the computation.
        const resumedMs = this.#clock.monotonicMs();
        const shareMs = GRACE_MS / (this.#waitingCount + 1);
        endMs = Math.max(resumedMs + shareMs, getSliceEndMs(resumedMs));
      }
    } finally {
      steps.return(undefined as T);
    }
  }
}

/** Returns the end of the slice of the current period, which may have passed. */
function getSliceEndMs(nowMs: number): number {
  return nowMs - nowMs % PERIOD_MS + WORK_MS;
}
