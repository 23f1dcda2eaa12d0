/** The adaptive batch size of a transform. */

/** The range of the number of full batches that must commit before the limit grows. */
const GROWTH_INTERVAL_MIN = 16;
const GROWTH_INTERVAL_MAX = 1_024;

/**
 * The maximum number of records in a batch. It shrinks when a batch cannot commit, and
 * doubles after a series of commits. Each failed increase wastes a call of the handler,
 * so increases back off exponentially.
 */
export class BatchLimit {
  readonly #ceiling: number;
  #recordsMax: number;
  #growthInterval = GROWTH_INTERVAL_MIN;
  #commitCount = 0;
  /** Whether the last change was an increase. */
  #hasGrown = false;

  constructor(ceiling: number) {
    this.#ceiling = this.#recordsMax = ceiling;
  }

  /** The current limit, which is at least 1. */
  get recordsMax(): number {
    return this.#recordsMax;
  }

  /** Lowers the limit to `recordCount`, rounded down. */
  shrinkTo(recordCount: number): void {
    this.#recordsMax = Math.max(1, Math.floor(recordCount));
    if (this.#hasGrown) {
      this.#growthInterval = Math.min(
        2 * this.#growthInterval,
        GROWTH_INTERVAL_MAX,
      );
    }
    this.#hasGrown = false;
    this.#commitCount = 0;
  }

  /** Records the commit of a batch. */
  recordCommit(recordCount: number): void {
    if (recordCount < this.#recordsMax) return;
    if (++this.#commitCount < this.#growthInterval) return;
    if (this.#hasGrown) this.#growthInterval = GROWTH_INTERVAL_MIN;
    this.#recordsMax = Math.min(2 * this.#recordsMax, this.#ceiling);
    this.#hasGrown = true;
    this.#commitCount = 0;
  }
}
