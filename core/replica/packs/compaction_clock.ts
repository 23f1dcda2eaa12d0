/**
 * The clock that compaction uses for the ages of records and tombstones. A
 * wrong wall clock can overstate an age in two ways: it is ahead now, or it was
 * behind when the tombstone's timestamp was taken. `ExpiryClock` guards against
 * the first case by ignoring a forward jump for some time. This clock guards
 * against the second by ignoring a backward jump for the same time.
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
  /** The latest plausible wall time, minus the monotonic time. */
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
