/**
 * Orders the requests of a transactional producer on the leader.
 *
 * A request does not name its transaction, so a delayed copy could end or join the
 * next one (KAFKA-17754). Clients retry on a new connection, so a session accepts
 * requests only on the newest connection that the producer has used.
 */
import type { ProducerEpoch } from "../../../../core/cluster/transactions/types.ts";

/** A class of requests. A client may use a separate connection for each. */
export type Channel = "control" | "records" | "offsets";

/** The leader's in-memory state of one epoch of a producer, during one term. */
export class ProducerSession implements ProducerEpoch {
  readonly producerId: bigint;
  readonly epoch: number;
  readonly batches: BatchTracker = new BatchTracker();
  /** The arrival number of the newest connection of each channel. */
  readonly #connections: Record<Channel, number>;
  #endCount = 0;
  /** The arrival number of the latest request to end a transaction. */
  #lastEndArrival = 0;

  /** Creates a session that rejects the connections that arrived before `arrivalMin`. */
  constructor({ producerId, epoch }: ProducerEpoch, arrivalMin: number) {
    this.producerId = producerId;
    this.epoch = epoch;
    this.#connections = {
      control: arrivalMin,
      records: arrivalMin,
      offsets: arrivalMin,
    };
  }

  /** Whether a request to end the transaction is in flight. */
  get isEnding(): boolean {
    return this.#endCount > 0;
  }

  /** Records the connection of a request. Returns false if it has been superseded. */
  tryUseConnection(channel: Channel, arrival: number): boolean {
    if (arrival < this.#connections[channel]) return false;
    this.#connections[channel] = arrival;
    return true;
  }

  /** Reports whether the transaction during which a batch arrived still accepts it. */
  acceptsBatch(arrival: number): boolean {
    return !this.isEnding && arrival > this.#lastEndArrival;
  }

  /**
   * Calls `propose` when no batch is in flight, and accepts no batch until it completes.
   * Commands and batches wait in separate queues, so a command could overtake a batch.
   */
  async end(arrival: number, propose: () => Promise<void>): Promise<void> {
    this.#lastEndArrival = arrival;
    this.#endCount += 1;
    try {
      const { drained } = this.batches;
      if (drained !== undefined) await drained;
      await propose();
    } finally {
      this.#endCount -= 1;
    }
  }
}

/** A counter of the batches in flight. */
export class BatchTracker {
  #count = 0;
  #drained: PromiseWithResolvers<void> | undefined;

  /** A promise that resolves when no batch is in flight, or undefined if none is. */
  get drained(): Promise<void> | undefined {
    if (this.#count === 0) return undefined;
    return (this.#drained ??= Promise.withResolvers()).promise;
  }

  /** Tracks a proposed batch until it completes, and returns it. */
  track<T>(batch: Promise<T>): Promise<T> {
    const complete = (): void => {
      if (--this.#count > 0) return;
      this.#drained?.resolve();
      this.#drained = undefined;
    };
    this.#count += 1;
    batch.then(complete, complete);
    return batch;
  }
}
