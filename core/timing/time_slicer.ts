/**
 * Time slicing for long in-memory scans, such as listing the logs that a caller
 * may see. All scans together run only in the first half of each 10 ms period,
 * which leaves the event loop free for other work.
 */
import type { Clock, Scheduler } from "../env.ts";
import { sleep } from "./time.ts";

const PERIOD_MS = 10;
/** The part of each period during which scans may run. */
const WORK_MS = 5;

/** Decides when long-running scans must yield to the event loop. */
export class TimeSlicer {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Scheduler;

  constructor(
    options: {
      readonly clock: Pick<Clock, "monotonicMs">;
      readonly scheduler: Scheduler;
    },
  ) {
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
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
}
