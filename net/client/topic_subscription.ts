/**
 * Reads a topic from a cursor in each partition. One `Subscription` per partition
 * holds the lease and commits the progress, but receives no records: one reader
 * fetches those of all partitions, which orders them by time and bounds the memory.
 * The lease of partition 0 is acquired first and released last, and a subscriber that
 * loses it releases the others, so that competing subscribers do not split the topic.
 */
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { STREAMS_PER_SUBJECT_MAX } from "../../core/limits.ts";
import {
  callback,
  type Checks,
  optional,
  readOptions,
} from "../../core/text/arguments.ts";
import { forEachConcurrently } from "../../core/timing/concurrency.ts";
import { sleep } from "../../core/timing/time.ts";
import { isOutage } from "../../core/outcomes.ts";
import { asProglogError } from "../rpc/error_status.ts";
import type { PartitionOffset } from "../rpc/types.ts";
import {
  type CheckedSubscribeOptions,
  lostCommitWarning,
  SUBSCRIBE_CHECKS,
  type SubscribeOptions,
  Subscription,
  type TransformHooks,
} from "./subscription.ts";
import {
  abandonOnAbort,
  createStartupFilter,
  isHandledByStreams,
  outageWarning,
  retryDuringOutage,
  throttleWarnings,
} from "./outages.ts";
import type { Cursors } from "./cursors.ts";
import type { RunningReaders } from "./running_readers.ts";
import type { Groups } from "./groups.ts";
import {
  decodeTopicBatch,
  findStartOffsets,
  type ReaderDependencies,
  readTopic,
  type TopicBatch,
  type TopicRecord,
} from "./topic_reader.ts";
import { type PartitionInfo, type TopicInfo, type Topics } from "./topics.ts";
import { checkArgumentCount } from "./arguments.ts";

/** Maximum number of partitions. Each needs a stream, and other calls need some too. */
const PARTITIONS_MAX = STREAMS_PER_SUBJECT_MAX - 96;
/** How often a subscription looks for new partitions. */
const GROWTH_CHECK_INTERVAL_MS = 2_000;
/** How long the reader waits for further leases after one has changed. */
const RESTART_DELAY_MS = 20;
/** Maximum number of unary calls in flight. */
const CONCURRENT_CALLS = 64;

/** The options of `TopicClient.subscribe`. */
export interface TopicSubscribeOptions extends
  Omit<
    SubscribeOptions,
    "log" | "topic" | "appendTimes" | "offset" | "onLease"
  > {
  /**
   * The argument of `start`, as in `TopicClient.records`. Both apply only if
   * partition 0 does not have the cursor yet. Otherwise a partition without the
   * cursor, such as a new one, is read from its oldest record.
   */
  readonly offset?: NonNullable<SubscribeOptions["offset"]>;
  /**
   * Called each time the lease of a partition is acquired. `nextOffset` is the
   * committed offset, and `lostRecords` is the number of records that were deleted
   * before they were processed.
   */
  readonly onLease?: (lease: {
    readonly partition: number;
    readonly nextOffset: number;
    readonly lostRecords: number;
  }) => void;
}

/** A record that a subscription to a topic delivers. */
export interface SubscribedTopicRecord extends TopicRecord {
  /**
   * Acknowledges this record and all earlier ones of its partition. Use
   * `TopicSubscription.flush` to wait until that is committed.
   */
  ack(): void;
}

const {
  log: _log,
  topic: _topic,
  appendTimes: _appendTimes,
  ...SHARED_CHECKS
} = SUBSCRIBE_CHECKS;
/**
 * Validators for the fields of {@link TopicSubscribeOptions}.
 * @internal
 */
export const TOPIC_SUBSCRIBE_CHECKS = {
  ...SHARED_CHECKS,
  onLease: optional(callback<NonNullable<TopicSubscribeOptions["onLease"]>>()),
} satisfies Checks<TopicSubscribeOptions>;

/**
 * The dependencies of a {@link TopicSubscription}.
 * @internal
 */
export interface SubscriberDependencies extends ReaderDependencies {
  readonly readers: RunningReaders;
  readonly client: {
    readonly cursors: Cursors;
    readonly topics: Topics;
    readonly groups: Groups;
  };
}

/**
 * {@link TopicSubscribeOptions} after validation.
 * @internal
 */
type CheckedOptions =
  & Omit<CheckedSubscribeOptions, "log" | "topic" | "appendTimes" | "onLease">
  & { readonly onLease: TopicSubscribeOptions["onLease"] };

/**
 * Validates the options of `subscribe`. Throws `invalid_argument`.
 * @internal
 */
export function checkTopicSubscribeOptions(
  options: TopicSubscribeOptions,
): CheckedOptions {
  return readOptions(options, TOPIC_SUBSCRIBE_CHECKS, {
    call: "topic.subscribe()",
  });
}

/**
 * An exclusive reader of a topic, with at-least-once delivery. Create it with
 * `TopicClient.subscribe`, and iterate over it once. Leaving the loop or an
 * `await using` block, an abort, and closing the client all commit the acknowledged
 * offsets and release the leases.
 */
export class TopicSubscription
  implements AsyncIterable<SubscribedTopicRecord>, AsyncDisposable {
  readonly #deps: SubscriberDependencies;
  readonly #options: CheckedOptions;
  readonly #warn: (warning: ProglogError) => void;
  /** The holder of each partition's lease. */
  readonly #leases: Subscription[] = [];
  /** The partitions that have had no response to their request for the lease. */
  readonly #unanswered = new Set<number>();
  /** The topic as it was last described. */
  #topic: TopicInfo | undefined;
  /** The partitions whose cursor has existed, and so must not be created again. */
  #opened = new Set<number>();
  /** Aborted when the reader must restart or end. */
  #change = new AbortController();
  #failure: { readonly error: unknown } | undefined;
  #hooks: TransformHooks | undefined;
  /** The stop, once it has begun. It resolves to the first error of its commits. */
  #closing: Promise<unknown> | undefined;
  #isErrorReported = false;
  #isClientClosing = false;
  #unregister: (() => void) | undefined;
  #cancelGrowthCheck: (() => void) | undefined;
  /** The name in all partitions, unless the options have one. */
  #defaultClientId: string;

  /**
   * Use `TopicClient.subscribe` instead.
   * @internal
   */
  constructor(deps: SubscriberDependencies, options: CheckedOptions) {
    this.#deps = deps;
    this.#defaultClientId = `client-${deps.random.nextU32()}`;
    // An outage affects the reader and all leases.
    this.#warn = throttleWarnings(deps.clock, options.onWarning);
    this.#options = options;
  }

  /**
   * Returns a subscription that continues this one after a `fenced` error, or for a
   * transform.
   * @internal
   */
  createSuccessor(hooks?: TransformHooks): TopicSubscription {
    const { signal } = hooks ?? this.#options;
    const successor = new TopicSubscription(this.#deps, {
      ...this.#options,
      signal,
    });
    successor.#hooks = hooks;
    successor.#defaultClientId = this.#defaultClientId;
    successor.#topic = this.#topic;
    successor.#opened = this.#opened;
    return successor;
  }

  /** The epoch of the lease of partition 0, or 0 before the first lease. */
  get epoch(): number {
    return this.#leases[0]?.epoch ?? 0;
  }

  /**
   * Acknowledges the delivered records of a partition before `nextOffset`.
   * @internal
   */
  ack(nextOffset: number, partition: number): void {
    const lease = this.#leases[partition];
    // A record does not count if its lease was released, or its cursor moved back.
    if (lease && nextOffset <= lease.nextDeliveryOffset) lease.ack(nextOffset);
  }

  /**
   * Commits all acknowledgements, and resolves once a majority of the nodes has
   * stored them.
   *
   * @throws {ProglogError} `fenced` if a lease was lost.
   */
  flush(): Promise<void> {
    checkArgumentCount("subscription.flush()", arguments, []);
    const flush = (lease: Subscription): Promise<void> => lease.flush();
    return forEachConcurrently(this.#leases, CONCURRENT_CALLS, flush);
  }

  /**
   * Waits for the leases, then yields records and waits for new ones.
   *
   * @throws {ProglogError} `fenced` if another subscriber took a lease or a cursor
   *   was reset: subscribe again to continue. `not_found` if the topic or a cursor
   *   is deleted. `invalid_argument` if the topic has over 4,000 partitions.
   */
  async *[Symbol.asyncIterator](): AsyncGenerator<SubscribedTopicRecord> {
    for await (const batch of this.batches()) {
      for (const record of decodeTopicBatch(batch)) {
        const ack = (): void => this.ack(record.offset + 1, record.partition);
        yield { ...record, ack };
        if (this.#leases[0]!.isHeartbeatOverdue) {
          await sleep(this.#deps.scheduler, 0);
        }
        if (this.#isInterrupted || this.#closing !== undefined) return;
      }
    }
  }

  /**
   * Yields encoded batches instead of single records.
   * @internal
   */
  async *batches(): AsyncGenerator<TopicBatch> {
    const { signal } = this.#options;
    const interrupt = (): void => this.#change.abort();
    signal?.addEventListener("abort", interrupt);
    // A transform stops its subscription itself, after its last transaction.
    if (this.#hooks === undefined && !this.#isStopped) {
      this.#unregister = this.#deps.readers.add(() => {
        this.#isClientClosing = true;
        return this.#closing ??= this.#close();
      });
    }
    try {
      await this.#open();
      while (!this.#isStopped) yield* this.#readUntilChange();
    } catch (error) {
      this.#fail(error);
    } finally {
      signal?.removeEventListener("abort", interrupt);
      await this[Symbol.asyncDispose]();
    }
    if (this.#failure && !this.#isInterrupted) throw this.#failure.error;
  }

  /**
   * Commits the acknowledged offsets, and releases the leases. It throws if a commit
   * fails, except after a takeover, or in an outage after an abort.
   */
  async [Symbol.asyncDispose](): Promise<void> {
    const error = await (this.#closing ??= this.#close());
    if (error === undefined || this.#isErrorReported) return;
    this.#isErrorReported = true;
    if (this.#isInterrupted && isOutage(error)) {
      return this.#warn(lostCommitWarning(asProglogError(error)));
    }
    // A failure of the subscription is the cause, and is thrown instead.
    if (this.#failure === undefined) throw error;
  }

  async #close(): Promise<unknown> {
    this.#cancelGrowthCheck?.();
    this.#change.abort();
    const errors: unknown[] = [];
    // During an outage, each further commit would wait for its own timeout.
    const release = (lease: Subscription): Promise<void> =>
      (errors.some(isOutage) ? lease.abandon() : lease[Symbol.asyncDispose]())
        .catch((error) => void errors.push(error));
    await forEachConcurrently(this.#leases.slice(1), CONCURRENT_CALLS, release);
    if (this.#leases[0] !== undefined) await release(this.#leases[0]);
    this.#unregister?.();
    return errors[0];
  }

  get #isInterrupted(): boolean {
    return this.#isClientClosing || this.#options.signal?.aborted === true;
  }

  get #isStopped(): boolean {
    return this.#closing !== undefined || this.#failure !== undefined ||
      this.#isInterrupted;
  }

  #fail(error: unknown): void {
    if (this.#closing !== undefined) return;
    this.#failure ??= { error };
    this.#change.abort();
  }

  /** Creates the cursors if they are new, and requests the lease of partition 0. */
  async #open(): Promise<void> {
    if (this.#topic === undefined && !this.#isStopped) {
      await abandonOnAbort(this.#prepareTopic(), this.#change.signal);
    }
    if (this.#isStopped) return;
    this.#requestLease(this.#topic!.partitions[0]!);
    this.#scheduleGrowthCheck();
  }

  #prepareTopic(): Promise<void> {
    const { reconnectTimeoutMs = this.#deps.reconnectTimeoutMs } =
      this.#options;
    const startup = {
      ...this.#deps,
      mayWaitAtStartup: reconnectTimeoutMs === Infinity,
    };
    return retryDuringOutage(async () => {
      const topic = await this.#describe();
      await this.#createCursors(topic);
      this.#topic = topic;
    }, {
      ...this.#deps,
      reconnectTimeoutMs,
      signal: this.#change.signal,
      shouldRetry: createStartupFilter(startup),
      onWait: (error) => this.#warn(outageWarning(error)),
    });
  }

  async #describe(): Promise<TopicInfo> {
    const { client, topic: name } = this.#deps;
    const topic = await client.topics.describe(name, { partitions: true });
    if (topic.partitionCount <= PARTITIONS_MAX) return topic;
    throw new ProglogError(
      "invalid_argument",
      `Cannot subscribe to topic "${name}": it has ${topic.partitionCount} partitions, and the limit of a subscription is ${PARTITIONS_MAX}`,
    );
  }

  /** Places a new cursor at the requested start. Partition 0 marks that as done. */
  async #createCursors({ id, partitions }: TopicInfo): Promise<void> {
    const { cursor, start, offset } = this.#options;
    const { client: { cursors }, topic } = this.#deps;
    if ((start ?? offset) === undefined || start === "earliest") return;
    try {
      return void await cursors.get({ log: topic, cursor });
    } catch (error) {
      if (!isProglogError(error, "not_found")) throw error;
    }
    await this.#checkNoGroupMembers();
    const [first, ...others] = await findStartOffsets(this.#deps, {
      allowMissedDeletions: true,
      start,
      offset,
      consistency: "linearizable",
      partitions: partitions.map(({ partition }) => partition),
      topicId: id,
    });
    const put = async ({ partition, offset }: PartitionOffset): Promise<void> =>
      void await cursors.put({
        log: partitions[partition]!.log,
        cursor,
        offset,
      });
    await forEachConcurrently(others, CONCURRENT_CALLS, put);
    await put(first!);
  }

  /** Throws `conflict` if the consumer group has members, which would resume at new cursors. */
  async #checkNoGroupMembers(): Promise<void> {
    const { consumerGroup } = this.#options;
    if (consumerGroup === undefined) return;
    try {
      const { memberCount } = await this.#deps.client.groups.describe(
        consumerGroup,
      );
      if (memberCount === 0) return;
    } catch (error) {
      if (isProglogError(error, "not_found")) return;
      throw error;
    }
    throw new ProglogError(
      "conflict",
      `Cannot read as consumer group "${consumerGroup}": it has members`,
    );
  }

  #requestLease({ partition, log, logId }: PartitionInfo): void {
    if (this.#isStopped) return;
    const { cursor, reconnectTimeoutMs, onWaiting, onLease } = this.#options;
    const onResponse = (): void => {
      this.#unanswered.delete(partition);
      this.#opened.add(partition);
      this.#change.abort();
    };
    const lease = new Subscription({
      ...this.#deps,
      reconnectTimeoutMs: reconnectTimeoutMs ?? this.#deps.reconnectTimeoutMs,
      readers: undefined,
      defaultClientId: this.#defaultClientId,
      onCursorLease: (lease) => this.#hooks?.onLease({ ...lease, partition }),
      leaseOnly: { logId, mustExist: this.#opened.has(partition) },
      options: {
        ...this.#options,
        log,
        start: "earliest",
        offset: 0,
        topic: undefined,
        appendTimes: undefined,
        signal: undefined,
        onWarning: this.#options.onWarning && this.#warn,
        onWaiting: (holder) => {
          onResponse();
          if (partition === 0) this.#releaseRemainingLeases();
          onWaiting?.(holder);
        },
        onLease: (granted) => {
          onResponse();
          this.#requestRemainingLeases();
          onLease?.({ ...granted, partition });
        },
      },
      commit: ({ epoch, offset: nextOffset }) =>
        this.#deps.client.cursors.commit({ log, cursor, epoch, nextOffset }),
    });
    this.#leases.push(lease);
    this.#unanswered.add(partition);
    // The iteration runs the call, which carries only the lease and no records.
    lease.batches().next().catch((error) => this.#fail(error));
  }

  #requestRemainingLeases(): void {
    if (!this.#leases[0]?.holdsLease) return;
    for (
      const partition of this.#topic!.partitions.slice(this.#leases.length)
    ) {
      this.#requestLease(partition);
    }
  }

  /** Leaves all other partitions to the subscriber that has taken partition 0. */
  #releaseRemainingLeases(): void {
    this.#unanswered.clear();
    for (const lease of this.#leases.splice(1)) {
      lease.abandon().catch((error) => this.#fail(error));
    }
  }

  #scheduleGrowthCheck(): void {
    if (this.#isStopped) return;
    this.#cancelGrowthCheck = this.#deps.scheduler.after(
      GROWTH_CHECK_INTERVAL_MS,
      () =>
        void this.#followGrowth().then(
          () => this.#scheduleGrowthCheck(),
          (error) => this.#fail(error),
        ),
    );
  }

  /** Requests the leases of new partitions. The leases themselves report an outage. */
  async #followGrowth(): Promise<void> {
    const { client, topic: name } = this.#deps;
    try {
      const { partitionCount } = await client.topics.describe(name);
      if (partitionCount === this.#topic!.partitionCount) return;
      const topic = await this.#describe();
      // If the topic was replaced, its leases fail.
      if (topic.id !== this.#topic!.id) return;
      this.#topic = topic;
      this.#requestRemainingLeases();
    } catch (error) {
      if (!isHandledByStreams(error)) throw error;
    }
  }

  /** Reads the partitions whose leases are held, until that set may have changed. */
  async *#readUntilChange(): AsyncGenerator<TopicBatch> {
    await sleep(this.#deps.scheduler, RESTART_DELAY_MS);
    if (this.#isStopped) return;
    const { signal } = this.#change = new AbortController();
    const offsets = this.#leases.flatMap((lease, partition) =>
      lease.holdsLease ? [{ partition, offset: lease.nextDeliveryOffset }] : []
    );
    if (offsets.length === 0 || this.#unanswered.size > 0) {
      const changed = Promise.withResolvers<void>();
      signal.addEventListener("abort", () => changed.resolve());
      return await changed.promise;
    }
    const pages = readTopic(this.#deps, {
      // The cursor keeps the tombstones that it needs.
      allowMissedDeletions: true,
      offsets,
      partitions: offsets.map(({ partition }) => partition),
      follow: true,
      reconnectTimeoutMs: this.#options.reconnectTimeoutMs,
      topicId: this.#topic!.id,
      onWarning: this.#warn,
      signal,
    });
    try {
      for await (const page of pages) {
        for (const batch of page) {
          const lease = this.#leases[batch.partition]!;
          if (signal.aborted || !lease.holdsLease) return;
          lease.markDelivered(batch.baseOffset + batch.count);
          yield batch;
        }
      }
    } catch (error) {
      // The next lease reports the records that were deleted while none was held.
      const isReportedByLease = isProglogError(error, "offset_out_of_range") &&
        this.#leases[Number(error.details["partition"])]?.holdsLease === false;
      if (!isReportedByLease) throw error;
    }
  }
}
