/**
 * Unwinds a read that must be repeated later. Reading one small record can decode a
 * large batch, so only the read itself finds out that it exceeds the budget of the
 * turn, or that there is no memory for its result.
 */
import type { Cold, ReadAdmission } from "../../cold_read.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";

/** The checks that the reads of a replica pass before they decode or allocate. */
export class ReadGate {
  readonly #slicer: TimeSlicer;
  /** The exception that unwinds a read. */
  readonly #deferral = new Error("The read is deferred");
  /** The admission of the read within `run`, and its refusal. */
  #admission: ReadAdmission | undefined;
  #refusal: Cold | undefined;

  constructor(slicer: TimeSlicer) {
    this.#slicer = slicer;
  }

  /** Charges a read within `run`, or unwinds it if the budget is spent. */
  readonly beforeDecode = (sizeBytes: number): void => {
    if (this.#slicer.isSpent("decode")) throw this.#deferral;
    this.#slicer.charge("decode", sizeBytes);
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
      return { cold: this.#slicer.nextTurn("decode", 0), isDeferred: true };
    } finally {
      this.#admission = this.#refusal = undefined;
    }
  }
}
