/**
 * Supplies the times by which compaction deletes. An age is the difference of two
 * times, and a wrong clock can inflate it at either end: by being ahead now, which
 * `ExpiryClock` guards against, or by having been behind when a tombstone was
 * stamped. So a stamp ignores a jump backward for as long as an expiry ignores a
 * jump ahead.
 */
import type { Sections } from "../../cluster/sections.ts";
import { JUMP_ACCEPTED_AFTER_MS } from "../../log/age_clock.ts";
import type { CompactionTimes } from "../../pack/compaction/compactor.ts";
import type { ExpiryClock } from "../expiry_clock.ts";
import type { ReplicaOptions } from "../types.ts";

/** Backward adjustments up to this size are routine clock corrections. */
const ROUTINE_CORRECTION_MAX_MS = 1_000;

/** The dependencies of `CompactionClock`. */
export interface CompactionClockParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly sections: Pick<Sections, "logs">;
  readonly expiryClock: ExpiryClock;
}

/** The clock of a leader's compaction. */
export class CompactionClock implements CompactionTimes {
  readonly #parts: CompactionClockParts;
  /** The latest plausible time, as a distance from the monotonic clock. */
  #offsetMs = -Infinity;
  /** The monotonic time at which a reading last agreed with `#offsetMs`. */
  #confirmedAtMs = -Infinity;
  #appendedMs = 0;

  constructor(parts: CompactionClockParts) {
    this.#parts = parts;
  }

  /**
   * Reads the wall clock and the latest append time, which shows whether this
   * node's clock is behind that of an earlier leader. Call it before each job.
   */
  update(): void {
    const { options: { clock }, sections: { logs } } = this.#parts;
    const { appendedMs } = logs;
    if (appendedMs !== this.#appendedMs) this.#record(appendedMs);
    this.#appendedMs = appendedMs;
    this.#record(clock.wallMs());
  }

  getCutoffMs(ageMs: number): number {
    return this.#parts.expiryClock.nowMs(ageMs) - ageMs;
  }

  getStampMs(): number {
    const { clock } = this.#parts.options;
    this.#record(clock.wallMs());
    return clock.monotonicMs() + this.#offsetMs;
  }

  #record(timeMs: number): void {
    const nowMs = this.#parts.options.clock.monotonicMs();
    const offsetMs = timeMs - nowMs;
    const isAccepted = offsetMs >= this.#offsetMs - ROUTINE_CORRECTION_MAX_MS ||
      nowMs - this.#confirmedAtMs >= JUMP_ACCEPTED_AFTER_MS;
    if (!isAccepted) return;
    this.#offsetMs = offsetMs;
    this.#confirmedAtMs = nowMs;
  }
}
