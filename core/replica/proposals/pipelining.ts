/**
 * Decides whether a leader proposes an entry before the previous one is
 * committed (pipelining). Waiting for the commit lets more requests share an
 * entry, which saves CPU time on every node. Pipelining reduces request
 * latency, which matters if slow disks or a slow network delay commits.
 */

/**
 * The commit latency above which pipelining is worth the additional entries.
 */
const SLOW_COMMIT_MS = 2;
/**
 * The number of consecutive slow commits that enables pipelining. CPU
 * saturation also delays commits, and pipelining would make it worse. It rarely
 * delays this many in a row, whereas a slow disk or network delays every
 * commit.
 */
const SLOW_COMMITS_MIN = 64;
/** The commit latency at which a single commit enables pipelining. */
const VERY_SLOW_COMMIT_MS = 10;

/** Chooses between pipelining and waiting, based on recent commit latencies. */
export class PipeliningPolicy {
  #lastCommitMs = Infinity;
  #slowCommitCount = 0;

  /** Whether an entry may be proposed while earlier ones are uncommitted. */
  get isEnabled(): boolean {
    return this.#slowCommitCount >= SLOW_COMMITS_MIN ||
      this.#lastCommitMs >= VERY_SLOW_COMMIT_MS;
  }

  /** Records the time from proposing a batch to committing it. */
  recordCommit(elapsedMs: number): void {
    this.#lastCommitMs = elapsedMs;
    if (elapsedMs > SLOW_COMMIT_MS) this.#slowCommitCount += 1;
    else this.#slowCommitCount = 0;
  }
}
