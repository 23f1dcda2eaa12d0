/**
 * Keeps the writes of one connection in order, and decides what follows a retriable
 * failure. The rule comes from how client libraries recover:
 *
 * 1. No batch overtakes a failed one, which its producer will retry. Sequence numbers
 *    prevent that for an idempotent producer, and partition_blocks.ts for any other.
 * 2. A batch behind a retriable failure gets a retriable error, never a sequence error.
 *    librdkafka responds to a sequence error by bumping its epoch, and sends every batch
 *    of unknown outcome again under the new one, which no broker can deduplicate.
 *    A gap is real only if the producer starts again and still omits the missing batch.
 * 3. A failure does not close the connection. KafkaJS requests metadata on it, and keeps
 *    its old metadata for five minutes if that request is lost.
 * 4. Without sequence numbers, only a new connection proves that a producer has started
 *    again. The connection therefore closes when rule 1 would reject a batch that may
 *    be a retry. That happens only on the leader, so no client needs new metadata then.
 *
 * For example, a node rejects batch 5 and then becomes the leader. Batches 6 and 7 are
 * in flight, and get the same error. The producer sends 5, 6 and 7 again, and all are
 * stored. If it has given up 5, it starts again with 6, which gets a sequence error.
 */
import type { Clock } from "../../../../core/env.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { isLogName } from "../../../../core/names.ts";
import {
  blockedError,
  type Failure,
  PartitionBlocks,
} from "./partition_blocks.ts";
import type { PartitionName } from "../partition_lookup.ts";

/** Maximum number of rejected batches that a connection remembers. */
const REJECTIONS_MAX = 10_000;
/** Sequence numbers wrap at this count. */
const SEQUENCE_COUNT = 2 ** 31;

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

/** The batches that an idempotent producer has failed to append to one partition. */
interface Rejection {
  /** The first sequence number that was rejected. */
  readonly sequence: number;
  /** The sequence number of the last batch that has arrived or failed. */
  lastSequence: number;
  /** The failure of the latest request that the producer will retry, if any. */
  failure: Failure | undefined;
}

/**
 * The write state of one connection: a first-in, first-out lock, the requests in
 * flight, and the batches that have failed.
 */
export class WriteLane {
  /** The requests that wait for the lock. The connection bounds their number. */
  readonly #waiting: (() => void)[] = [];
  #isLocked = false;
  /** The rejections that no later batch has resolved, by producer, epoch and partition. */
  readonly #rejections = new Map<string, Rejection>();
  readonly blocks: PartitionBlocks;
  /** The requests that are proposed and not yet complete, oldest first. */
  readonly #inFlight: { request: Promise<unknown>; arrival: number }[] = [];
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

  /** Records that a request is proposed. `untrack` must follow when it completes. */
  track(request: Promise<unknown>, arrival: number): void {
    this.#inFlight.push({ request, arrival });
  }

  /** Records that a request is complete. */
  untrack(arrival: number): void {
    const index = this.#inFlight.findIndex((other) =>
      other.arrival === arrival
    );
    if (index === 0) this.#inFlight.shift();
    else this.#inFlight.splice(index, 1);
  }

  /** Resolves when the requests in flight that arrived before `arrival` have completed. */
  #drain(arrival: number): Promise<unknown> {
    const earlier = this.#inFlight.filter((other) => other.arrival < arrival);
    return Promise.allSettled(earlier.map(({ request }) => request));
  }

  /**
   * Returns a promise for the end of the requests in flight, if a log was deleted
   * or renamed since they started. A batch for a deleted log fails only when it is
   * applied, and a later one must not reach the log's successor before that.
   */
  drainIfNamesChanged(nameChangeCount: number): Promise<unknown> | undefined {
    if (nameChangeCount === this.#nameChangeCount) return undefined;
    this.#nameChangeCount = nameChangeCount;
    return this.#drain(Infinity);
  }

  /**
   * Records that a batch of an idempotent producer was not appended, and the failure if
   * the producer will retry the batch.
   */
  markRejected(batch: AddressedBatch, failure?: Failure): void {
    if (batch.producer === undefined || !isLogName(batch.topic)) return;
    const rejections = this.#rejections;
    const [key, sequence] = [toKey(batch), batch.producer.baseSequence];
    const rejection = rejections.get(key);
    if (rejection === undefined) {
      if (rejections.size >= REJECTIONS_MAX) {
        rejections.delete(rejections.keys().next().value!);
      }
      rejections.set(key, { sequence, lastSequence: sequence, failure });
    } else if (
      failure && failure.arrival >= (rejection.failure?.arrival ?? 0)
    ) {
      rejection.failure = failure;
      rejection.lastSequence = sequence;
    }
  }

  /**
   * Records a batch that is about to be proposed. Returns true if its producer has
   * started again with it after a rejection.
   */
  markProposed(batch: AddressedBatch): boolean {
    if (this.#rejections.size === 0) return false;
    const rejection = this.#rejections.get(toKey(batch));
    if (rejection === undefined) return false;
    const sequence = batch.producer!.baseSequence;
    const stepBack = (rejection.lastSequence - sequence + SEQUENCE_COUNT) %
      SEQUENCE_COUNT;
    rejection.lastSequence = sequence;
    return stepBack < SEQUENCE_COUNT / 2;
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

  /**
   * Resolves to the retriable error of a batch that has arrived after a gap in its
   * sequence, or to undefined if no failure explains the gap.
   */
  async explainGap(
    batch: AddressedBatch,
    { arrival, mayFollowOtherNode }: {
      readonly arrival: number;
      /** Whether the missing batch may have failed on another node. */
      readonly mayFollowOtherNode: boolean;
    },
  ): Promise<ProglogError | undefined> {
    // A batch that a new leader has discarded fails only when its index is committed.
    await this.#drain(arrival);
    const failure = this.#rejections.get(toKey(batch))?.failure;
    if (failure !== undefined) return blockedError(failure, "batch_blocked");
    if (!mayFollowOtherNode) return undefined;
    const cause = new ProglogError(
      "not_leader",
      "It may have been sent to a former leader",
    );
    return blockedError({ cause, scope: "node", arrival }, "batch_blocked");
  }
}

function toKey({ topic, partition, producer }: AddressedBatch): string {
  return `${producer?.id} ${producer?.epoch} ${partition} ${topic}`;
}
