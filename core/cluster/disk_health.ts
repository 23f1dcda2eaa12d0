/**
 * Decides whether a node's disk is healthy enough for the node to lead: it must
 * have free space, and its syncs must not have been slow for ten seconds. A
 * leader with an unhealthy disk transfers leadership, just as it would on an
 * operator's request, so a wrong verdict cannot lose data.
 */

/**
 * A disk problem: slow syncs or low free space. "low" takes precedence, because
 * it causes writes to be rejected.
 */
export type DiskTrouble = "slow" | "low";

/**
 * Minimum duration of a slow sync. An uncontended disk is about 100 times
 * faster.
 */
const SLOW_SYNC_MS = 200;
/** Time for which syncs must stay slow, or fast, before the state changes. */
const LONG_MS = 10_000;
/** Minimum number of syncs within that time. */
const SYNCS_MIN = 5;
/**
 * Hysteresis: the low-space state clears only at 10% above the threshold, so
 * that it does not flap with each segment.
 */
const ROOM_AGAIN = 1.1;

/** One sample of a disk's free space and sync latency. */
export interface DiskFacts {
  readonly nowMs: number;
  readonly freeBytes: number;
  /** Threshold below which free space counts as low. */
  readonly keptBytes: number;
  /** Number of syncs since the node started. */
  readonly syncCount: number;
  /** Duration of the most recent sync. */
  readonly lastSyncMs: number;
}

/** Tracks the health of one disk over successive samples. */
export class DiskHealth {
  #isLow = false;
  #isSlow = false;
  /**
   * The current streak of slow or fast syncs, and the time and sync count at
   * its start.
   */
  #pace: "slow" | "fast" = "fast";
  #paceSinceMs = -Infinity;
  #paceSinceCount = 0;
  #seenCount = 0;

  /**
   * Records a sample and returns the disk's problem, if any. Call it about once
   * a second.
   */
  look(facts: DiskFacts): DiskTrouble | undefined {
    const { freeBytes, keptBytes } = facts;
    this.#isLow = freeBytes < keptBytes * (this.#isLow ? ROOM_AGAIN : 1);
    this.#lookAtSyncs(facts);
    return this.#isLow ? "low" : this.#isSlow ? "slow" : undefined;
  }

  /** Updates the slow state. A sample without new syncs is ignored. */
  #lookAtSyncs({ nowMs, syncCount, lastSyncMs }: DiskFacts): void {
    if (syncCount === this.#seenCount) return;
    const pace = lastSyncMs >= SLOW_SYNC_MS ? "slow" : "fast";
    if (pace !== this.#pace) {
      this.#pace = pace;
      this.#paceSinceMs = nowMs;
      this.#paceSinceCount = this.#seenCount;
    }
    this.#seenCount = syncCount;
    const isLong = nowMs - this.#paceSinceMs >= LONG_MS &&
      syncCount - this.#paceSinceCount >= SYNCS_MIN;
    if (isLong) this.#isSlow = pace === "slow";
  }
}
