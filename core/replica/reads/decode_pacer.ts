/**
 * Bounds the decoding of compressed batches in one turn of the event loop. Readers
 * pace themselves by the size of their results, but reading one small record can
 * decode a large batch. It also defers a read for whose result there is no memory.
 */
import type { Cold, ReadAdmission } from "../../cold_read.ts";
import type { Scheduler } from "../../env.ts";
import { afterPoll } from "../../timing/time.ts";

/** The decoded size after which no read decodes in the same turn. */
export const DECODED_BYTES_PER_TURN = 2 * 1024 * 1024;
/** Maximum number of reads that are resumed in one turn. Each repeats a file read. */
const RESUMED_PER_TURN_MAX = 16;

/** The decoding budget that all readers of a replica share. */
export class DecodePacer {
  readonly #scheduler: Scheduler;
  /** The exception that unwinds a read. */
  readonly #deferral = new Error("The decoding budget of this turn is spent");
  /** The deferred reads, oldest first. Each request has at most a few. */
  readonly #deferred: (() => void)[] = [];
  /** The size decoded since the last timer. Below the budget, no timer is needed. */
  #decodedBytes = 0;
  #cancelTimer: (() => void) | undefined;
  /** The admission of the read within `run`, and its refusal. */
  #admission: ReadAdmission | undefined;
  #refusal: Cold | undefined;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Charges a read within `run`, or unwinds it if the budget is spent. */
  readonly beforeDecode = (sizeBytes: number): void => {
    if (this.#decodedBytes >= DECODED_BYTES_PER_TURN) throw this.#deferral;
    this.#decodedBytes += sizeBytes;
    if (this.#decodedBytes >= DECODED_BYTES_PER_TURN) this.#scheduleTurn();
  };

  /** Unwinds a read within `run` unless a result of this size is admitted. */
  readonly checkMemory = (sizeBytes: number): void => {
    this.#refusal = this.#admission?.check(sizeBytes);
    if (this.#refusal !== undefined) throw this.#deferral;
  };

  /** Returns the result of `read`, or `Cold` if it must be repeated in a later turn. */
  run<T>(read: () => T, admission?: ReadAdmission): T | Cold {
    this.#admission = admission;
    try {
      return read();
    } catch (error) {
      if (error !== this.#deferral) throw error;
      if (this.#refusal !== undefined) return this.#refusal;
      const cold = new Promise<void>((resolve) => this.#deferred.push(resolve));
      return { cold, isDeferred: true };
    } finally {
      this.#admission = this.#refusal = undefined;
    }
  }

  /** Cancels the timer and resumes all reads. No read may decode afterwards. */
  close(): void {
    this.#cancelTimer?.();
    for (const resume of this.#deferred.splice(0)) resume();
  }

  #scheduleTurn(): void {
    this.#cancelTimer ??= afterPoll(this.#scheduler, () => {
      this.#cancelTimer = undefined;
      this.#decodedBytes = 0;
      for (const resume of this.#deferred.splice(0, RESUMED_PER_TURN_MAX)) {
        resume();
      }
      if (this.#deferred.length > 0) this.#scheduleTurn();
    });
  }
}
