/** Serves Fetch. Every fetch is a full one: fetch sessions are not supported. */
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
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
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { QuotaDelay } from "../../service/limits/subject_limits.ts";
import type {
  Fetched,
  PartitionRead,
} from "../../service/partitions/fetch_partitions.ts";
import type { RecordEncoder } from "../../service/partitions/read_pass.ts";
import type { ErrorTable } from "./errors.ts";
import {
  nestOutcomes,
  type ResponseFormat,
  settle,
} from "./partition_lists.ts";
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
type PartitionResponse = NonNullable<
  NonNullable<FetchResponse["topics"]>[number]["partitions"]
>[number];

/** Returns the format of the partitions. As in Kafka, only read_committed lists aborts. */
function createFormat(
  isolationLevel: number,
  errorCodes: ErrorTable,
): ResponseFormat<
  { readonly partitionIndex: number },
  Fetched,
  PartitionResponse
> {
  const abortedTransactions = isolationLevel === READ_UNCOMMITTED ? null : [];
  return {
    errorCodes,
    succeeded: (
      { parts, epoch, lowestOffset, stableOffset, endOffset, followerId },
      { partitionIndex },
    ) => ({
      partitionIndex,
      highWatermark: endOffset,
      lastStableOffset: stableOffset,
      logStartOffset: lowestOffset,
      abortedTransactions,
      preferredReadReplica: followerId,
      records: parts.map((batches) => setLeaderEpoch(batches, epoch)),
    }),
    failed: ({ errorCode }, { partitionIndex }, { code, details }) => ({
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
  let ids = new TopicIds("");
  return [
    route(FETCH, async (call, request) => {
      const throttleTimeMs = await waitForQuota(context, call, delays);
      if (throttleTimeMs > 0) return { throttleTimeMs };
      if (call.apiVersion < TOPIC_ID_VERSION_MIN) {
        return await fetchRecords(context, call, request);
      }
      const clusterId = context.getClusterId();
      if (clusterId !== ids.clusterId) ids = new TopicIds(clusterId);
      const response = await fetchRecords(context, call, request, ids);
      return call.apiVersion < LEADER_HINT_VERSION_MIN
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
  call: KafkaCall,
  request: RequestOf<typeof FETCH>,
  ids?: TopicIds,
): Promise<FetchResponse> {
  // An incremental fetch omits partitions that only its session would know.
  if (request.sessionEpoch > 0) {
    return { errorCode: KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND };
  }
  const { topics } = request;
  const isUncommitted = request.isolationLevel === READ_UNCOMMITTED;
  const byteRate = context.service.partitions.quota.getByteRate(
    call.peer,
    "consume",
  );
  const quotaBytes = Math.max(byteRate, THROTTLED_BYTES_MIN);
  const outcomes = await settle(context.service.partitions.fetch(call, {
    connection: call.connection,
    reads: toReads(request, ids),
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
  }));
  if (isProglogError(outcomes, "overloaded")) {
    return await throttle(context, call, outcomes);
  }
  const errorCodes = Array.isArray(outcomes)
    ? READ_ERROR_CODES
    : NODE_ERROR_CODES;
  const format = createFormat(request.isolationLevel, errorCodes);
  return {
    topics: nestOutcomes(call, { topics, outcomes }, format).map((
      { name, partitions },
      index,
    ) => ({ name, topicId: topics[index]!.topicId, partitions })),
  };
}

/** Returns the reads of a request. `ids` is set if the request names topics by ID. */
function toReads(
  { topics }: RequestOf<typeof FETCH>,
  ids: TopicIds | undefined,
): PartitionRead[] {
  const reads: PartitionRead[] = [];
  for (const topic of topics) {
    const topicId = ids?.toLogId(topic.topicId);
    for (const entry of topic.partitions) {
      reads.push({
        topic: topic.name,
        topicId,
        partition: entry.partitionIndex,
        epoch: entry.currentLeaderEpoch,
        offset: entry.fetchOffset,
        bytesMax: entry.partitionMaxBytes,
      });
    }
  }
  return reads;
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
