/**
 * Keeps the writes of one connection in order, and decides what follows a retriable
 * failure. The rule comes from how client libraries recover:
 *
 * 1. No batch overtakes a failed one, which its producer will retry. Sequence numbers
 *    prevent that for an idempotent producer, and partition_blocks.ts for any other.
 * 2. A batch behind a retriable failure gets a retriable error, never a sequence error.
 *    librdkafka responds to a sequence error by bumping its epoch, and sends every batch
 *    of unknown outcome again under the new one, which no broker can deduplicate.
 * 3. A failure does not close the connection. KafkaJS requests metadata on it, and keeps
 *    its old metadata for five minutes if that request is lost.
 * 4. The protocol does not mark retries, so only a new connection proves that a producer
 *    has started again. The connection therefore closes when 1 or 2 would reject a batch
 *    that may be a retry. Only a leader gets that far, so no client needs new metadata.
 *
 * For example, a node rejects batch 5 and then becomes the leader. Batch 6 is in flight,
 * and gets the same error. The producer sends 5 and 6 again, and both are stored. If it
 * has given up 5, then 6 fails until the connection closes, and gets its sequence error
 * on the next one.
 */
import type { Clock } from "../../../core/env.ts";
import type { ProglogError } from "../../../core/errors.ts";
import { isLogName } from "../../../core/names.ts";
import {
  BLOCK_MAX_MS,
  blockedError,
  type Failure,
  PartitionBlocks,
} from "./partition_blocks.ts";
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

/** A retriable failure, and the monotonic time at which it occurred. */
interface TimedFailure extends Failure {
  readonly atMs: number;
}

/** The batches that an idempotent producer has failed to append to one partition. */
interface Rejection {
  /** The first sequence number that was rejected. */
  readonly sequence: number;
  /** The latest failure after which the producer retries, if any. */
  failure: TimedFailure | undefined;
}

/**
 * The write state of one connection: a first-in, first-out lock, the requests in
 * flight, and the batches that have failed.
 */
export class WriteLane {
  /** The requests that wait for the lock. The connection bounds their number. */
  readonly #waiting: (() => void)[] = [];
  #isLocked = false;
  readonly #clock: Clock;
  /** The rejections that no later batch has resolved, by producer, epoch and partition. */
  readonly #rejections = new Map<string, Rejection>();
  /** The latest failure that did not fit into `#rejections`. It applies to every producer. */
  #overflow: TimedFailure | undefined;
  readonly blocks: PartitionBlocks;
  /** The requests that are proposed and not yet complete. */
  readonly #inFlight = new Set<Promise<unknown>>();
  /** The value of `Logs.nameChangeCount` for the requests in flight. */
  #nameChangeCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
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

  /**
   * Records that a batch of an idempotent producer was not appended, and the failure if
   * the producer will retry the batch.
   */
  markRejected(batch: AddressedBatch, failure?: Failure): void {
    if (batch.producer === undefined || !isLogName(batch.topic)) return;
    const timed = failure && { ...failure, atMs: this.#clock.monotonicMs() };
    const key = toKey(batch);
    const rejection = this.#rejections.get(key);
    if (rejection !== undefined) rejection.failure = timed ?? rejection.failure;
    else if (this.#rejections.size < REJECTIONS_MAX) {
      const sequence = batch.producer.baseSequence;
      this.#rejections.set(key, { sequence, failure: timed });
    } else this.#overflow = timed ?? this.#overflow;
  }

  /** Records that a batch was appended, which resolves the failures of earlier requests. */
  markAppended(batch: AddressedBatch, arrival: number): void {
    if (this.#rejections.size === 0) return;
    const key = toKey(batch);
    // A batch waits for its commit, so a later one may have failed in the meantime.
    const failedArrival = this.#rejections.get(key)?.failure?.arrival ?? 0;
    if (failedArrival <= arrival) this.#rejections.delete(key);
  }

  /** Reports whether appending a batch would skip one that was rejected. */
  followsRejection(batch: AddressedBatch): boolean {
    if (this.#rejections.size === 0) return false;
    const rejected = this.#rejections.get(toKey(batch))?.sequence ?? Infinity;
    return (batch.producer?.baseSequence ?? 0) > rejected;
  }

  /** Returns the error to report for a batch whose append has failed with `error`. */
  toReportedError(batch: AddressedBatch, error: ProglogError): ProglogError {
    if (error.code !== "out_of_order") return error;
    const failure = this.#rejections.get(toKey(batch))?.failure ??
      this.#overflow;
    if (failure === undefined) return error;
    const isRecent = this.#clock.monotonicMs() < failure.atMs + BLOCK_MAX_MS;
    const kind = isRecent ? "batch_blocked" : "connection_blocked";
    return blockedError(failure, kind);
  }
}

function toKey({ topic, partition, producer }: AddressedBatch): string {
  return `${producer?.id} ${producer?.epoch} ${partition} ${topic}`;
}
