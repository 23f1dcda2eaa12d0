/**
 * Reads a topic with repeated Fetch requests. Each response has a position from
 * which any agent can continue, so a retry neither loses nor repeats records.
 */
import { ProglogError } from "../../core/errors.ts";
import { PARTITION_COUNT_MAX } from "../../core/limits.ts";
import { decodeRecords } from "../../core/log/record/record_walk.ts";
import {
  callback,
  type Checks,
  invalidArgumentError,
  listOf,
  optional,
  readOptions,
  type ResultShape,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { TopicRecords } from "../rpc/gen/proglog/v1/topic_records_pb.ts";
import { methodPath } from "../rpc/protobuf.ts";
import { explainReadTimeout } from "../local_read.ts";
import {
  decodeTopicFetchResponse,
  encodeTopicFetchRequest,
  type TopicBatch,
  type TopicPage,
} from "../rpc/topic_messages.ts";
import type { PartitionOffset, TopicFetchRequest } from "../rpc/types.ts";
import { type ConsumeRange, RANGE_CHECKS } from "./consumer.ts";
import type { CallKind } from "./endpoints.ts";
import { OutagePolicy } from "./outages.ts";
import type { LogRecord } from "./records.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";

export type { TopicBatch };

const FETCH_PATH = methodPath(TopicRecords.method.fetch);
const FETCH_RECORDS_MAX = 10_000;
/** How long a request waits for new records at the end of the topic. */
const WAIT_MS = 10_000;

/** A record that was read from a topic. Its append time is exact. */
export interface TopicRecord extends LogRecord {
  /** The partition that holds the record. `offset` refers to this partition. */
  readonly partition: number;
}

/** The options of `TopicClient.records`. */
export interface TopicRange extends
  Pick<
    ConsumeRange,
    | "start"
    | "allowMissedDeletions"
    | "follow"
    | "reconnectTimeoutMs"
    | "consistency"
    | "onWithheld"
    | "onWarning"
    | "signal"
  > {
  /**
   * The argument of `start`: an offset in every partition for "offset", a number of
   * records of all partitions together for "tail", or milliseconds since the Unix
   * epoch for "time". Defaults to 0. A single partition must have the offset; each of
   * several starts at its nearest end otherwise.
   */
  readonly offset?: WholeNumber;
  /** The exact offsets at which some partitions start. `start` applies to the others. */
  readonly offsets?: readonly PartitionOffset[];
  /** The partitions to read. Defaults to all, including those that are added later. */
  readonly partitions?: readonly WholeNumber[];
  /**
   * Called once before any record is yielded. Records appended after this call are
   * not missed.
   */
  readonly onStart?: () => void;
}

/** The results that have a partition and an offset: those of a write and of a read. */
const RECORD_RESULTS: readonly ResultShape[] = [
  { marker: "count", fields: [] },
  {
    marker: "appendTimeMs",
    fields: [
      "value",
      "key",
      "headers",
      "timestampMs",
      "type",
      "flags",
      "tombstone",
      "ack",
    ],
  },
];

const TOPIC_RANGE_CHECKS = {
  start: RANGE_CHECKS.start,
  offset: RANGE_CHECKS.offset,
  allowMissedDeletions: RANGE_CHECKS.allowMissedDeletions,
  follow: RANGE_CHECKS.follow,
  reconnectTimeoutMs: RANGE_CHECKS.reconnectTimeoutMs,
  consistency: RANGE_CHECKS.consistency,
  onWithheld: RANGE_CHECKS.onWithheld,
  onWarning: RANGE_CHECKS.onWarning,
  signal: RANGE_CHECKS.signal,
  offsets: optional(listOf(checkPartitionOffset)),
  partitions: optional(checkPartitions),
  onStart: optional(callback<() => void>()),
} satisfies Checks<TopicRange>;

/** Validates the options of `records`. Throws `invalid_argument`. */
export function checkTopicRange(range: TopicRange): ReadRange {
  return readOptions(range, TOPIC_RANGE_CHECKS, {
    call: "topic.records()",
    name: "range",
  });
}

/** Validates the number of a partition. Throws `invalid_argument`. */
export function checkPartition(value: unknown, name: string): number {
  const partition = wholeNumber(value, name);
  if (partition < PARTITION_COUNT_MAX) return partition;
  throw invalidArgumentError(name, {
    actual: `${partition}`,
    expected: `a partition from 0 to ${PARTITION_COUNT_MAX - 1}`,
  });
}

function checkPartitions(value: unknown, name: string): readonly number[] {
  const partitions = listOf(checkPartition)(value, name);
  if (partitions.length > 0) return partitions;
  throw invalidArgumentError(name, {
    actual: "an empty list",
    expected: "at least one partition",
  });
}

function checkPartitionOffset(value: unknown, name: string): PartitionOffset {
  const checks = { partition: checkPartition, offset: wholeNumber };
  const context = { call: "topic.records()", name, results: RECORD_RESULTS };
  return readOptions(value, checks, context);
}

/**
 * The dependencies of `readTopic`.
 * @internal
 */
export interface ReaderDependencies extends RetryEnvironment {
  readonly topic: string;
  readonly pool: ConnectionPool;
  readonly timeoutMs: number;
  /** The default time limit for each outage of a reader that follows the topic. */
  readonly reconnectTimeoutMs: number;
}

/**
 * A {@link TopicRange} after validation.
 * @internal
 */
export type ReadRange =
  & {
    readonly [Name in keyof typeof TOPIC_RANGE_CHECKS]?: ReturnType<
      typeof TOPIC_RANGE_CHECKS[Name]
    >;
  }
  & {
    /** The ID of a topic that the reader has already reached. */
    readonly topicId?: number;
  };

/** Yields the batches of each response that has any. Throws `ProglogError`. */
export async function* readTopic(
  deps: ReaderDependencies,
  range: ReadRange,
): AsyncGenerator<TopicBatch[], void, undefined> {
  // The agents would move the offset to the nearest end.
  if (isAtOffset(range)) await findStartOffsets(deps, range);
  const fetcher = new Fetcher(deps, range);
  let page = await fetcher.fetch({});
  if (page !== undefined) range.onStart?.();
  const withheldCount = page?.withheldCount ?? 0;
  while (page !== undefined) {
    if (page.batches.length > 0) yield page.batches;
    if (page.isAtEnd && !range.follow) {
      if (withheldCount > 0) range.onWithheld?.(withheldCount);
      return;
    }
    // The first request has already waited for the consistency level.
    page = await fetcher.fetch({
      position: page.position,
      offsets: [],
      partitions: [],
      consistency: "local",
      waitMs: range.follow ? WAIT_MS : 0,
    });
  }
}

/**
 * Returns the offset at which a reader would start in each partition. Throws
 * `offset_out_of_range` if it reads one partition, which lacks the requested offset.
 */
export async function findStartOffsets(
  deps: ReaderDependencies,
  range: ReadRange,
): Promise<readonly PartitionOffset[]> {
  const page = await new Fetcher(deps, range).fetch({ isOffsetsOnly: true });
  const offsets = page?.offsets ?? [];
  const nearest = offsets[0]?.offset;
  if (offsets.length !== 1 || !isAtOffset(range) || nearest === range.offset) {
    return offsets;
  }
  const bound = nearest! > range.offset! ? "starts" : "ends";
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot read topic "${deps.topic}" from offset ${range.offset}: it ${bound} at ${nearest}; use start: "earliest" or "latest" for one of its ends`,
    { details: { topic: deps.topic, offset: range.offset! } },
  );
}

/** Reports whether `offset` names the first record to read. 0 stands for the oldest one. */
function isAtOffset(
  { start = "offset", offset = 0, offsets = [] }: ReadRange,
): boolean {
  return start === "offset" && offset > 0 && offsets.length === 0;
}

/** Decodes the records of a batch. */
export function decodeTopicBatch(batch: TopicBatch): TopicRecord[] {
  const { partition, baseOffset, appendTimeMs } = batch;
  return decodeRecords(batch.records).map((record, index) => (
    { ...record, partition, offset: baseOffset + index, appendTimeMs }
  ));
}

/** Sends the requests of one reader, and retries them. */
class Fetcher {
  readonly #deps: ReaderDependencies;
  readonly #signal: AbortSignal | undefined;
  readonly #firstRequest: TopicFetchRequest;
  readonly #reconnect: OutagePolicy;
  /**
   * The servers to use. After a failure it is the leader, because a follower may be
   * cut off.
   */
  #kind: CallKind;
  #hasResponse: boolean;

  constructor(deps: ReaderDependencies, range: ReadRange) {
    const { follow = false, consistency = "linearizable", offset, signal } =
      range;
    this.#deps = deps;
    this.#signal = signal;
    this.#kind = consistency === "leader" ? "write" : "read";
    const reconnectTimeoutMs = follow
      ? range.reconnectTimeoutMs ?? deps.reconnectTimeoutMs
      : deps.timeoutMs;
    this.#reconnect = new OutagePolicy({
      ...deps,
      reconnectTimeoutMs,
      onWarning: range.onWarning,
      signal,
    });
    this.#hasResponse = range.topicId !== undefined;
    if (this.#hasResponse) this.#reconnect.recordSuccess();
    this.#firstRequest = {
      topic: deps.topic,
      start: range.start ?? (offset === undefined ? "earliest" : "offset"),
      offset: offset ?? 0,
      offsets: range.offsets ?? [],
      partitions: range.partitions ?? [],
      position: "",
      limit: FETCH_RECORDS_MAX,
      waitMs: 0,
      consistency,
      stopsAtEnd: !follow,
      skipsDeleted: false,
      needsDeletions: !range.allowMissedDeletions,
      isOffsetsOnly: false,
      expectId: range.topicId,
    };
  }

  /** Returns the response to a request, or undefined if the reader was stopped. */
  async fetch(
    fields: Partial<TopicFetchRequest>,
  ): Promise<TopicPage | undefined> {
    const reconnect = this.#reconnect;
    let request = { ...this.#firstRequest, ...fields };
    for (let isRetry = false; !reconnect.isCancelled; isRetry = true) {
      // The time limit of an outage starts with its first failure.
      const retry = isRetry || !this.#hasResponse
        ? reconnect
        : new RetryState(this.#deps, this.#deps.timeoutMs + request.waitMs);
      try {
        const page = await this.#attempt(request, retry);
        if (fields.waitMs && page.batches.length === 0) {
          reconnect.recordEmptyResponse();
        } else reconnect.recordSuccess();
        this.#hasResponse = true;
        return page;
      } catch (error) {
        if (reconnect.isCancelled) break;
        const failure = explainReadTimeout(
          asProglogError(error),
          request.consistency,
          this.#deps.pool,
        );
        this.#kind = "write";
        request = { ...request, waitMs: 0 };
        await reconnect.backOff(failure);
      }
    }
    return undefined;
  }

  async #attempt(
    request: TopicFetchRequest,
    retry: Pick<RetryState, "withDeadline">,
  ): Promise<TopicPage> {
    const message = encodeTopicFetchRequest(request);
    const options = this.#signal === undefined ? {} : { signal: this.#signal };
    // As a stream, the call can be abandoned if its server is partitioned.
    const responses = streamResponses(
      { ...this.#deps, retry },
      {
        kind: this.#kind,
        mayBeIdle: false,
        open: (client) => client.serverStream(FETCH_PATH, message, options),
      },
    );
    let response: Uint8Array | undefined;
    for await (const message of responses) response = message;
    if (response !== undefined) return decodeTopicFetchResponse(response);
    throw new ProglogError("unavailable", "The node sent no response");
  }
}
