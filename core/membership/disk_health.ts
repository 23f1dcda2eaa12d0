/**
 * Decides whether a node's disk is healthy enough for the node to be the
 * leader. A disk is unhealthy if it is low on space or its syncs have been slow
 * for ten seconds. A leader with an unhealthy disk transfers leadership, just
 * as it would at an operator's request, so a false positive cannot cause data
 * loss.
 */

/**
 * A disk problem: slow syncs or low free space. "low" takes precedence, because
 * it causes writes to be rejected.
 */
export type DiskProblem = "slow" | "low";

/**
 * Minimum duration of a slow sync. An uncontended disk is about 100 times
 * faster.
 */
const SLOW_SYNC_THRESHOLD_MS = 200;
/** Time for which syncs must stay slow, or fast, before the state changes. */
const STREAK_DURATION_MIN_MS = 10_000;
/** Minimum number of syncs in a streak before the state changes. */
const STREAK_SYNCS_MIN = 5;
/**
 * Hysteresis: the low-space state clears only at 10% above the threshold, so
 * that it does not flap with each segment.
 */
export const LOW_SPACE_CLEAR_FACTOR = 1.1;

/** One sample of a disk's free space and sync latency. */
export interface DiskSample {
  readonly nowMs: number;
  readonly freeBytes: number;
  /** Threshold below which free space counts as low. */
  readonly freeBytesMin: number;
  /** Number of syncs since the node started. */
  readonly syncCount: number;
  /** Duration of the most recent sync. */
  readonly lastSyncDurationMs: number;
}

/** Tracks the health of one disk over successive samples. */
export class DiskHealth {
  #isSpaceLow = false;
  #isSyncSlow = false;
  /**
   * The current streak of slow or fast syncs, and the time and sync count at
   * its start.
   */
  #streak: "slow" | "fast" = "fast";
  #streakStartMs = -Infinity;
  #streakStartSyncCount = 0;
  #lastSyncCount = 0;

  /**
   * Records a sample and returns the disk's problem, if any. Call it about once
   * a second.
   */
  update(sample: DiskSample): DiskProblem | undefined {
    const { freeBytes, freeBytesMin } = sample;
    this.#isSpaceLow = freeBytes <
      freeBytesMin * (this.#isSpaceLow ? LOW_SPACE_CLEAR_FACTOR : 1);
    this.#updateSyncStreak(sample);
    return this.#isSpaceLow ? "low" : this.#isSyncSlow ? "slow" : undefined;
  }

  /** Updates the slow state. A sample without new syncs is ignored. */
  #updateSyncStreak(
    { nowMs, syncCount, lastSyncDurationMs }: DiskSample,
  ): void {
    if (syncCount === this.#lastSyncCount) return;
    const speed = lastSyncDurationMs >= SLOW_SYNC_THRESHOLD_MS
      ? "slow"
      : "fast";
    if (speed !== this.#streak) {
      this.#streak = speed;
      this.#streakStartMs = nowMs;
      this.#streakStartSyncCount = this.#lastSyncCount;
    }
    this.#lastSyncCount = syncCount;
    const isSustained = nowMs - this.#streakStartMs >= STREAK_DURATION_MIN_MS &&
      syncCount - this.#streakStartSyncCount >= STREAK_SYNCS_MIN;
    if (isSustained) this.#isSyncSlow = speed === "slow";
  }
}
