/**
 * Fences every transactional ID after history may have been lost: after a forced
 * election, or when the replicated state requests it (fence_label.ts).
 *
 * A higher epoch would not suffice, because the lost history may have issued it
 * already. The leader therefore evicts all IDs, and creates them again with new
 * producer IDs. Compacted IDs stay in place: `abort_all` exhausts their epochs.
 */
import {
  decodeTransactionResult,
  encodeTransactionCommand,
  type TransactionCommand,
  type TransactionResult,
} from "../../../../core/cluster/transactions/commands.ts";
import {
  createFenceCompletion,
  readFence,
} from "../../../../core/cluster/transactions/fence_label.ts";
import type { Transaction } from "../../../../core/cluster/transactions/types.ts";
import type { Clock, Random } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { HOUR_MS, MINUTE_MS, SECOND_MS } from "../../../../core/timing/time.ts";
import type { LeaderTerm } from "../../leader_term.ts";
import {
  getIssueTimeMs,
  issueProducerIdAt,
  type ProducerIdIssuer,
} from "../../../../core/cluster/producers/producer_ids.ts";
import {
  checkStateComplete,
  executeCommand,
  type GroupReplica,
} from "../../replica.ts";
import type { BatchTracker } from "./producer_session.ts";

/** The time by which the clocks of the lost history are assumed to be ahead at most. */
const CLOCK_SKEW_MAX_MS = MINUTE_MS;
/** Maximum number of `init` commands in flight. */
const COMMANDS_IN_FLIGHT_MAX = 256;

/** The parts of a Raft group that the fence needs. */
export interface FencedGroup {
  readonly replica: GroupReplica;
  readonly leaderTerm: LeaderTerm;
  readonly clock: Clock;
  readonly random: Random;
  readonly producerIds: ProducerIdIssuer;
  /** The coordinator of consumer groups, which removes their members if the fence is due. */
  readonly coordinator: { confirmRemovals(): Promise<boolean> };
  /** Logs a warning for the operator. */
  readonly warn?:
    | ((message: string, fields?: Record<string, string | number>) => void)
    | undefined;
}

/** The recovery fence of a Raft group. */
export class RecoveryFence {
  readonly #raftGroup: FencedGroup;
  readonly #batches: BatchTracker;
  #running: Promise<void> | undefined;

  /** Creates the fence. `batches` must track every transactional batch. */
  constructor(raftGroup: FencedGroup, batches: BatchTracker) {
    this.#raftGroup = raftGroup;
    this.#batches = batches;
  }

  /** Whether history may have been lost since the last fence. No epoch is valid then. */
  get isDue(): boolean {
    const { logs, forcedElectionTerm } = this.#raftGroup.replica;
    const fence = readFence(logs);
    return fence === "requested" || fence.forcedTerm < forcedElectionTerm;
  }

  /** Whether the cluster may ever have lost acknowledged writes. */
  get mayHaveLostHistory(): boolean {
    return this.isDue || this.#issuedBeforeMs > 0;
  }

  /**
   * Reports whether a producer ID is fenced. Its issue time distinguishes an ID of
   * the lost history from one that was evicted, whose producer may continue.
   */
  covers(producerId: bigint): boolean {
    const { transactions } = this.#raftGroup.replica;
    return this.isDue ||
      (transactions.findByProducer(producerId) === undefined &&
        producerId >= 0n && getIssueTimeMs(producerId) < this.#issuedBeforeMs);
  }

  /** Returns a new producer ID that the last fence does not cover. */
  issueProducerId(): bigint {
    const { producerIds, random } = this.#raftGroup;
    return producerIds.issue(random, this.#issuedBeforeMs);
  }

  /** Carries out the fence if it is due. Concurrent callers share one attempt. */
  run(): Promise<void> {
    return this.#running ??= this.#run()
      .finally(() => this.#running = undefined);
  }

  get #issuedBeforeMs(): number {
    const fence = readFence(this.#raftGroup.replica.logs);
    return fence === "requested" ? 0 : fence.issuedBeforeMs;
  }

  async #run(): Promise<void> {
    const { replica, leaderTerm, clock } = this.#raftGroup;
    const term = await leaderTerm.confirm();
    checkStateComplete(this.#raftGroup);
    if (!this.isDue) return;
    const forcedTerm = replica.forcedElectionTerm;
    const cause = readFence(replica.logs) === "requested"
      ? "restore, recover, fork or accepted loss"
      : "forced election";
    await this.#abortAll(term);
    await this.#confirmRemovals();
    const evicted = await this.#evictAll(term);
    const issuedBeforeMs = chooseFenceTimeMs(evicted, clock.wallMs());
    await this.#recreate(term, [...evicted], issuedBeforeMs);
    term.throwIfAborted();
    await executeCommand(
      replica,
      createFenceCompletion({ forcedTerm, issuedBeforeMs }),
    );
    const ids = evicted.length + replica.transactions.compacted.size;
    if (ids === 0) return;
    this.#raftGroup.warn?.(
      "fenced all transactional IDs, because acknowledged writes may have been lost; restart their producers",
      { cause, ids },
    );
  }

  /** Aborts the open transactions, including their batches in flight. */
  async #abortAll(term: AbortSignal): Promise<void> {
    if (!this.#raftGroup.replica.transactions.isInUse) return;
    // A batch that followed the eviction of its producer would be visible.
    await this.#batches.drained;
    await this.#execute(term, { kind: "abort_all" });
  }

  /**
   * Waits until the removal of the groups' members is stored, because a later leader
   * repeats it only while the fence is due. Rejects with `overloaded`, which clients
   * retry, if it is not stored.
   */
  async #confirmRemovals(): Promise<void> {
    if (await this.#raftGroup.coordinator.confirmRemovals()) return;
    throw new ProglogError(
      "overloaded",
      "Cannot fence the transactional IDs: the removal of the members of consumer groups is not stored yet",
    );
  }

  /** Evicts the IDs that are not compacted, and returns them. No transaction may be open. */
  async #evictAll(term: AbortSignal): Promise<Transaction[]> {
    const { transactions } = this.#raftGroup.replica;
    const evicted = [...transactions.recent];
    while (transactions.hasIdleIds(Infinity)) {
      const idleBeforeMs = Number.MAX_SAFE_INTEGER;
      await this.#execute(term, { kind: "evict", idleBeforeMs });
    }
    return evicted;
  }

  /**
   * Creates evicted IDs again, so that they keep their owners. If this is interrupted,
   * the remaining IDs are as fenced as the others, and belong to their next users.
   */
  async #recreate(
    term: AbortSignal,
    evicted: Transaction[],
    issuedMs: number,
  ): Promise<void> {
    const { random } = this.#raftGroup;
    const create = async (transaction: Transaction): Promise<void> => {
      const { id, owner, timeoutMs } = transaction;
      const newProducerId = issueProducerIdAt(issuedMs, random);
      const { status } = await this.#execute(term, {
        kind: "init",
        id,
        owner,
        timeoutMs,
        newProducerId,
      });
      // Producer IDs of the same second can collide in a large table.
      if (status === "producer_id_taken") evicted.push(transaction);
    };
    while (evicted.length > 0) {
      await Promise.all(evicted.splice(0, COMMANDS_IN_FLIGHT_MAX).map(create));
    }
  }

  async #execute(
    term: AbortSignal,
    command: TransactionCommand,
  ): Promise<TransactionResult> {
    term.throwIfAborted();
    const encoded = encodeTransactionCommand(command);
    return decodeTransactionResult(
      await executeCommand(this.#raftGroup.replica, encoded),
    );
  }
}

/** Returns a whole second that is later than the issue time of every earlier producer ID. */
function chooseFenceTimeMs(ids: readonly Transaction[], nowMs: number): number {
  let latestMs = nowMs + CLOCK_SKEW_MAX_MS;
  for (const { producerId } of ids) {
    const issuedMs = getIssueTimeMs(producerId);
    // An ID from a wrong clock must not postdate all future IDs.
    if (issuedMs < nowMs + HOUR_MS) latestMs = Math.max(latestMs, issuedMs);
  }
  return (Math.floor(latestMs / SECOND_MS) + 1) * SECOND_MS;
}
