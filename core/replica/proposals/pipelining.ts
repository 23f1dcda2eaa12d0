/**
 * Decides whether a leader proposes an entry before the previous one is
 * committed. Waiting lets more requests share an entry, which saves processor
 * time on every node. Pipelining saves requests the wait, which matters if
 * commits are slow because of the disks or the network.
 */

/** The commit latency from which pipelining is worth the additional entries. */
const SLOW_COMMIT_MS = 2;
/**
 * The number of consecutive slow commits that enables pipelining. Busy
 * processors also delay commits, and more entries would add to their load.
 * Unlike a slow disk or network, they let some commits complete quickly.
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
