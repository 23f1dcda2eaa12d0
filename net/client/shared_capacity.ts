/**
 * Shares the concurrency limit of a worker among partitions. Each partition has its own
 * queue, and the leader sends jobs up to the capacity that the worker requests from that
 * queue. The partitions of all topics of the worker are numbered consecutively here.
 *
 * A partition is in one of three states:
 * - Open: it has capacity for a further job, so that a new job arrives at once.
 *   Together the open partitions can exceed the limit, and the worker then releases
 *   the surplus jobs.
 * - Paused: it probably has jobs, and waits in line for a free slot.
 * - Granted: free slots are reserved for it. It is paused again when its jobs
 *   arrive, and becomes open if none arrives in time.
 *
 * The rank of a partition is the position of its topic in the worker's order of
 * preference. A partition gets no slot while one of a lower rank is paused or granted.
 * Two rules keep a trickle of preferred jobs from starving the other topics: a preferred
 * partition is paused only when it has more jobs than the worker can take, and it stays
 * in line only while it fills its grants.
 */
import type { Scheduler } from "../../core/env.ts";

/** How long slots stay reserved for a partition that sends no job. */
const GRANT_TIMEOUT_MS = 50;
/** How long a preferred partition keeps its grant after the leader has applied it. */
const PREFERRED_GRACE_MS = 20;
/** How long a preferred partition keeps its grant if the leader does not respond. */
const PREFERRED_TIMEOUT_MS = 2_000;

/** The arguments of {@link SharedCapacity}. */
export interface SharedCapacityOptions {
  /** Maximum number of running jobs in all partitions. */
  readonly limit: number;
  /** The rank of the last topic. A partition with a lower rank is preferred. */
  readonly lastRank: number;
  readonly scheduler: Scheduler;
  /** Sets the number of jobs of a partition that the worker can hold. */
  readonly setCapacity: (partition: number, capacity: number) => void;
  /** Calls `onResponse` once the leader has applied the capacity of a partition. */
  readonly ping: (partition: number, onResponse: () => void) => void;
}

/** The slots that are reserved for a partition. */
interface Grant {
  count: number;
  cancelTimeout: () => void;
}

/** The slots of one worker. */
export class SharedCapacity {
  readonly #options: SharedCapacityOptions;
  /** The ranks by partition. */
  readonly #ranks: number[] = [];
  /** The number of running jobs by partition. */
  readonly #runningCounts = new Map<number, number>();
  /** The paused partitions by rank, in the order in which they get slots. */
  readonly #paused: Set<number>[];
  /** The grants by rank and partition. */
  readonly #grants: Map<number, Grant>[];
  #freeCount: number;
  #grantedCount = 0;
  /**
   * How many times each free slot is granted. It doubles after a grant times out, so
   * that a long line of empty partitions does not keep the worker idle.
   */
  #overbooking = 1;
  #isStopped = false;

  constructor(options: SharedCapacityOptions) {
    this.#options = options;
    this.#freeCount = options.limit;
    const ranks = { length: options.lastRank + 1 };
    this.#paused = Array.from(ranks, () => new Set());
    this.#grants = Array.from(ranks, () => new Map());
  }

  /**
   * Adds the next partition, whose capacity must be 1. A preferred partition starts with
   * a grant, so that its backlog runs first.
   */
  addPartition(rank: number): void {
    const partition = this.#ranks.push(rank) - 1;
    if (this.#isOutranked(partition)) this.#pause(partition);
    else if (this.#isPreferred(partition)) this.#grant(partition, 1);
  }

  /** Takes a slot for a job that has arrived. Returns false if none is free. */
  tryAcquire(partition: number): boolean {
    const isAcquired = this.#freeCount > 0 && !this.#isOutranked(partition);
    if (isAcquired) this.#addRunning(partition, 1);
    const grant = this.#getGrant(partition);
    const isPreferred = this.#isPreferred(partition);
    if (grant !== undefined) this.#overbooking = 1;
    if (isAcquired && isPreferred && grant !== undefined && grant.count > 1) {
      grant.count--;
      this.#grantedCount--;
      return true;
    }
    this.#endGrant(partition);
    const hasBacklog = !isAcquired || (isPreferred && grant !== undefined);
    if (hasBacklog || this.#mustWait(partition)) this.#pause(partition);
    else this.#open(partition);
    // Further jobs of the same response may need the remaining slots.
    queueMicrotask(() => this.#grantFreeSlots());
    return isAcquired;
  }

  /** Frees the slot of a job that has ended. */
  release(partition: number): void {
    // A partition that holds all slots gets no surplus job that would show its backlog.
    const mayHaveBacklog = this.#isContended &&
      this.#getRunningCount(partition) === this.#options.limit;
    this.#addRunning(partition, -1);
    const grant = this.#getGrant(partition);
    if (grant !== undefined) this.#request(partition, grant.count);
    else if (mayHaveBacklog || this.#mustWait(partition)) {
      this.#pause(partition);
    } else this.#open(partition);
    this.#grantFreeSlots();
  }

  /** Cancels all timers. Afterwards no capacity changes. */
  stop(): void {
    this.#isStopped = true;
    for (const partition of this.#ranks.keys()) this.#endGrant(partition);
  }

  /** The lowest rank that has a paused or granted partition, or Infinity. */
  get #contendedRank(): number {
    for (let rank = 0; rank <= this.#options.lastRank; rank++) {
      if (this.#paused[rank]!.size + this.#grants[rank]!.size > 0) return rank;
    }
    return Infinity;
  }

  get #isContended(): boolean {
    return this.#contendedRank < Infinity;
  }

  #isPreferred(partition: number): boolean {
    return this.#ranks[partition]! < this.#options.lastRank;
  }

  #isOutranked(partition: number): boolean {
    return this.#contendedRank < this.#ranks[partition]!;
  }

  /** Reports whether a partition without a grant must wait in line for its next slot. */
  #mustWait(partition: number): boolean {
    if (!this.#isPreferred(partition)) return this.#isContended;
    return this.#isOutranked(partition) ||
      this.#paused[this.#ranks[partition]!]!.has(partition);
  }

  #getGrant(partition: number): Grant | undefined {
    return this.#grants[this.#ranks[partition]!]!.get(partition);
  }

  #getRunningCount(partition: number): number {
    return this.#runningCounts.get(partition) ?? 0;
  }

  #addRunning(partition: number, change: number): void {
    const count = this.#getRunningCount(partition) + change;
    this.#runningCounts.set(partition, count);
    this.#freeCount -= change;
  }

  /**
   * Opens a partition. It gets its share of the free slots, so that short jobs arrive in
   * batches. Beyond that share, its jobs double with each round trip.
   */
  #open(partition: number): void {
    const partitionCount = this.#ranks.length;
    if (partitionCount === 1) return this.#request(partition, this.#freeCount);
    const share = Math.floor(this.#freeCount / partitionCount);
    const count = Math.min(this.#getRunningCount(partition), this.#freeCount);
    this.#request(partition, Math.max(count, share, 1));
  }

  #pause(partition: number): void {
    this.#paused[this.#ranks[partition]!]!.add(partition);
    if (!this.#isStopped) this.#options.setCapacity(partition, 0);
  }

  /** Requests `count` jobs in addition to those that are running. */
  #request(partition: number, count: number): void {
    if (this.#isStopped) return;
    const { limit, setCapacity } = this.#options;
    const capacity = this.#getRunningCount(partition) + count;
    setCapacity(partition, Math.min(capacity, limit));
  }

  /** Divides the free slots among the first paused partitions of the lowest rank. */
  #grantFreeSlots(): void {
    const paused = this.#paused[this.#contendedRank];
    if (paused === undefined) return;
    for (const partition of paused) {
      const available = this.#freeCount * this.#overbooking -
        this.#grantedCount;
      if (available <= 0 || this.#isStopped) return;
      const share = Math.ceil(available / paused.size);
      paused.delete(partition);
      this.#grant(partition, Math.min(share, this.#freeCount));
    }
  }

  #grant(partition: number, count: number): void {
    const overbooking = this.#overbooking;
    const onTimeout = (): void => {
      this.#endGrant(partition);
      // Grants that were made together double it once.
      if (overbooking === this.#overbooking) this.#overbooking *= 2;
      this.#open(partition);
      this.#grantFreeSlots();
      if (!this.#isContended) this.#overbooking = 1;
    };
    const { scheduler, ping } = this.#options;
    const isPreferred = this.#isPreferred(partition);
    const timeoutMs = isPreferred ? PREFERRED_TIMEOUT_MS : GRANT_TIMEOUT_MS;
    const grant = {
      count,
      cancelTimeout: scheduler.after(timeoutMs, onTimeout),
    };
    this.#grants[this.#ranks[partition]!]!.set(partition, grant);
    this.#grantedCount += count;
    this.#request(partition, count);
    if (!isPreferred) return;
    // A fixed timeout would give the slots to another topic whenever the leader is slow.
    ping(partition, () => {
      if (this.#getGrant(partition) !== grant) return;
      grant.cancelTimeout();
      grant.cancelTimeout = scheduler.after(PREFERRED_GRACE_MS, onTimeout);
    });
  }

  /** Ends the grant of a partition, if it has one. */
  #endGrant(partition: number): void {
    const grant = this.#getGrant(partition);
    if (grant === undefined) return;
    grant.cancelTimeout();
    this.#grantedCount -= grant.count;
    this.#grants[this.#ranks[partition]!]!.delete(partition);
  }
}
