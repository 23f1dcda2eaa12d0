/** Serves Fetch. */
import { ProglogError } from "../../../core/errors.ts";
import { CONSUME_BATCH_BYTES_MAX } from "../../../core/limits.ts";
import { sleep } from "../../../core/timing/time.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import { FETCH } from "../../protocol/kafka/messages/records.ts";
import {
  encodeBatch,
  encodeGap,
  setLeaderEpoch,
} from "../../protocol/kafka/records/encode_batch.ts";
import {
  canSendCompressed,
  encodeCompressed,
} from "../../protocol/kafka/records/encode_compressed.ts";
import type { ResponseOf } from "../../protocol/kafka/schema.ts";
import type { QuotaDelay } from "../../service/limits/subject_limits.ts";
import type { FetchPartitionsRequest } from "../../service/kafka/partitions/fetch_partitions.ts";
import type {
  Fetched,
  FetchResult,
  PartitionRead,
  TopicKey,
} from "../../service/kafka/partitions/fetch_types.ts";
import {
  type Outcome,
  toFailure,
} from "../../service/kafka/partition_lookup.ts";
import type { RecordEncoder } from "../../service/kafka/partitions/read_pass.ts";
import type { ErrorTable } from "./errors.ts";
import {
  FetchSessions,
  type IncomingFetch,
  toReads,
  toTopicId,
} from "./fetch_sessions.ts";
import { createConverter, type ResponseFormat } from "./partition_lists.ts";
import {
  type KafkaCall,
  type KafkaConnection,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";
import { recoversFromRedirects } from "./workarounds/redirects.ts";

/** The first version that names topics by ID. */
const TOPIC_ID_VERSION_MIN = 13;
/** The first version whose errors name the leader (KIP-951). */
const LEADER_HINT_VERSION_MIN = 16;
/** Maximum time for which the response to a throttled fetch is delayed. */
const THROTTLE_DELAY_MAX_MS = 1_000;
/**
 * The size below which a quota does not shrink a response. A response is otherwise
 * limited to one second of the quota, because its subject's writes wait for it.
 */
const THROTTLED_BYTES_MIN = 64 * 1024;

/** The isolation level whose reads end at the high watermark. */
export const READ_UNCOMMITTED = 0;

/** The codes for reads. Consumers treat most other codes as fatal. */
export const READ_ERROR_CODES: ErrorTable = {
  cancelled: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  deadline_exceeded: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  fenced: KAFKA_ERROR.FENCED_LEADER_EPOCH,
  not_leader: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  overloaded: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  unavailable: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
};

/** The codes if the node cannot serve the request at all. */
export const NODE_ERROR_CODES: ErrorTable = {
  ...READ_ERROR_CODES,
  unavailable: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
};

/** The state that the fetches of all connections share. */
interface FetchServer {
  readonly context: KafkaContext;
  readonly sessions: FetchSessions;
  /** The delays of the connections whose last fetch was throttled. */
  readonly delays: WeakMap<KafkaConnection, QuotaDelay>;
}

/** The reads of a response, with their outcomes or the error of all of them. */
interface Result {
  readonly reads: FetchResult["reads"];
  readonly outcomes: Outcome<FetchResult["outcomes"]>;
}

type FetchResponse = ResponseOf<typeof FETCH>;
type TopicResponse = NonNullable<FetchResponse["topics"]>[number];
type PartitionResponse = NonNullable<TopicResponse["partitions"]>[number];

/** Returns the format of the partitions. As in Kafka, only read_committed lists aborts. */
function createFormat(
  isolationLevel: number,
  errorCodes: ErrorTable,
): ResponseFormat<PartitionRead, Fetched, PartitionResponse> {
  const abortedTransactions = isolationLevel === READ_UNCOMMITTED ? null : [];
  return {
    errorCodes,
    succeeded: (
      { parts, epoch, lowestOffset, stableOffset, endOffset, followerId },
      { partition: partitionIndex },
    ) => ({
      partitionIndex,
      highWatermark: endOffset,
      lastStableOffset: stableOffset,
      logStartOffset: lowestOffset,
      abortedTransactions,
      preferredReadReplica: followerId,
      records: parts.map((batches) => setLeaderEpoch(batches, epoch)),
    }),
    failed: (
      { errorCode },
      { partition: partitionIndex },
      { code, details },
    ) => ({
      partitionIndex,
      abortedTransactions: code === "not_found" ? [] : null,
      errorCode: details["kind"] === "unknown_topic_id"
        ? KAFKA_ERROR.UNKNOWN_TOPIC_ID
        : errorCode,
    }),
  };
}

/** Returns the route of Fetch. */
export function fetchRoutes(context: KafkaContext): readonly Route[] {
  const server: FetchServer = {
    context,
    sessions: new FetchSessions(context),
    delays: new WeakMap(),
  };
  const getIds = cacheTopicIds(context);
  return [
    route(FETCH, (call, request) => {
      const ids = call.apiVersion < TOPIC_ID_VERSION_MIN ? undefined : getIds();
      return serveFetch(server, { call, request, ids });
    }),
  ];
}

/** Returns a function that returns the topic IDs of the node's current cluster. */
export function cacheTopicIds(context: KafkaContext): () => TopicIds {
  let ids = new TopicIds("");
  return () => {
    const clusterId = context.getClusterId();
    if (clusterId !== ids.clusterId) ids = new TopicIds(clusterId);
    return ids;
  };
}

async function serveFetch(
  { context, sessions, delays }: FetchServer,
  fetch: IncomingFetch,
): Promise<FetchResponse> {
  const { call } = fetch;
  const { partitions } = context.service;
  const admission = sessions.admit(fetch);
  if (!admission.ok) return { errorCode: admission.errorCode };
  const quotaWait = waitForQuota(context, call, delays);
  const delayMs = quotaWait === undefined ? 0 : await quotaWait;
  if (delayMs > 0) {
    return { throttleTimeMs: delayMs, sessionId: sessions.throttle(fetch) };
  }
  const { session } = admission;
  const reads = session?.partitions ?? listReads(fetch);
  let result: Result;
  try {
    result = await partitions.fetch(call, toRequest(context, fetch, reads));
  } catch (cause) {
    const error = toFailure(cause);
    if (error.code === "overloaded") {
      const throttleTimeMs = await throttle(context, call, error);
      return { throttleTimeMs, sessionId: sessions.throttle(fetch) };
    }
    const failed = Array.isArray(reads) ? reads : reads.reset();
    result = { reads: failed, outcomes: error };
  }
  const topics = toTopics(fetch, result);
  return addLeaderHints(context, fetch, {
    sessionId: session?.id ?? 0,
    topics,
  });
}

/**
 * Waits a limited time for the caller's byte quota, and resolves to the remaining delay.
 * Returns undefined if the caller is within its quota.
 */
export function waitForQuota(
  { service, scheduler }: KafkaContext,
  call: KafkaCall,
  delays: FetchServer["delays"],
): Promise<number> | undefined {
  // A throttled connection keeps its place in the queue until its next fetch.
  const delay = delays.get(call.connection) ??
    service.partitions.quota.scheduleRead(call.peer);
  if (delay === undefined) return undefined;
  const waitMs = Math.min(delay.getRemainingMs(), THROTTLE_DELAY_MAX_MS);
  const slept = waitMs > 0 ? sleep(scheduler, waitMs, call.signal) : undefined;
  return Promise.resolve(slept).then(() => {
    const remainingMs = delay.getRemainingMs();
    if (remainingMs > 0) delays.set(call.connection, delay);
    else delays.delete(call.connection);
    return remainingMs;
  });
}

function listReads({ request, ids }: IncomingFetch): PartitionRead[] {
  const reads: PartitionRead[] = [];
  for (const topic of request.topics) {
    for (const read of toReads(topic, ids)) reads.push(read);
  }
  return reads;
}

function toRequest(
  context: KafkaContext,
  { call, request }: IncomingFetch,
  reads: FetchPartitionsRequest["reads"],
): FetchPartitionsRequest {
  const isUncommitted = request.isolationLevel === READ_UNCOMMITTED;
  const limits = limitBytes(context, call, request.maxBytes);
  return {
    connection: call.connection,
    reads,
    bytesMin: request.minBytes,
    bytesMax: limits.bytesMax,
    firstBatchBytesMax: limits.firstBatchBytesMax,
    waitMaxMs: request.maxWaitMs,
    includesOpen: isUncommitted && context.servesUncommitted,
    onWithheld: (logId, inFlightMs) =>
      context.waits?.recordWithheldRead(call, {
        logId,
        inFlightMs,
        needsDefaults: isUncommitted,
      }),
    onLimited: () => context.onConsumerBehind?.(call.connection),
    replicas: context.viewReplicas(call, {
      rack: request.rackId,
      mayOffload: () => mayOffload(context, call),
    }),
    encoder: createEncoder(call, call.apiVersion),
  };
}

/**
 * Reports whether a busy leader may send a consumer to any follower. A subject with a
 * byte quota stays, because each node would grant it the whole quota.
 */
function mayOffload({ service }: KafkaContext, call: KafkaCall): boolean {
  return recoversFromRedirects(call.connection) &&
    service.partitions.quota.getByteRate(call.peer, "consume") === Infinity;
}

/** Returns the size limits of a response, given the caller's request and quota. */
export function limitBytes(
  { service }: KafkaContext,
  { peer }: KafkaCall,
  requestedBytes: number,
): Pick<FetchPartitionsRequest, "bytesMax" | "firstBatchBytesMax"> {
  const byteRate = service.partitions.quota.getByteRate(peer, "consume");
  const quotaBytes = Math.max(byteRate, THROTTLED_BYTES_MIN);
  return {
    bytesMax: Math.min(requestedBytes, quotaBytes),
    firstBatchBytesMax: Math.min(CONSUME_BATCH_BYTES_MAX, quotaBytes),
  };
}

/** Returns the topics of a response. Each appears once, with all its partitions. */
function toTopics(
  { call, request, ids }: IncomingFetch,
  { reads, outcomes }: Result,
): TopicResponse[] {
  const format = createFormat(
    request.isolationLevel,
    outcomes instanceof ProglogError ? NODE_ERROR_CODES : READ_ERROR_CODES,
  );
  const convert = createConverter(call, outcomes, format);
  const topics: TopicResponse[] = [];
  // Most responses to a consumer that keeps up have one partition.
  const byTopic = reads.length > 1
    ? new Map<TopicKey, PartitionResponse[]>()
    : undefined;
  for (const read of reads) {
    const key = read.topicKey;
    const known = byTopic?.get(key);
    if (known !== undefined) {
      known.push(convert(read));
      continue;
    }
    const partitions = [convert(read)];
    byTopic?.set(key, partitions);
    topics.push(
      ids
        ? { topicId: toTopicId(key, ids), partitions }
        : { name: read.topic, partitions },
    );
  }
  return topics;
}

/** Adds the leader and its address to the partitions that this node does not lead. */
function addLeaderHints(
  context: KafkaContext,
  { call, ids }: IncomingFetch,
  response: FetchResponse,
): FetchResponse {
  const { topics = [] } = response;
  if (
    ids === undefined || call.apiVersion < LEADER_HINT_VERSION_MIN ||
    !topics.some(({ partitions }) => partitions?.some(needsHint))
  ) return response;
  const leader = context.findRemoteLeader(call);
  if (leader === undefined) return response;
  return {
    ...response,
    nodeEndpoints: [{ ...leader, nodeId: leader.id }],
    topics: topics.map((topic) => {
      const id = ids.toLogId(topic.topicId!);
      if (id === 0) return topic;
      const leaderEpoch = context.service.topics.getEpoch({ id });
      const currentLeader = { leaderId: leader.id, leaderEpoch };
      const partitions = topic.partitions?.map((partition) =>
        needsHint(partition) ? { ...partition, currentLeader } : partition
      );
      return { ...topic, partitions };
    }),
  };
}

function needsHint({ errorCode }: PartitionResponse): boolean {
  return errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
}

/** Returns the encoder for a consumer that has the codecs of a version of Fetch. */
export function createEncoder(
  { connection }: KafkaCall,
  fetchVersion: number,
): RecordEncoder {
  const consumer = { fetchVersion, softwareName: connection.softwareName };
  return {
    consumer,
    encodeBatch,
    encodeGap,
    encodeCompressed,
    canSendCompressed: (batch, settings) =>
      canSendCompressed(batch, settings, consumer),
  };
}

/**
 * Returns the throttle time for a connection beyond its subject's limit. The response
 * is also delayed, because not every client observes the throttle time.
 */
export async function throttle(
  { scheduler }: KafkaContext,
  call: KafkaCall,
  error: ProglogError,
): Promise<number> {
  call.reject(error);
  const retryAfterMs = Number(error.details["retry_after_ms"] ?? 0);
  const delayMs = Math.min(retryAfterMs, THROTTLE_DELAY_MAX_MS);
  await sleep(scheduler, delayMs, call.signal);
  return Math.max(1, retryAfterMs - delayMs);
}
