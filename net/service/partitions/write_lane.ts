/** Keeps the writes of one connection in order until they are proposed. */
import { isLogName } from "../../../core/names.ts";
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
 * The write state of one connection: a first-in, first-out lock, and the
 * batches of idempotent producers that were rejected and not yet retried.
 */
export class WriteLane {
  /** The requests that wait for the lock. The connection bounds their number. */
  readonly #waiting: (() => void)[] = [];
  #isLocked = false;
  /** The first rejected sequence number, by producer, epoch and partition. */
  readonly #rejections = new Map<string, number>();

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

  /** Records that a batch was not queued. */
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
