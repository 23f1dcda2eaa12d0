/** Serves OffsetCommit, OffsetFetch and OffsetDelete. */
import { Buffer } from "node:buffer";
import { ProglogError } from "../../../core/errors.ts";
import { groupInSteps, type Steps } from "../../../core/timing/steps.ts";
import { mapLazily } from "../../protocol/kafka/elements.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import {
  OFFSET_COMMIT,
  OFFSET_DELETE,
  OFFSET_FETCH,
} from "../../protocol/kafka/messages/offsets.ts";
import type { TXN_OFFSET_COMMIT } from "../../protocol/kafka/messages/transactions.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import type {
  CommitFailure,
  CommitOffsetsRequest,
} from "../../service/kafka/consumer_groups/commit_offsets.ts";
import type {
  FetchedOffset,
  FetchedOffsets,
  OffsetsQuery,
} from "../../service/kafka/consumer_groups/fetch_offsets.ts";
import type { PartitionRef } from "../../service/kafka/consumer_groups/group_access.ts";
import type { ConsumerGroupOperations } from "../../service/kafka/consumer_groups/group_operations.ts";
import {
  createOffsetErrorReporter,
  reportCommitError,
  reportGroupError,
} from "./group_errors.ts";
import { toKafkaCode } from "./membership.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";
import { needsUnstableOffsets } from "./workarounds/librdkafka.ts";

/** The first version of OffsetFetch with an error code for the whole group. */
const GROUP_ERROR_VERSION = 2;
/** The first version of OffsetFetch that reads several groups. */
const MULTIPLE_GROUPS_VERSION = 8;
/** The first version of OffsetCommit and OffsetFetch that has member epochs. */
const MEMBER_EPOCH_VERSION = 9;
/** The first version of OffsetCommit and OffsetFetch that has topic IDs. */
const TOPIC_ID_VERSION = 10;

/** A topic in a request, which has either a name or an ID. */
interface RequestedTopic {
  readonly name: string;
  readonly topicId?: Uint8Array;
}

type RequestedTopics = RequestOf<typeof OFFSET_DELETE>["topics"];
type RequestedGroup = RequestOf<typeof OFFSET_FETCH>["groups"][number];
type TopicErrors = LazyResponseOf<typeof OFFSET_DELETE>["topics"];
type FetchedTopics = LazyResponseOf<typeof OFFSET_FETCH>["topics"];

/** The result for one group in an OffsetFetch response. */
interface FetchedGroup {
  readonly errorCode: KafkaErrorCode;
  readonly topics: FetchedTopics;
}

/** Returns the routes of the APIs for committed offsets. */
export function offsetRoutes(context: KafkaContext): readonly Route[] {
  const operations = context.service.consumerGroups;
  const getIds = ({ apiVersion }: KafkaCall): TopicIds | undefined =>
    apiVersion >= TOPIC_ID_VERSION
      ? new TopicIds(context.getClusterId())
      : undefined;
  return [
    route(OFFSET_COMMIT, (call, request) =>
      serveCommit(call, request, {
        commit: (offsets) =>
          operations.commitOffsets(call, {
            ...offsets,
            hasMemberEpoch: call.apiVersion >= MEMBER_EPOCH_VERSION,
          }),
        ids: getIds(call),
        reportError: reportCommitError,
      })),
    route(
      OFFSET_FETCH,
      (call, request) => fetchOffsets(context, call, request, getIds(call)),
    ),
    route(
      OFFSET_DELETE,
      (call, request) => deleteOffsets(operations, call, request),
    ),
  ];
}

/** Serves OffsetCommit or TxnOffsetCommit with the given operation. */
export async function serveCommit(
  call: KafkaCall,
  request: RequestOf<typeof OFFSET_COMMIT | typeof TXN_OFFSET_COMMIT>,
  { commit, reportError, ids }: {
    /** Set if the request has topic IDs. */
    readonly ids?: TopicIds | undefined;
    readonly commit: (
      request: CommitOffsetsRequest,
    ) => Promise<readonly CommitFailure[]>;
    /** Reports an error of the whole request, and returns its code. */
    readonly reportError: typeof reportCommitError;
  },
): Promise<LazyResponseOf<typeof OFFSET_COMMIT>> {
  const { groupId, generationId, memberId, groupInstanceId, topics } = request;
  const instanceId = groupInstanceId ?? undefined;
  const offsets = topics.flatMap((topic) =>
    topic.partitions.map((entry) => ({
      ...toTopicRef(topic, ids),
      partition: entry.partitionIndex,
      offset: entry.committedOffset,
      metadata: entry.metadata ?? "",
      // A tool that is not a member may copy offsets from another topic or cluster.
      ...(memberId !== "" && { epoch: entry.committedLeaderEpoch }),
    }))
  );
  const claim = { generationId, memberId, instanceId };
  const report = createOffsetErrorReporter(call);
  const codes = await commit({ groupId, claim, offsets })
    .then((failures) =>
      failures.map((failure) => {
        if (failure === undefined) return KAFKA_ERROR.NONE;
        if (failure instanceof ProglogError) return report(failure);
        if (failure === "unknown_topic_id") return KAFKA_ERROR.UNKNOWN_TOPIC_ID;
        return failure === "metadata_too_large"
          ? KAFKA_ERROR.OFFSET_METADATA_TOO_LARGE
          : toKafkaCode(failure);
      }), (error) => {
      const code = reportError(call, error);
      return offsets.map(() => code);
    });
  return { topics: toTopicErrors(topics, codes) };
}

/** Returns the reference to a topic. A topic ID has its hexadecimal form as its label. */
function toTopicRef(
  { name, topicId }: RequestedTopic,
  ids: TopicIds | undefined,
): Omit<PartitionRef, "partition"> {
  if (ids === undefined || topicId === undefined) return { topic: name };
  return {
    topic: Buffer.from(topicId).toString("hex"),
    topicId: ids.toLogId(topicId),
  };
}

async function fetchOffsets(
  { service }: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof OFFSET_FETCH>,
  ids: TopicIds | undefined,
): Promise<LazyResponseOf<typeof OFFSET_FETCH>> {
  const isBatch = call.apiVersion >= MULTIPLE_GROUPS_VERSION;
  const requested = isBatch
    ? request.groups
    : [{ ...request, memberId: null, memberEpoch: -1 }];
  const queries = await service.runSteps(
    call,
    toQueries({ ...request, groups: requested }, ids),
  );
  let results: readonly FetchedOffsets[];
  try {
    results = await service.consumerGroups.fetchOffsets(call, queries);
  } catch (error) {
    if (!(error instanceof ProglogError)) throw error;
    results = queries.map(() => error);
  }
  const groups = await service.runSteps(
    call,
    toFetchedGroups(call, { queries, results, ids }),
  );
  return isBatch ? { groups } : { ...groups[0] };
}

/**
 * Returns one query per group, with each partition once, so that repetitions in a
 * request cannot multiply the metadata in its response.
 */
function* toQueries(
  { groups, requireStable }: RequestOf<typeof OFFSET_FETCH>,
  ids: TopicIds | undefined,
): Steps<OffsetsQuery[]> {
  const byGroup = yield* groupInSteps(groups, ({ groupId }) => groupId);
  const queries: OffsetsQuery[] = [];
  for (const [groupId, requests] of byGroup) {
    const partitions = requests.some(({ topics }) => topics === null)
      ? undefined
      : yield* toDistinctPartitions(
        requests.values().flatMap(({ topics }) => topics ?? []),
        ids,
      );
    const claim = toClaim(requests[0]!);
    queries.push({ groupId, claim, partitions, requiresStable: requireStable });
    yield;
  }
  return queries;
}

function toClaim(
  { memberId, memberEpoch }: RequestedGroup,
): OffsetsQuery["claim"] {
  if (memberId === null && memberEpoch < 0) return undefined;
  return {
    memberId: memberId ?? "",
    instanceId: undefined,
    generationId: memberEpoch,
  };
}

function* toDistinctPartitions(
  topics: Iterable<NonNullable<RequestedGroup["topics"]>[number]>,
  ids: TopicIds | undefined,
): Steps<PartitionRef[]> {
  const byName = yield* groupInSteps(
    topics,
    (item) => toTopicRef(item, ids).topic,
  );
  const refs: PartitionRef[] = [];
  for (const requests of byName.values()) {
    const ref = toTopicRef(requests[0]!, ids);
    const indexes = new Set(requests.flatMap((item) => item.partitionIndexes));
    for (const partition of indexes) refs.push({ partition, ...ref });
    yield;
  }
  return refs;
}

function* toFetchedGroups(
  call: KafkaCall,
  { queries, results, ids }: {
    readonly queries: readonly OffsetsQuery[];
    readonly results: readonly FetchedOffsets[];
    readonly ids: TopicIds | undefined;
  },
): Steps<(FetchedGroup & { readonly groupId: string })[]> {
  const groups = [];
  for (const [index, query] of queries.entries()) {
    const group = yield* toFetchedGroup(call, query, results[index] ?? [], ids);
    groups.push({ groupId: query.groupId, ...group });
    yield;
  }
  return groups;
}

function* toFetchedGroup(
  call: KafkaCall,
  { partitions = [] }: OffsetsQuery,
  result: FetchedOffsets,
  ids: TopicIds | undefined,
): Steps<FetchedGroup> {
  if (typeof result === "string") {
    return { errorCode: toKafkaCode(result), topics: [] };
  }
  if (result instanceof ProglogError) {
    const errorCode = reportGroupError(call, result);
    const partitionCode = findPartitionCode(call, errorCode);
    const topics = partitionCode === undefined
      ? []
      : yield* toFetchedTopics(partitions, ids, () => partitionCode);
    return { errorCode, topics };
  }
  const report = createOffsetErrorReporter(call);
  const topics = yield* toFetchedTopics(
    result,
    ids,
    ({ denial, isUnstable, hasUnknownId }) => {
      if (hasUnknownId) return KAFKA_ERROR.UNKNOWN_TOPIC_ID;
      if (denial) return report(denial);
      return isUnstable ? KAFKA_ERROR.UNSTABLE_OFFSET_COMMIT : KAFKA_ERROR.NONE;
    },
  );
  return { errorCode: KAFKA_ERROR.NONE, topics };
}

/** Returns the error of each requested partition of a group that has failed, if the client needs one. */
function findPartitionCode(
  { apiVersion, connection }: KafkaCall,
  groupCode: KafkaErrorCode,
): KafkaErrorCode | undefined {
  // Earlier versions of the API can report the error only for each partition.
  if (apiVersion < GROUP_ERROR_VERSION) return groupCode;
  return needsUnstableOffsets(connection, groupCode)
    ? KAFKA_ERROR.UNSTABLE_OFFSET_COMMIT
    : undefined;
}

function* toFetchedTopics(
  offsets: readonly FetchedOffset[],
  ids: TopicIds | undefined,
  getCode: (offset: FetchedOffset) => KafkaErrorCode,
): Steps<FetchedTopics> {
  const byTopic = yield* groupInSteps(offsets, ({ topic }) => topic);
  return mapLazily([...byTopic.values()], (partitions) => ({
    name: partitions[0]!.topic,
    topicId: ids && toTopicId(partitions[0]!, ids),
    partitions: mapLazily(partitions, (fetched) => ({
      partitionIndex: fetched.partition,
      committedOffset: fetched.committed?.offset,
      committedLeaderEpoch: fetched.epoch,
      metadata: fetched.committed?.metadata,
      errorCode: getCode(fetched),
    })),
  }));
}

/** Returns the ID of a topic. Only the label preserves an ID of another cluster. */
function toTopicId(
  { topic, topicId }: PartitionRef,
  ids: TopicIds,
): Uint8Array {
  return topicId ? ids.fromLogId(topicId) : Buffer.from(topic, "hex");
}

async function deleteOffsets(
  operations: ConsumerGroupOperations,
  call: KafkaCall,
  { groupId, topics }: RequestOf<typeof OFFSET_DELETE>,
): Promise<LazyResponseOf<typeof OFFSET_DELETE>> {
  const partitions = topics.flatMap(({ name, partitions }) =>
    partitions.map((item) => ({ topic: name, partition: item.partitionIndex }))
  );
  const report = createOffsetErrorReporter(call);
  try {
    const failures = await operations.deleteOffsets(call, {
      groupId,
      partitions,
    });
    const codes = failures.map((failure) => {
      if (failure === undefined) return KAFKA_ERROR.NONE;
      return failure === "subscribed"
        ? KAFKA_ERROR.GROUP_SUBSCRIBED_TO_TOPIC
        : report(failure);
    });
    return { topics: toTopicErrors(topics, codes) };
  } catch (error) {
    return { errorCode: reportGroupError(call, error) };
  }
}

/** Arranges one code per requested partition by topic. */
function toTopicErrors(
  topics: RequestedTopics,
  codes: readonly KafkaErrorCode[],
): TopicErrors {
  let position = 0;
  return topics.map(({ partitions, ...topic }) => ({
    ...topic,
    partitions: partitions.map(({ partitionIndex }) => ({
      partitionIndex,
      errorCode: codes[position++],
    })),
  }));
}
