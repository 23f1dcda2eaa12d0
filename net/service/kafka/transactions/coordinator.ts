/**
 * Coordinates Kafka transactions on the leader. The transactions are replicated
 * state (core/cluster/transactions), so they stay open when the leader changes. The
 * coordinator admits and orders the requests of their producers.
 */
import type { Accepted } from "../../../../core/cluster/proposal.ts";
import {
  decodeTransactionResult,
  encodeTransactionCommand,
  type TransactionCommand,
  type TransactionResult,
} from "../../../../core/cluster/transactions/commands.ts";
import {
  isExpiredEpoch,
  isSameEpoch,
} from "../../../../core/cluster/transactions/transactions.ts";
import type {
  ProducerEpoch,
  Transaction,
} from "../../../../core/cluster/transactions/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import type { LogId } from "../../../../core/ids.ts";
import type { Guard } from "../../access/guard.ts";
import { createTransactionPredicate } from "../../access/ownership.ts";
import { checkStateComplete, executeCommand } from "../../replica.ts";
import type { Call } from "../../types.ts";
import { getRejection, staleEpochError, transactionError } from "./errors.ts";
import {
  BatchTracker,
  type Channel,
  ProducerSession,
} from "./producer_session.ts";
import { type FencedGroup, RecoveryFence } from "./recovery_fence.ts";

/** The number by which sessions may exceed transactional IDs before they are pruned. */
const EXCESS_SESSIONS_MAX = 10_000;
/** The number of IDs in one `compact` command. Applying it may rewrite a block for each. */
const COMPACTED_IDS_MAX = 32;
/** The minimum interval between the warnings about one kind of rejection. */
const WARNING_INTERVAL_MS = 10_000;

/** The identity with which a producer makes a request. */
export interface ProducerClaim extends ProducerEpoch {
  /** The transactional ID. A batch has none. */
  readonly id?: string;
  /** The connection, with the result of `nextArrival` when it was accepted. */
  readonly connection: {
    readonly arrival: number;
    readonly softwareName?: string;
  };
}

/** A batch of a transaction. */
export interface TransactionalBatch extends ProducerClaim {
  readonly logId: LogId;
  /** The transactional ID of its request, which serves only to find a compacted ID. */
  readonly transactionalId?: string | undefined;
  /** The result of `nextArrival` when its request was received. */
  readonly arrival: number;
}

/** The state of a producer whose request has been admitted. */
export interface AdmittedProducer {
  readonly transaction: Transaction;
  readonly session: ProducerSession;
}

/** The parts of a Raft group that the coordinator needs. */
export interface CoordinatedGroup extends FencedGroup {
  readonly guard: Guard;
}

/** The state of the coordinator at the end of a term in which this node led. */
interface FormerTerm {
  readonly term: number;
  /** The arrival number since which `sessions` is complete. */
  readonly arrival: number;
  readonly sessions: ReadonlyMap<string, ProducerSession>;
}

/** The transaction coordinator of a Raft group. */
export class TransactionCoordinator {
  readonly recoveryFence: RecoveryFence;
  readonly #raftGroup: CoordinatedGroup;
  /** The batches in flight of all sessions, including superseded ones. */
  readonly #batches = new BatchTracker();
  /** The sessions of this term, by transactional ID. */
  #sessions = new Map<string, ProducerSession>();
  /** The completion of the `offsets` commands in flight, by consumer group. */
  readonly #offsetWrites = new Map<string, Promise<void>>();
  /** The superseded sessions that have batches in flight, with their transactional IDs. */
  readonly #drainingSessions = new Map<ProducerSession, string>();
  /** The monotonic time of the last warning about each kind of rejection. */
  readonly #warnedMs = new Map<string | undefined, number>();
  #lastArrival = 0;
  /** The arrival number at which this node became the leader, if it is the leader. */
  #termArrival: number | undefined;
  /** The arrival number at which sessions were last pruned, or 0. */
  #prunedArrival = 0;
  /** The latest Raft term in which this node has led. */
  #term = 0;
  #formerTerm: FormerTerm | undefined;
  readonly #electionListeners = new Set<() => void>();

  constructor(raftGroup: CoordinatedGroup) {
    this.#raftGroup = raftGroup;
    this.recoveryFence = new RecoveryFence(raftGroup, this.#batches);
    this.leaderChanged();
  }

  /** Returns an increasing number that orders connections, requests and terms. */
  nextArrival(): number {
    return ++this.#lastArrival;
  }

  /** Must be called whenever this node may have gained or lost leadership. */
  leaderChanged(): void {
    const { isLeader, term } = this.#raftGroup.replica;
    const arrival = this.#termArrival;
    if (isLeader) {
      this.#termArrival ??= this.nextArrival();
      if (term === this.#term) return;
      this.#term = term;
      this.#formerTerm = undefined;
      for (const listener of this.#electionListeners) listener();
    } else if (arrival !== undefined) {
      this.#formerTerm = {
        term: this.#term,
        arrival: Math.max(arrival, this.#prunedArrival),
        sessions: this.#sessions,
      };
      this.#termArrival = undefined;
      this.#sessions = new Map();
    }
  }

  /** Calls `listener` whenever this node is elected. Returns a function to unsubscribe. */
  onElection(listener: () => void): () => void {
    this.#electionListeners.add(listener);
    return () => void this.#electionListeners.delete(listener);
  }

  /** Reports whether the producer of an open transaction has yet to contact this leader. */
  hasSilentProducer(): boolean {
    const { isLeader, transactions } = this.#raftGroup.replica;
    return isLeader &&
      [...transactions.open].some(({ id }) => !this.#sessions.has(id));
  }

  /**
   * Returns the previous term if this node led in it, and would have accepted the
   * connection of a request at its end. The request may then be relayed (relay.ts).
   */
  findTermToRelay(
    claim: Required<ProducerClaim>,
    channel: Channel,
  ): number | undefined {
    this.leaderChanged();
    const former = this.#formerTerm;
    if (former?.term !== this.#raftGroup.replica.term - 1) return undefined;
    const { arrival } = claim.connection;
    const session = former.sessions.get(claim.id);
    const isNewest = session && isSameEpoch(session, claim)
      ? session.tryUseConnection(channel, arrival)
      : arrival > former.arrival;
    return isNewest ? former.term : undefined;
  }

  /**
   * Returns the connection for a request that the leader of `term` has relayed, which
   * any real connection supersedes. Returns undefined if the producer may have
   * repeated the request since that term.
   */
  acceptRelay(
    id: string,
    term: number,
  ): ProducerClaim["connection"] | undefined {
    const arrival = this.#termArrival;
    // A leader that was fenced during its term has discarded sessions.
    const knowsAllRequests = term === this.#term - 1 &&
      this.#formerTerm === undefined;
    if (arrival === undefined || !knowsAllRequests) return undefined;
    return this.#sessions.has(id) ? undefined : { arrival };
  }

  /**
   * Starts the session of an epoch that this leader has just issued. No earlier leader
   * has served that epoch, so its producer may keep its connections.
   */
  startSession(id: string, producer: ProducerEpoch): void {
    if (this.#termArrival !== undefined) this.#getSession(id, producer, 0);
  }

  /**
   * Checks the leadership and a producer's identity, epoch and connection. The result
   * is valid until the next wait. An error must be passed to `confirmRejection`.
   * The epoch of an expired transaction is admitted only with the outcome "aborted".
   */
  admit(
    call: Call,
    claim: ProducerClaim & Pick<TransactionalBatch, "transactionalId">,
    channel: Channel,
    outcome?: "committed" | "aborted",
  ): AdmittedProducer | ProglogError {
    const { replica, guard, leaderTerm } = this.#raftGroup;
    const leadershipError = leaderTerm.checkConfirmed();
    if (leadershipError !== undefined) return leadershipError;
    const { id } = claim;
    if (this.recoveryFence.covers(claim.producerId)) {
      return transactionError("history_lost", { id });
    }
    const transaction = replica.transactions.findByProducer(
      claim.producerId,
      id ?? claim.transactionalId,
    );
    if (
      transaction === undefined || (id ?? transaction.id) !== transaction.id
    ) {
      return transactionError("unknown_producer", { id });
    }
    if (!createTransactionPredicate(guard, call.peer)(transaction)) {
      return transactionError("not_owner", { id });
    }
    const isResuming = outcome === "aborted" &&
      isExpiredEpoch(transaction, claim);
    if (!isSameEpoch(transaction, claim) && !isResuming) {
      return staleEpochError(transaction, claim);
    }
    // The producer may have abandoned an older connection for another leader, or
    // during a session that has been pruned.
    const arrivalMin = Math.max(
      this.#termArrival ??= this.nextArrival(),
      this.#sessions.has(transaction.id) ? 0 : this.#prunedArrival,
    );
    const session = this.#getSession(transaction.id, claim, arrivalMin);
    return session.tryUseConnection(channel, claim.connection.arrival)
      ? { transaction, session }
      : transactionError("stale_connection", transaction);
  }

  /**
   * Throws an error after confirming that the state that caused it is current. Most
   * rejections are fatal to a producer, so a deposed leader throws `not_leader` instead.
   */
  async confirmRejection(error: ProglogError): Promise<never> {
    const rejection = getRejection(error);
    if (rejection !== undefined && rejection !== "stale_connection") {
      checkStateComplete(this.#raftGroup);
      await this.#raftGroup.leaderTerm.reconfirm();
    }
    throw error;
  }

  /** Calls `propose` synchronously if the open transaction accepts a batch. */
  append(
    call: Call,
    batch: TransactionalBatch,
    propose: () => Promise<Accepted>,
  ): Promise<Accepted> {
    const admitted = this.admit(call, batch, "records");
    if (admitted instanceof ProglogError) {
      return this.confirmRejection(admitted);
    }
    const { transaction: { id, ranges }, session } = admitted;
    if (!ranges.has(batch.logId) || !session.acceptsBatch(batch.arrival)) {
      const explanation =
        "it has no open transaction that includes the partition";
      return this.confirmRejection(
        transactionError("invalid_state", { id, explanation }),
      );
    }
    return this.#raftGroup.replica.transactions.isAtRangeLimit
      ? Promise.reject(transactionError("throttled", { id }))
      : session.batches.track(this.#batches.track(propose()));
  }

  /** Proposes a command, and resolves to its result. Rejects like `GroupReplica.execute`. */
  async execute(command: TransactionCommand): Promise<TransactionResult> {
    const response = executeCommand(
      this.#raftGroup.replica,
      encodeTransactionCommand(command),
    );
    if (command.kind === "offsets") {
      this.#trackOffsets(command.commit.group.id, response);
    }
    return decodeTransactionResult(await response);
  }

  /**
   * Aborts an open transaction, and fences the epoch of its producer. Resolves to false
   * if the transaction has ended meanwhile.
   */
  async abort(
    { id, openedIndex }: Pick<Transaction, "id" | "openedIndex">,
    cause: "timeout" | "operator",
  ): Promise<boolean> {
    const result = await this.execute({
      kind: "expire",
      id,
      openedIndex,
      cause,
    });
    return result.status === "done";
  }

  /** Compacts some of the IDs that have been idle longest, and resolves to their number. */
  async compactIds(): Promise<number> {
    const { replica: { transactions }, leaderTerm } = this.#raftGroup;
    if (
      this.recoveryFence.isDue ||
      leaderTerm.confirmed === undefined
    ) return 0;
    const hasBatches = this.#createBatchPredicate();
    const ids = transactions.idle.values().filter(({ id }) => !hasBatches(id))
      .take(COMPACTED_IDS_MAX).toArray();
    if (ids.length > 0) await this.execute({ kind: "compact", ids });
    return ids.length;
  }

  /**
   * Evicts uncompacted IDs that have been idle since before a time, up to the first
   * one that may have a batch in flight. Resolves to false if there are none.
   */
  async evictIds(cutoffMs: number): Promise<boolean> {
    const { transactions } = this.#raftGroup.replica;
    const hasBatches = this.#createBatchPredicate();
    const firstKept = transactions.idle.values().find(({ id, updatedMs }) =>
      updatedMs >= cutoffMs || hasBatches(id)
    );
    // A command in flight may abort an open transaction before the eviction applies.
    const [oldestOpen] = transactions.open;
    const idleBeforeMs = Math.min(
      cutoffMs,
      firstKept?.updatedMs ?? Infinity,
      oldestOpen?.openedMs ?? Infinity,
    );
    if (!transactions.hasIdleIds(idleBeforeMs)) return false;
    await this.execute({ kind: "evict", idleBeforeMs });
    return true;
  }

  /**
   * Returns a predicate for the IDs that have batches in flight. A batch that followed
   * the compaction or eviction of its ID would be visible.
   */
  #createBatchPredicate(): (id: string) => boolean {
    const draining = new Set(this.#drainingSessions.values());
    return (id) =>
      draining.has(id) || this.#sessions.get(id)?.batches.drained !== undefined;
  }

  /** Logs a rejection whose reason the response cannot carry, and returns its error. */
  logRejection({ peer }: Call, error: ProglogError): ProglogError {
    const rejection = getRejection(error);
    const nowMs = this.#raftGroup.clock.monotonicMs();
    if (
      nowMs - (this.#warnedMs.get(rejection) ?? -Infinity) >=
      WARNING_INTERVAL_MS
    ) {
      this.#warnedMs.set(rejection, nowMs);
      this.#raftGroup.warn?.("rejected a request for a transactional ID", {
        address: peer.address,
        subject: peer.subject ?? "",
        reason: error.message,
      });
    }
    return error;
  }

  /** Returns a promise for the completion of a group's offsets in flight, if it has any. */
  waitForOffsets(groupId: string): Promise<void> | undefined {
    return this.#offsetWrites.get(groupId);
  }

  #trackOffsets(groupId: string, write: Promise<unknown>): void {
    const writes = this.#offsetWrites;
    const completion: Promise<void> = Promise.allSettled([
      writes.get(groupId),
      write,
    ]).then(() => {
      if (writes.get(groupId) === completion) writes.delete(groupId);
    });
    writes.set(groupId, completion);
  }

  /** Returns the session of an epoch. A new one replaces that of the previous epoch. */
  #getSession(
    id: string,
    producer: ProducerEpoch,
    arrivalMin: number,
  ): ProducerSession {
    const existing = this.#sessions.get(id);
    if (existing && isSameEpoch(existing, producer)) return existing;
    if (existing?.batches.drained !== undefined) {
      this.#drainingSessions.set(existing, id);
      existing.batches.drained.then(() =>
        this.#drainingSessions.delete(existing)
      );
    }
    this.#pruneSessions();
    const session = new ProducerSession(producer, arrivalMin);
    this.#sessions.set(id, session);
    return session;
  }

  /** Removes the sessions of evicted and compacted IDs if there are many. */
  #pruneSessions(): void {
    const { transactions } = this.#raftGroup.replica;
    if (this.#sessions.size < transactions.recentCount + EXCESS_SESSIONS_MAX) {
      return;
    }
    this.#prunedArrival = this.nextArrival();
    for (const [id, { producerId }] of this.#sessions) {
      if (transactions.findByProducer(producerId) === undefined) {
        this.#sessions.delete(id);
      }
    }
  }
}
