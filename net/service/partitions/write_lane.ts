/**
 * Keeps the writes of one connection in order. A producer retries a failed batch,
 * so storing a later one first would reorder them. Sequence numbers prevent that
 * for an idempotent producer, and partition_blocks.ts for any other.
 */
import type { Clock } from "../../../core/env.ts";
import { isLogName } from "../../../core/names.ts";
import { PartitionBlocks } from "./partition_blocks.ts";
import type { PartitionName } from "./partition_lookup.ts";

/** Maximum number of rejected batches that a connection remembers. */
const REJECTIONS_MAX = 10_000;

/** The idempotent producer of a batch. */
export interface BatchProducer {
  readonly id: bigint;
  readonly epoch: number;
  /** The sequence number of the first record. It starts at 0 in each epoch. */
  readonly baseSequence: number;
}

/** A batch for a partition. */
export interface AddressedBatch extends PartitionName {
  readonly producer: BatchProducer | undefined;
}

/**
 * The write state of one connection: a first-in, first-out lock, the requests in
 * flight, and the batches that have failed.
 */
export class WriteLane {
  /** The requests that wait for the lock. The connection bounds their number. */
  readonly #waiting: (() => void)[] = [];
  #isLocked = false;
  /** The first rejected sequence number, by producer, epoch and partition. */
  readonly #rejections = new Map<string, number>();
  readonly blocks: PartitionBlocks;
  /** The requests that are proposed and not yet complete. */
  readonly #inFlight = new Set<Promise<unknown>>();
  /** The value of `Logs.nameChangeCount` for the requests in flight. */
  #nameChangeCount = 0;

  constructor(clock: Clock) {
    this.blocks = new PartitionBlocks(clock);
  }

  /** Takes the lock. Returns a promise to await if it is not free. */
  lock(): Promise<void> | undefined {
    if (this.#isLocked) {
      return new Promise((resolve) => this.#waiting.push(resolve));
    }
    this.#isLocked = true;
    return undefined;
  }

  /** Passes the lock to the next request. */
  unlock(): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#isLocked = false;
    else next();
  }

  /** Resolves when the current holder and waiters, if any, have released the lock. */
  waitForUnlock(): Promise<void> | undefined {
    return this.#isLocked ? this.lock()?.then(() => this.unlock()) : undefined;
  }

  /** Tracks a proposed request until it completes, and returns its result. */
  async track<T>(request: Promise<T>): Promise<T> {
    this.#inFlight.add(request);
    try {
      return await request;
    } finally {
      this.#inFlight.delete(request);
    }
  }

  /**
   * Returns a promise for the end of the requests in flight, if a log was deleted
   * or renamed since they started. A batch for a deleted log fails only when it is
   * applied, and a later one must not reach the log's successor before that.
   */
  drainIfNamesChanged(nameChangeCount: number): Promise<unknown> | undefined {
    if (nameChangeCount === this.#nameChangeCount) return undefined;
    this.#nameChangeCount = nameChangeCount;
    return Promise.allSettled(this.#inFlight);
  }

  /** Records that a batch of an idempotent producer was not appended. */
  markRejected(batch: AddressedBatch): void {
    if (batch.producer === undefined || !isLogName(batch.topic)) return;
    const rejections = this.#rejections;
    const key = toKey(batch);
    if (rejections.has(key) || rejections.size >= REJECTIONS_MAX) return;
    rejections.set(key, batch.producer.baseSequence);
  }

  /** Records that a batch was appended, so that its producer is known. */
  markAppended(batch: AddressedBatch): void {
    if (this.#rejections.size > 0) this.#rejections.delete(toKey(batch));
  }

  /** Reports whether appending a batch would skip one that was rejected. */
  followsRejection(batch: AddressedBatch): boolean {
    if (this.#rejections.size === 0) return false;
    const rejected = this.#rejections.get(toKey(batch)) ?? Infinity;
    return (batch.producer?.baseSequence ?? 0) > rejected;
  }
}

function toKey({ topic, partition, producer }: AddressedBatch): string {
  return `${producer?.id} ${producer?.epoch} ${partition} ${topic}`;
}
