/**
 * A first-come, first-served rate limiter. Each request reserves the time that
 * its amount takes at the configured rate and waits for all earlier
 * reservations. A token bucket that rejects requests when empty would starve
 * infrequent callers.
 */

/** Maximum time for which unused capacity accumulates. */
const BURST_MS = 1_000;

/**
 * Limits the rate of a quantity such as bytes or records. Unused capacity
 * accumulates for up to one second.
 */
export class RateLimiter {
  readonly #perSecond: number;
  /** The time at which all reservations made so far end. */
  #reservedUntilMs = -Infinity;

  /**
   * Creates a limiter for `perSecond` units per second. Infinity disables it.
   */
  constructor(perSecond: number) {
    this.#perSecond = perSecond;
  }

  /** Returns how long the next request would have to wait. */
  waitMs(nowMs: number): number {
    return Math.max(0, this.#reservedUntilMs - nowMs);
  }

  /**
   * Reserves `amount` units and returns how long the caller must wait before
   * using them. Any amount is accepted; a large one delays later requests.
   */
  take(amount: number, nowMs: number): number {
    const waitMs = this.waitMs(nowMs);
    const fromMs = Math.max(this.#reservedUntilMs, nowMs - BURST_MS);
    this.#reservedUntilMs = fromMs + amount * 1_000 / this.#perSecond;
    return waitMs;
  }
}
