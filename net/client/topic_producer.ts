/**
 * An ordered, idempotent producer for a topic. It has one request in flight, and
 * combines the batches that are sent meanwhile into the next one.
 */
import type { Clock } from "../../core/env.ts";
import {
  isProglogError,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import { isInvalidRequest } from "../../core/outcomes.ts";
import { joinRecords } from "../rpc/log_messages.ts";
import { producerEndedError } from "./producer.ts";
import { readSendOptions, type RecordOptions } from "./record_options.ts";
import {
  type BatchInput,
  encodeBatchToKeep,
  type KeptRecords,
} from "./records.ts";
import {
  type ClassifiedBatch,
  fitsCompactedTopic,
  KeySeparation,
  toSharedError,
} from "./shared_rejections.ts";
import type { TopicAccepted, TopicWriter } from "./topic_writer.ts";
import { checkArgumentCount } from "./arguments.ts";

/** The limits up to which batches are combined into one request. */
const REQUEST_BYTES_MAX = 256 * 1024;
const REQUEST_RECORDS_MAX = 20_000;
/** Maximum number of unacknowledged batches. */
const PENDING_BATCHES_MAX = 65_536;

/**
 * The dependencies and settings of a {@link TopicProducer}.
 * @internal
 */
export interface TopicProducerOptions {
  readonly writer: TopicWriter;
  readonly clock: Clock;
  readonly partition: number | undefined;
  readonly inFlightBytesMax: number;
}

/** A batch that has not been acknowledged. */
interface PendingBatch extends KeptRecords, ClassifiedBatch {
  readonly result: PromiseWithResolvers<TopicAccepted>;
}

/**
 * Appends batches to a topic exactly once, and to each partition in the order of
 * the `send` calls. Create it with `TopicClient.producer`.
 *
 * The producer reconnects automatically, and uses partitions that are added to the
 * topic. If a request is rejected or times out, or the topic is deleted, the
 * producer fails permanently: all pending and later calls reject.
 */
export class TopicProducer {
  readonly #options: TopicProducerOptions;
  /** The unacknowledged batches in order. The first ones may be in flight. */
  #pending: PendingBatch[] = [];
  #pendingBytes = 0;
  readonly #separation = new KeySeparation();
  /**
   * The size up to which batches are combined. It shrinks if an agent has a lower limit,
   * and to isolate an invalid batch, so that the batches before it are appended.
   */
  #requestBytesMax = REQUEST_BYTES_MAX;
  /** Resolves when the request in flight has completed. Undefined while idle. */
  #inFlight: Promise<void> | undefined;
  #failure: { readonly error: unknown } | undefined;

  /**
   * Use `TopicClient.producer` instead.
   * @internal
   */
  constructor(options: TopicProducerOptions) {
    this.#options = options;
  }

  /**
   * Sends one or several records, and resolves to their partitions and offsets once
   * they are committed. Await {@link waitForCapacity} before each call.
   *
   * @throws {ProglogError} `overloaded` if 65,536 batches are unacknowledged, or
   *   `invalid_argument` if a record is malformed; neither affects other batches.
   *   For any other error, `outcomeOf(error)` reports whether any of the records
   *   may be in the topic.
   */
  send(batch: BatchInput, options?: RecordOptions): Promise<TopicAccepted>;
  /** Sends a batch without options. It can be passed to `Array.prototype.map`. */
  send(batch: BatchInput): Promise<TopicAccepted>;
  async send(
    batch: BatchInput,
    _options?: RecordOptions,
  ): Promise<TopicAccepted> {
    const transform = readSendOptions(arguments, this.#options.clock);
    const encoded = encodeBatchToKeep(batch, transform);
    this.#throwIfEnded();
    if (this.#pending.length >= PENDING_BATCHES_MAX) {
      throw new ProglogError(
        "overloaded",
        `Cannot send: ${PENDING_BATCHES_MAX} batches are already unacknowledged`,
        { details: { kind: "producer_full" } },
      );
    }
    const result = Promise.withResolvers<TopicAccepted>();
    this.#pending.push({
      ...encoded,
      fitsCompactedTopic: fitsCompactedTopic(encoded),
      result,
    });
    this.#pendingBytes += encoded.records.length;
    this.#inFlight ??= this.#sendRequest();
    return await result.promise;
  }

  /**
   * Applies back-pressure: resolves when at most `inFlightBytesMax` bytes are
   * unacknowledged, and the producer can accept another `send`.
   *
   * @throws {ProglogError} The producer's error, if it has failed.
   */
  async waitForCapacity(): Promise<void> {
    checkArgumentCount("producer.waitForCapacity()", arguments, []);
    this.#throwIfEnded();
    while (
      this.#pendingBytes > this.#options.inFlightBytesMax ||
      this.#pending.length >= PENDING_BATCHES_MAX
    ) await this.#inFlight;
    // A caller that was waiting learns the outcome of the failed request.
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  #throwIfEnded(): void {
    if (this.#failure === undefined) return;
    const { error } = this.#failure;
    throw isProglogError(error) ? producerEndedError(error) : error;
  }

  /**
   * Waits until all batches are acknowledged.
   *
   * @throws {ProglogError} The producer's error, if it has failed.
   */
  async close(): Promise<void> {
    checkArgumentCount("producer.close()", arguments, []);
    while (this.#inFlight !== undefined) await this.#inFlight;
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Closes the producer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Sends the first pending batches, and then starts the next request. */
  async #sendRequest(): Promise<void> {
    const { writer, partition } = this.#options;
    const batches = this.#selectBatches();
    const records = joinRecords(batches.map(({ records }) => records));
    try {
      const { offsets } = await writer.write(records, partition);
      this.#separation.recordAccepted(batches);
      this.#pending.splice(0, batches.length);
      this.#pendingBytes -= records.length;
      let start = 0;
      for (const { count, result } of batches) {
        const end = batches.length === 1 ? offsets.length : start + count;
        result.resolve({ offsets: offsets.slice(start, end) });
        start = end;
      }
    } catch (error) {
      const canSplit = batches.length > 1 && isInvalidRequest(error);
      if (canSplit) this.#requestBytesMax = records.length / 2;
      else this.#fail(toSharedError(error, batches.length), batches.length);
    }
    this.#inFlight = this.#pending.length > 0 ? this.#sendRequest() : undefined;
  }

  /** Returns the first pending batches that can share a request, and at least one. */
  #selectBatches(): PendingBatch[] {
    const first = this.#pending[0]!;
    if (!first.isCombinable) return [first];
    let sizeBytes = 0;
    let recordCount = 0;
    const end = this.#pending.findIndex(
      (batch, index) => {
        const { records, count, isCombinable } = batch;
        sizeBytes += records.length;
        recordCount += count;
        const isFull = sizeBytes > this.#requestBytesMax ||
          recordCount > REQUEST_RECORDS_MAX;
        return index > 0 &&
          (isFull || !isCombinable ||
            !this.#separation.canCombine(first, batch));
      },
    );
    return this.#pending.slice(0, end === -1 ? undefined : end);
  }

  /** Rejects all pending batches, of which the first `sentCount` were sent. */
  #fail(error: unknown, sentCount: number): void {
    this.#failure = { error };
    const unsentError = asNotDone(error);
    for (const [index, { result }] of this.#pending.entries()) {
      result.reject(index < sentCount ? error : unsentError);
    }
    this.#pending = [];
    this.#pendingBytes = 0;
  }
}

function asNotDone(error: unknown): unknown {
  return isProglogError(error) ? withOutcome(error, "not_done") : error;
}
