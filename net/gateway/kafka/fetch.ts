/** Serves Fetch. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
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
import type {
  Fetched,
  FetchResult,
  PartitionRead,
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
  type OpenSession,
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

/** The delays of the connections whose last fetch was throttled. */
type ReadDelays = WeakMap<KafkaConnection, QuotaDelay>;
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
  const delays: ReadDelays = new WeakMap();
  const sessions = new FetchSessions(context);
  let clusterIds = new TopicIds("");
  const getIds = (): TopicIds => {
    const clusterId = context.getClusterId();
    if (clusterId !== clusterIds.clusterId) {
      clusterIds = new TopicIds(clusterId);
    }
    return clusterIds;
  };
  return [
    route(FETCH, async (call, request) => {
      const ids = call.apiVersion < TOPIC_ID_VERSION_MIN ? undefined : getIds();
      const fetch = { call, request, ids };
      const admission = sessions.admit(fetch);
      if (!admission.ok) return { errorCode: admission.errorCode };
      const throttleTimeMs = await waitForQuota(context, call, delays);
      const response = throttleTimeMs > 0
        ? { throttleTimeMs }
        : await fetchRecords(context, fetch, admission.session);
      if (response.throttleTimeMs !== undefined) {
        return { ...response, sessionId: sessions.throttle(fetch) };
      }
      return ids === undefined || call.apiVersion < LEADER_HINT_VERSION_MIN
        ? response
        : addLeaderHints(context, response, ids);
    }),
  ];
}

/**
 * Waits a limited time for the caller's byte quota, and returns the remaining
 * delay. The connection keeps its place in the queue until its next fetch.
 */
async function waitForQuota(
  { service, scheduler }: KafkaContext,
  { connection, peer, signal }: KafkaCall,
  delays: ReadDelays,
): Promise<number> {
  const delay = delays.get(connection) ??
    service.partitions.quota.scheduleRead(peer);
  if (delay === undefined) return 0;
  const waitMs = Math.min(delay.getRemainingMs(), THROTTLE_DELAY_MAX_MS);
  if (waitMs > 0) await sleep(scheduler, waitMs, signal);
  const remainingMs = delay.getRemainingMs();
  if (remainingMs > 0) delays.set(connection, delay);
  else delays.delete(connection);
  return remainingMs;
}

async function fetchRecords(
  context: KafkaContext,
  fetch: IncomingFetch,
  session: OpenSession | undefined,
): Promise<FetchResponse> {
  const { call, request, ids } = fetch;
  const reads: PartitionRead[] = [];
  if (session === undefined) {
    for (const topic of request.topics) {
      for (const read of toReads(topic, ids)) reads.push(read);
    }
  }
  const isUncommitted = request.isolationLevel === READ_UNCOMMITTED;
  const byteRate = context.service.partitions.quota.getByteRate(
    call.peer,
    "consume",
  );
  const quotaBytes = Math.max(byteRate, THROTTLED_BYTES_MIN);
  const result = await context.service.partitions.fetch(call, {
    connection: call.connection,
    reads: session?.partitions ?? reads,
    bytesMin: request.minBytes,
    bytesMax: Math.min(request.maxBytes, quotaBytes),
    firstBatchBytesMax: Math.min(CONSUME_BATCH_BYTES_MAX, quotaBytes),
    waitMaxMs: request.maxWaitMs,
    includesOpen: isUncommitted && context.servesUncommitted,
    onWithheld: (logId, inFlightMs) =>
      context.waits?.recordWithheldRead(call, {
        logId,
        inFlightMs,
        needsDefaults: isUncommitted,
      }),
    rack: request.rackId ? context.viewRack(request.rackId) : undefined,
    encoder: createEncoder(call),
  }).catch(toFailure);
  if (isProglogError(result, "overloaded")) {
    return await throttle(context, call, result);
  }
  const sessionId = session?.id ?? 0;
  if (!(result instanceof ProglogError)) {
    return { sessionId, topics: toTopics(fetch, result, READ_ERROR_CODES) };
  }
  const failed = {
    reads: session?.partitions.reset() ?? reads,
    outcomes: result,
  };
  return { sessionId, topics: toTopics(fetch, failed, NODE_ERROR_CODES) };
}

/** Returns the topics of a response. Each appears once, with all its partitions. */
function toTopics(
  { call, request, ids }: IncomingFetch,
  { reads, outcomes }: {
    readonly reads: FetchResult["reads"];
    readonly outcomes: Outcome<FetchResult["outcomes"]>;
  },
  errorCodes: ErrorTable,
): TopicResponse[] {
  const format = createFormat(request.isolationLevel, errorCodes);
  const convert = createConverter(call, outcomes, format);
  const topics: TopicResponse[] = [];
  const byTopic = new Map<string, PartitionResponse[]>();
  for (const read of reads) {
    const key = read.topicKey;
    let partitions = byTopic.get(key);
    if (partitions === undefined) {
      partitions = [];
      byTopic.set(key, partitions);
      topics.push(
        ids
          ? { topicId: toTopicId(key), partitions }
          : { name: key, partitions },
      );
    }
    partitions.push(convert(read));
  }
  return topics;
}

/** Adds the leader and its address to the partitions that this node does not lead. */
function addLeaderHints(
  context: KafkaContext,
  response: FetchResponse,
  ids: TopicIds,
): FetchResponse {
  const { topics = [] } = response;
  const needsHint = ({ errorCode }: PartitionResponse): boolean =>
    errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER;
  if (!topics.some(({ partitions }) => partitions?.some(needsHint))) {
    return response;
  }
  const leader = context.findRemoteLeader();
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

function createEncoder({ apiVersion, connection }: KafkaCall): RecordEncoder {
  const consumer = {
    fetchVersion: apiVersion,
    softwareName: connection.softwareName,
  };
  return {
    name: `${apiVersion} ${connection.softwareName}`,
    encodeBatch,
    encodeGap,
    encodeCompressed,
    canSendCompressed: (batch, settings) =>
      canSendCompressed(batch, settings, consumer),
  };
}

/**
 * Returns the empty response for a connection beyond its subject's limit. It is
 * also delayed, because not every client observes the throttle time.
 */
async function throttle(
  { scheduler }: KafkaContext,
  call: KafkaCall,
  error: ProglogError,
): Promise<FetchResponse> {
  call.reject(error);
  const retryAfterMs = Number(error.details["retry_after_ms"] ?? 0);
  const delayMs = Math.min(retryAfterMs, THROTTLE_DELAY_MAX_MS);
  await sleep(scheduler, delayMs, call.signal);
  return { throttleTimeMs: Math.max(1, retryAfterMs - delayMs) };
}
