/**
 * Shares the concurrency limit of a worker among the partitions of a topic. Each
 * partition has its own queue, and the leader sends jobs up to the capacity that the
 * worker requests from that queue.
 *
 * A partition is in one of three states:
 * - Open: it has capacity for a further job, so that a new job arrives at once.
 *   Together the open partitions can exceed the limit, and the worker then releases
 *   the surplus jobs.
 * - Paused: it probably has jobs, and waits in line for a free slot.
 * - Granted: free slots are reserved for it. It is paused again when its jobs
 *   arrive, and becomes open if none arrives in time.
 */
import type { Scheduler } from "../../core/env.ts";

/** How long slots stay reserved for a partition that sends no job. */
const GRANT_TIMEOUT_MS = 50;

/** The arguments of {@link SharedCapacity}. */
export interface SharedCapacityOptions {
  /** Maximum number of running jobs in all partitions. */
  readonly limit: number;
  readonly scheduler: Scheduler;
  /** Returns the current number of partitions. */
  readonly countPartitions: () => number;
  /** Sets the number of jobs of a partition that the worker can hold. */
  readonly setCapacity: (partition: number, capacity: number) => void;
}

/** The slots that are reserved for a partition. */
interface Grant {
  readonly count: number;
  readonly cancelTimeout: () => void;
}

/** The slots of one worker. A new partition is open, with a capacity of 1. */
export class SharedCapacity {
  readonly #options: SharedCapacityOptions;
  /** The number of running jobs by partition. */
  readonly #runningCounts = new Map<number, number>();
  /** The paused partitions, in the order in which they get slots. */
  readonly #paused = new Set<number>();
  readonly #grants = new Map<number, Grant>();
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
  }

  /** Takes a slot for a job that has arrived. Returns false if none is free. */
  tryAcquire(partition: number): boolean {
    const isAcquired = this.#freeCount > 0;
    if (isAcquired) this.#addRunning(partition, 1);
    if (this.#endGrant(partition)) this.#overbooking = 1;
    if (!isAcquired || this.#isContended) this.#pause(partition);
    else this.#open(partition);
    // Further jobs of the same response may need the remaining slots.
    queueMicrotask(() => this.#grantFreeSlots());
    return isAcquired;
  }

  /** Frees the slot of a job that has ended. */
  release(partition: number): void {
    this.#addRunning(partition, -1);
    const grant = this.#grants.get(partition);
    if (grant !== undefined) this.#request(partition, grant.count);
    else if (this.#isContended) this.#pause(partition);
    else this.#open(partition);
    this.#grantFreeSlots();
  }

  /** Cancels all timers. Afterwards no capacity changes. */
  stop(): void {
    this.#isStopped = true;
    for (const partition of this.#grants.keys()) this.#endGrant(partition);
  }

  get #isContended(): boolean {
    return this.#paused.size + this.#grants.size > 0;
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
    const partitionCount = this.#options.countPartitions();
    if (partitionCount === 1) return this.#request(partition, this.#freeCount);
    const share = Math.floor(this.#freeCount / partitionCount);
    const count = Math.min(this.#getRunningCount(partition), this.#freeCount);
    this.#request(partition, Math.max(count, share, 1));
  }

  #pause(partition: number): void {
    this.#paused.add(partition);
    if (!this.#isStopped) this.#options.setCapacity(partition, 0);
  }

  /** Requests `count` jobs in addition to those that are running. */
  #request(partition: number, count: number): void {
    if (this.#isStopped) return;
    const { limit, setCapacity } = this.#options;
    const capacity = this.#getRunningCount(partition) + count;
    setCapacity(partition, Math.min(capacity, limit));
  }

  /** Divides the free slots among the first paused partitions. */
  #grantFreeSlots(): void {
    for (const partition of this.#paused) {
      const available = this.#freeCount * this.#overbooking -
        this.#grantedCount;
      if (available <= 0 || this.#isStopped) return;
      const share = Math.ceil(available / this.#paused.size);
      this.#paused.delete(partition);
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
    const { scheduler } = this.#options;
    const cancelTimeout = scheduler.after(GRANT_TIMEOUT_MS, onTimeout);
    this.#grants.set(partition, { count, cancelTimeout });
    this.#grantedCount += count;
    this.#request(partition, count);
  }

  /** Ends the grant of a partition, and reports whether it had one. */
  #endGrant(partition: number): boolean {
    const grant = this.#grants.get(partition);
    if (grant === undefined) return false;
    grant.cancelTimeout();
    this.#grantedCount -= grant.count;
    return this.#grants.delete(partition);
  }
}
