/**
 * Aborts the transactions that exceed their timeouts, and evicts and compacts idle
 * IDs. Timeouts run on the leader's monotonic clock and restart with each term, so
 * neither an election nor a step of the wall clock aborts a transaction. It also starts
 * a recovery fence that is due.
 */
import type { Transaction } from "../../../../core/cluster/transactions/types.ts";
import { isProglogError } from "../../../../core/errors.ts";
import { checkStateComplete } from "../../replica.ts";
import type { RaftGroup } from "../../raft_group.ts";

/** The interval between checks. A transaction is aborted up to two intervals late. */
const CHECK_INTERVAL_MS = 1_000;
/** Maximum number of transactions that one check aborts. */
const ABORTS_MAX = 1_000;
/** The number of idle IDs above which the oldest are compacted. */
const RECENT_IDS_TARGET = 10_000;

/** The periodic check for expired transactions and IDs. It runs until it is stopped. */
export class TransactionExpiry {
  readonly #raftGroup: RaftGroup;
  readonly #fail: (cause: unknown) => void;
  readonly #recentIdsTarget: number;
  /** The term to which the deadlines belong. */
  #term: AbortSignal | undefined;
  /** The deadline of each open transaction, by the index of its opening entry. */
  #deadlinesMs = new Map<number, number>();
  #isChecking = false;
  #cancelTimer: () => void;

  /** Starts the checks. `fail` receives unexpected errors. */
  constructor(
    raftGroup: RaftGroup,
    fail: (cause: unknown) => void,
    recentIdsTarget: number = RECENT_IDS_TARGET,
  ) {
    this.#recentIdsTarget = recentIdsTarget;
    this.#raftGroup = raftGroup;
    this.#fail = fail;
    this.#cancelTimer = this.#schedule();
  }

  /** Cancels all further checks. */
  stop(): void {
    this.#cancelTimer();
  }

  #schedule(): () => void {
    const { scheduler, replica } = this.#raftGroup;
    return scheduler.after(CHECK_INTERVAL_MS, () => {
      this.#cancelTimer = this.#schedule();
      if (!replica.isLeader || !this.#hasWork) return;
      if (!this.#isChecking) this.#check().catch(this.#fail);
    });
  }

  /**
   * Whether a check is needed. A fence must also end in a cluster without transactions,
   * because every new leader removes the members of consumer groups while it is due.
   */
  get #hasWork(): boolean {
    const { replica, transactions } = this.#raftGroup;
    return replica.transactions.isInUse || transactions.recoveryFence.isDue;
  }

  async #check(): Promise<void> {
    const { leaderTerm, transactions, clock } = this.#raftGroup;
    const startMs = clock.monotonicMs();
    this.#isChecking = true;
    try {
      const term = await leaderTerm.confirm();
      checkStateComplete(this.#raftGroup);
      if (transactions.recoveryFence.isDue) {
        return await transactions.recoveryFence.run();
      }
      const expired = this.#findExpired(term).slice(0, ABORTS_MAX);
      await Promise.all(
        expired.map((transaction) =>
          transactions.abort(transaction, "timeout")
        ),
      );
      // The next check must not be skipped, because it aborts transactions.
      const deadlineMs = startMs + 0.8 * CHECK_INTERVAL_MS;
      while (await this.#evictIdleIds() || await this.#compactIdleIds()) {
        if (clock.monotonicMs() >= deadlineMs) break;
        // A single node can commit many commands in one turn of the event loop.
        await this.#raftGroup.timeSlicer.yieldIfDue();
        if (term.aborted) break;
      }
    } catch (error) {
      // The next check, or the next leader, repeats the work.
      if (!isProglogError(error)) throw error;
    } finally {
      this.#isChecking = false;
    }
  }

  /** Starts the timeouts of new transactions, and returns those that have expired. */
  #findExpired(term: AbortSignal): Transaction[] {
    const { replica, clock } = this.#raftGroup;
    const previous = term === this.#term ? this.#deadlinesMs : undefined;
    const nowMs = clock.monotonicMs();
    const expired: Transaction[] = [];
    this.#term = term;
    this.#deadlinesMs = new Map();
    for (const transaction of replica.transactions.open) {
      const { openedIndex, timeoutMs } = transaction;
      const deadlineMs = previous?.get(openedIndex) ?? nowMs + timeoutMs;
      this.#deadlinesMs.set(openedIndex, deadlineMs);
      if (deadlineMs <= nowMs) expired.push(transaction);
    }
    return expired;
  }

  /** Proposes one compaction if it is due, and reports whether it did. */
  async #compactIdleIds(): Promise<boolean> {
    const { replica, transactions } = this.#raftGroup;
    return replica.transactions.idle.size > this.#recentIdsTarget &&
      await transactions.compactIds() > 0;
  }

  /** Proposes one eviction if it is due, and reports whether it did. */
  async #evictIdleIds(): Promise<boolean> {
    const { replica, transactions, transactionalIdExpiryMs: expiryMs } =
      this.#raftGroup;
    const nowMs = Math.floor(
      replica.expiryClock.nowMs(expiryMs),
    );
    const idleBeforeMs = Math.max(1, nowMs - expiryMs);
    if (await transactions.evictIds(idleBeforeMs)) return true;
    if (!replica.transactions.compacted.hasIdleIds(idleBeforeMs)) return false;
    await transactions.execute({ kind: "evict_compacted", idleBeforeMs });
    return true;
  }
}
