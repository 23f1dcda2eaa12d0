/**
 * The clock used for age-based retention. It follows the wall clock but ignores
 * sudden forward jumps, which would make records look old and delete them
 * irreversibly. Jumps are detected against the monotonic clock and, at startup,
 * against the newest record. A jump is accepted after a day, or after the
 * retention age if that is shorter, since the existing records have expired by
 * then anyway.
 */
import { DAY_MS } from "../timing/time.ts";

/** The wall clock and the monotonic clock, read at the same moment. */
export interface ClockReading {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/**
 * The largest jump that is accepted immediately, unless half the retention age
 * is smaller.
 */
const TOLERATED_JUMP_MAX_MS = DAY_MS;
/**
 * How long a jump must persist to be accepted. By then an operator has seen the
 * warning, or the new time is correct.
 */
export const JUMP_ACCEPTED_AFTER_MS = DAY_MS;
/** Forward adjustments up to this size are routine clock corrections. */
const ROUTINE_CORRECTION_MAX_MS = 1_000;

/**
 * Tracks forward jumps of the wall clock and provides the time for retention.
 */
export class AgeClock {
  /** Jumps larger than this are reported. */
  readonly #reportThresholdMs: number;
  /** The last trusted reading. */
  #trustedReading: ClockReading;
  #latestReading: ClockReading;
  /**
   * How far the wall clock is ahead of the time extrapolated from
   * `#trustedReading`.
   */
  #aheadMs = 0;
  /** The monotonic time of the most recent forward jump. */
  #jumpedAtMs: number;
  #isJumpReported = false;

  constructor(options: {
    /**
     * The retention age, which determines the smallest jump that is reported.
     */
    readonly ageMaxMs: number;
    /** The append time of the newest record, or 0 if there is none. */
    readonly newestAppendTimeMs: number;
    readonly reading: ClockReading;
  }) {
    const { ageMaxMs, newestAppendTimeMs, reading } = options;
    this.#reportThresholdMs = toleratedJumpMs(ageMaxMs);
    this.#latestReading = reading;
    this.#jumpedAtMs = reading.monotonicMs;
    if (newestAppendTimeMs === 0) this.#trustedReading = reading;
    else {
      this.#trustedReading = { ...reading, wallMs: newestAppendTimeMs };
      this.#aheadMs = reading.wallMs - newestAppendTimeMs;
    }
  }

  /**
   * Records a clock reading. Returns the size of a newly detected jump, once
   * per jump, and undefined otherwise.
   */
  recordReading(reading: ClockReading): number | undefined {
    const { wallMs, monotonicMs } = reading;
    const { wallMs: trustedWallMs, monotonicMs: trustedMonotonicMs } =
      this.#trustedReading;
    const aheadMs = wallMs - (trustedWallMs + monotonicMs - trustedMonotonicMs);
    if (aheadMs > this.#aheadMs + ROUTINE_CORRECTION_MAX_MS) {
      this.#jumpedAtMs = monotonicMs;
    }
    this.#latestReading = reading;
    this.#aheadMs = aheadMs;
    const hasJumpPersisted =
      monotonicMs - this.#jumpedAtMs >= JUMP_ACCEPTED_AFTER_MS;
    if (aheadMs <= ROUTINE_CORRECTION_MAX_MS || hasJumpPersisted) {
      this.#trustedReading = reading;
      this.#aheadMs = 0;
      this.#isJumpReported = false;
      return undefined;
    }
    if (this.#isJumpReported || aheadMs <= this.#reportThresholdMs) {
      return undefined;
    }
    this.#isJumpReported = true;
    return aheadMs;
  }

  /** Returns the current time for a log whose retention age is `ageMaxMs`. */
  retentionTimeMs(ageMaxMs: number): number {
    const elapsedSinceJumpMs = this.#latestReading.monotonicMs -
      this.#jumpedAtMs;
    const isAccepted = this.#aheadMs <= toleratedJumpMs(ageMaxMs) ||
      elapsedSinceJumpMs >= Math.min(JUMP_ACCEPTED_AFTER_MS, ageMaxMs);
    return this.#latestReading.wallMs - (isAccepted ? 0 : this.#aheadMs);
  }
}

/**
 * Returns the largest jump that is accepted immediately for a retention age.
 */
function toleratedJumpMs(ageMaxMs: number): number {
  return Math.min(TOLERATED_JUMP_MAX_MS, ageMaxMs / 2);
}
