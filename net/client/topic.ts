/**
 * `TopicClient`, which writes and reads all partitions of one topic. This file
 * validates arguments; topic_writer.ts, topic_reader.ts and topic_subscription.ts
 * send the requests.
 */
import {
  type Bytes,
  type Checks,
  limit,
  optional,
  readOptions,
  type WholeNumber,
} from "../../core/text/arguments.ts";
import {
  appendOnce,
  checkIdempotencyTtl,
  IDEMPOTENCY_CHECKS,
  type IdempotencyOptions,
  IN_FLIGHT_BYTES_DEFAULT,
  keyConflictError,
  type TopicProduceResult,
} from "./produce.ts";
import { type FoundRecord, GET_CHECKS, type GetOptions } from "./get.ts";
import type { CallOrder } from "./call_order.ts";
import type { JobBatcher } from "./job_batcher.ts";
import type { Plan } from "./plan.ts";
import {
  createRecordTransform,
  RECORD_OPTION_CHECKS,
  type RecordOptions,
} from "./record_options.ts";
import type { Queues } from "./queues.ts";
import { type BatchInput, encodeBatchToKeep } from "./records.ts";
import type { TopicCombiner } from "./topic_combiner.ts";
import { TopicProducer } from "./topic_producer.ts";
import {
  checkPartition,
  checkTopicRange,
  decodeTopicBatch,
  findStartOffsets,
  readTopic,
  type TopicBatch,
  type TopicRange,
  type TopicRecord,
} from "./topic_reader.ts";
import {
  checkTopicSubscribeOptions,
  type SubscriberDependencies,
  TOPIC_SUBSCRIBE_CHECKS,
  type TopicSubscribeOptions,
  TopicSubscription,
} from "./topic_subscription.ts";
import { TopicWriter, type WriterDependencies } from "./topic_writer.ts";
import {
  type TopicErasureOptions,
  type TopicTrimOptions,
  trimTopic,
} from "./topic_trim.ts";
import type { Transact } from "./transact.ts";
import {
  type TopicTransformOptions,
  transform,
  type TransformHandler,
} from "./transform.ts";
import type { LeaderCall } from "./unary.ts";
import { type TopicWorkOptions, Work } from "./work.ts";
import { checkArgumentCount } from "./arguments.ts";

/** The options of {@link TopicClient.produce}. */
export interface TopicProduceSettings
  extends RecordOptions, IdempotencyOptions {
  /** The partition of all records. By default their keys decide. It excludes `idempotencyKey`. */
  readonly partition?: WholeNumber;
}

/** The options of {@link TopicClient.producer}. */
export interface TopicProducerSettings {
  /** The partition of all records. By default their keys decide. */
  readonly partition?: WholeNumber;
  /**
   * Number of unacknowledged bytes above which
   * {@link TopicProducer.waitForCapacity} waits. Defaults to 8 MiB.
   */
  readonly inFlightBytesMax?: number;
}

const PRODUCE_CHECKS = {
  partition: optional(checkPartition),
  ...RECORD_OPTION_CHECKS,
  ...IDEMPOTENCY_CHECKS,
} satisfies Checks<TopicProduceSettings>;

const PRODUCER_CHECKS = {
  partition: optional(checkPartition),
  inFlightBytesMax: optional(limit),
} satisfies Checks<TopicProducerSettings>;

/**
 * The dependencies of a {@link TopicClient}.
 * @internal
 */
export interface TopicDependencies
  extends SubscriberDependencies, WriterDependencies {
  readonly client: SubscriberDependencies["client"] & {
    get(key: Bytes, options: GetOptions): Promise<FoundRecord>;
    readonly queues: Queues;
  };
  readonly callLeader: LeaderCall;
  readonly transact: Transact;
  readonly topicCombiner: TopicCombiner;
  readonly jobBatcher: JobBatcher;
  readonly callOrder: CallOrder;
}

/**
 * Writes and reads all partitions of a topic. Create it with `ProglogClient.topic`.
 * Its methods fail with `not_found` if the topic does not exist.
 */
export class TopicClient {
  /** The name of the topic. */
  readonly name: string;
  readonly #deps: TopicDependencies;
  readonly #writer: TopicWriter;

  /**
   * Use `ProglogClient.topic` instead.
   * @internal
   */
  constructor(deps: TopicDependencies) {
    this.name = deps.topic;
    this.#deps = deps;
    this.#writer = new TopicWriter(deps, "by_name");
  }

  /**
   * Appends each record to the partition of its key, which is chosen as Kafka's
   * Java client does by default, and resolves once all are committed. A tombstone
   * erases its key in every partition. Retries append nothing twice.
   *
   * Concurrent calls of one client with the same topic and `partition` option share
   * requests, and take effect in the order of the calls.
   *
   * Without `idempotencyKey`, the batch is not atomic. After a failure,
   * `outcomeOf(error)` reports whether any of its records may be in the topic.
   */
  async produce(
    batch: BatchInput,
    settings: TopicProduceSettings = {},
  ): Promise<TopicProduceResult> {
    checkArgumentCount("topic.produce()", arguments, ["batch", "settings"]);
    const { partition, ...options } = readOptions(settings, PRODUCE_CHECKS, {
      call: "topic.produce()",
      name: "settings",
    });
    checkIdempotencyTtl(options);
    const transform = createRecordTransform(options, this.#deps.clock);
    const encoded = encodeBatchToKeep(batch, transform);
    const { topicCombiner, transact } = this.#deps;
    const destination = { topic: this.name, partition };
    const { idempotencyKey } = options;
    if (idempotencyKey === undefined) {
      return await topicCombiner.append(destination, encoded, this.#writer);
    }
    if (partition !== undefined) throw keyConflictError("partition");
    const append = { topic: this.name, records: encoded };
    const { offset, duplicate, ...first } = await topicCombiner.appendAlone(
      destination,
      (startedMs) =>
        appendOnce(transact, append, { ...options, idempotencyKey, startedMs }),
    );
    const offsets = first.partition === undefined
      ? []
      : [{ partition: first.partition, offset }];
    return { offsets, firstOffset: offset, duplicate };
  }

  /**
   * Returns a producer, which keeps the order of its batches and combines them into
   * large requests. Prefer it to {@link produce} for more than a few records.
   *
   * @throws {ProglogError} `invalid_argument` if a setting is invalid.
   */
  producer(settings: TopicProducerSettings = {}): TopicProducer {
    checkArgumentCount("topic.producer()", arguments, ["settings"]);
    const { partition, inFlightBytesMax = IN_FLIGHT_BYTES_DEFAULT } =
      readOptions(settings, PRODUCER_CHECKS, {
        call: "topic.producer()",
        name: "settings",
      });
    const writer = new TopicWriter(this.#deps, "by_id");
    const { clock } = this.#deps;
    return new TopicProducer({ writer, clock, partition, inFlightBytesMax });
  }

  /**
   * Yields the records of all partitions in the order of their append times, by
   * default from the oldest to the current end. It resumes after a lost connection
   * without loss or duplicates. With `follow`, it also reads partitions that are
   * added later.
   *
   * @throws {ProglogError} `not_found` if the topic is deleted, even if it is
   *   created again, or `offset_out_of_range` if unread records are deleted.
   */
  records(
    range: TopicRange = {},
  ): AsyncGenerator<TopicRecord, void, undefined> {
    checkArgumentCount("topic.records()", arguments, ["range"]);
    return flattenPages(this.pages(range), range?.signal);
  }

  /**
   * Like {@link records}, but yields the encoded batches of each response.
   * @internal
   */
  pages(range: TopicRange = {}): AsyncGenerator<TopicBatch[], void, undefined> {
    return readTopic(this.#deps, checkTopicRange(range));
  }

  /**
   * Returns the offset at which {@link pages} would start in each partition.
   * @internal
   */
  findStartOffsets(
    range: TopicRange,
  ): Promise<NonNullable<TopicRange["offsets"]>> {
    return findStartOffsets(this.#deps, checkTopicRange(range));
  }

  /**
   * Returns a subscription that reads every partition from a stored cursor. Only one
   * subscriber holds the cursors at a time. No request is sent until iteration starts.
   *
   * @throws {ProglogError} `invalid_argument` if an option is invalid.
   */
  subscribe(options: TopicSubscribeOptions): TopicSubscription {
    checkArgumentCount("topic.subscribe()", arguments, ["options"]);
    return new TopicSubscription(
      this.#deps,
      checkTopicSubscribeOptions(options),
    );
  }

  /** Like `ProglogClient.transform`, for the records of all partitions. */
  async transform(
    options: TopicTransformOptions,
    handler: TransformHandler<TopicRecord>,
  ): Promise<void> {
    checkArgumentCount("topic.transform()", arguments, ["options", "handler"]);
    await transform(this.#deps, {
      options,
      handler,
      subscribeChecks: TOPIC_SUBSCRIBE_CHECKS,
    }, (subscribeOptions) => {
      let subscription = this.subscribe(subscribeOptions);
      return async function* (hooks) {
        subscription = subscription.createSuccessor(hooks);
        for await (const batch of subscription.batches()) {
          yield* decodeTopicBatch(batch);
        }
      };
    });
  }

  /**
   * Returns a worker that takes jobs from all partitions, including those that are
   * added later. Each partition has its own work queue, which the worker creates if
   * it is missing. No request is sent until the worker is run or iterated.
   *
   * @throws {ProglogError} `invalid_argument` if an option is invalid.
   */
  work(options: TopicWorkOptions): Work {
    checkArgumentCount("topic.work()", arguments, ["options"]);
    const { topics, queues } = this.#deps.client;
    return new Work(this.#deps, options, [{ name: this.name, topics, queues }]);
  }

  /**
   * Returns the newest record of a key in a compacted topic, from any partition.
   *
   * @throws {ProglogError} `not_found` with `details.kind` "unknown_key" if the key
   *   has no record or was deleted, or `invalid_argument` if the topic is not
   *   compacted.
   */
  async get(
    key: Bytes,
    options: Omit<GetOptions, "log" | "topic"> = {},
  ): Promise<TopicRecord> {
    checkArgumentCount("topic.get()", arguments, ["key", "options"]);
    const checks = {
      consistency: GET_CHECKS.consistency,
      onWithheld: GET_CHECKS.onWithheld,
    };
    const { consistency = "linearizable", onWithheld } = readOptions(
      options,
      checks,
      { call: "topic.get()" },
    );
    const { client, topic: log } = this.#deps;
    const record = await client.get(key, {
      log,
      consistency,
      ...(onWithheld && { onWithheld }),
    });
    return { partition: 0, ...record };
  }

  /**
   * Deletes the records that were appended before a time, in all partitions. The
   * remaining records keep their offsets. The results and errors of jobs remain until
   * they expire, unless an option erases them.
   *
   * @returns What the trim changed, or would change in a dry run.
   * @throws {ProglogError} `invalid_argument` if the time is in the future. For
   * `eraseResultOf`, `not_found` if the job is unknown, and `conflict` if it is open.
   */
  async trim(options: TopicTrimOptions | TopicErasureOptions): Promise<Plan> {
    checkArgumentCount("topic.trim()", arguments, ["options"]);
    return await trimTopic(this.#deps.callLeader, this.name, options);
  }
}

async function* flattenPages(
  pages: AsyncIterable<TopicBatch[]>,
  signal: AbortSignal | undefined,
): AsyncGenerator<TopicRecord, void, undefined> {
  for await (const page of pages) {
    for (const batch of page) {
      for (const record of decodeTopicBatch(batch)) {
        yield record;
        if (signal?.aborted) return;
      }
    }
  }
}
