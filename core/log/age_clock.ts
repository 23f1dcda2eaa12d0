/**
 * The clock used for age-based retention. It follows the wall clock but ignores
 * sudden forward jumps, which would make records look old and delete them
 * irreversibly. Jumps are detected against the monotonic clock and, at startup,
 * against the newest record. A jump is accepted after a day, or after the
 * retention age if that is shorter, since the existing records have expired by
 * then anyway.
 */
import { DAY_MS } from "../time.ts";

/** The wall clock and the monotonic clock, read at the same moment. */
export interface ClockReading {
  readonly wallMs: number;
  readonly monotonicMs: number;
}

/**
 * The largest jump that is accepted immediately, unless half the retention age
 * is smaller.
 */
const JUMP_MS_MAX = DAY_MS;
/**
 * How long a jump must persist to be accepted. By then an operator has seen the
 * warning, or the new time is correct.
 */
export const JUMP_ACCEPTED_AFTER_MS = DAY_MS;
/** Forward adjustments up to this size are routine clock corrections. */
const STEP_MS = 1_000;

/**
 * Tracks forward jumps of the wall clock and provides the time for retention.
 */
export class AgeClock {
  readonly #warningMs: number;
  /** The last trusted reading. */
  #base: ClockReading;
  #now: ClockReading;
  /** How far the wall clock is ahead of the time extrapolated from `#base`. */
  #aheadMs = 0;
  /** The monotonic time of the most recent forward jump. */
  #jumpedAtMs: number;
  #isReported = false;

  constructor(options: {
    /** The retention age that determines which jumps `read` reports. */
    readonly ageMaxMs: number;
    /** The append time of the newest record, or 0 if there is none. */
    readonly newestMs: number;
    readonly reading: ClockReading;
  }) {
    const { ageMaxMs, newestMs, reading } = options;
    this.#warningMs = jumpMaxMs(ageMaxMs);
    this.#now = reading;
    this.#jumpedAtMs = reading.monotonicMs;
    if (newestMs === 0) this.#base = reading;
    else {
      this.#base = { ...reading, wallMs: newestMs };
      this.#aheadMs = reading.wallMs - newestMs;
    }
  }

  /**
   * Records a clock reading. Returns the size of a newly detected jump, once
   * per jump, and undefined otherwise.
   */
  read(reading: ClockReading): number | undefined {
    const { wallMs, monotonicMs } = reading;
    const { wallMs: baseMs, monotonicMs: sinceMs } = this.#base;
    const aheadMs = wallMs - (baseMs + monotonicMs - sinceMs);
    if (aheadMs > this.#aheadMs + STEP_MS) this.#jumpedAtMs = monotonicMs;
    this.#now = reading;
    this.#aheadMs = aheadMs;
    const hasLasted = monotonicMs - this.#jumpedAtMs >= JUMP_ACCEPTED_AFTER_MS;
    if (aheadMs <= STEP_MS || hasLasted) {
      this.#base = reading;
      this.#aheadMs = 0;
      this.#isReported = false;
      return undefined;
    }
    if (this.#isReported || aheadMs <= this.#warningMs) return undefined;
    this.#isReported = true;
    return aheadMs;
  }

  /** Returns the current time for a log whose retention age is `ageMaxMs`. */
  nowFor(ageMaxMs: number): number {
    const sinceMs = this.#now.monotonicMs - this.#jumpedAtMs;
    const isAccepted = this.#aheadMs <= jumpMaxMs(ageMaxMs) ||
      sinceMs >= Math.min(JUMP_ACCEPTED_AFTER_MS, ageMaxMs);
    return this.#now.wallMs - (isAccepted ? 0 : this.#aheadMs);
  }
}

function jumpMaxMs(ageMaxMs: number): number {
  return Math.min(JUMP_MS_MAX, ageMaxMs / 2);
}
