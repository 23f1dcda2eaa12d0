/** Bounds the time spent on transcoding records in one turn of the event loop. */
import type { CatchUpPacer } from "../../records/catch_up_pacer.ts";

/** The amount of work between two checks of the turn's time budget. */
const CHECK_INTERVAL_BYTES = 256 * 1024;
/** The fixed cost of reading or writing a partition, as a number of bytes. */
const PARTITION_COST_BYTES = 1024;

/**
 * Counts the work of all connections. It consults the pacer only at intervals,
 * so that small requests do not pay for the pacer's timer.
 */
export class WorkMeter {
  #uncheckedBytes = 0;

  /** Records that `bytes` of one partition were processed. */
  charge(bytes: number): void {
    this.#uncheckedBytes += bytes + PARTITION_COST_BYTES;
  }

  /** Returns a promise for a later turn, or undefined if work may continue. */
  yieldIfDue(pacer: CatchUpPacer): Promise<void> | undefined {
    if (this.#uncheckedBytes < CHECK_INTERVAL_BYTES) return undefined;
    const deferral = pacer.deferIfDue();
    if (deferral === undefined) this.#uncheckedBytes = 0;
    return deferral?.cold;
  }
}
