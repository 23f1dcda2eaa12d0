/**
 * Serves Metadata. The Raft leader leads every partition, and the voters are its
 * replicas. The leader epoch is that of the topic. An election does not change it:
 * readers see only committed records, so there is no truncation for them to detect.
 */
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import {
  filterInSteps,
  listDistinct,
  mapInSteps,
} from "../../../core/timing/steps.ts";
import {
  type ElementOf,
  type Elements,
  mapLazily,
} from "../../protocol/kafka/elements.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import { METADATA } from "../../protocol/kafka/messages/cluster.ts";
import type { LazyResponseOf, RequestOf } from "../../protocol/kafka/schema.ts";
import {
  checkKafkaTopicName,
  type TopicInfo,
} from "../../service/topics/topic_changes.ts";
import type { LookupResult } from "../../service/topics/topic_lookup.ts";
import { mapItems } from "./admin_results.ts";
import { CLUSTER, getAuthorizedOperations } from "./authorization.ts";
import {
  type ClusterView,
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { isTopicId, TopicIds } from "./topic_ids.ts";

type Request = RequestOf<typeof METADATA>;
type Response = LazyResponseOf<typeof METADATA>;
type TopicResponse = ElementOf<Response["topics"]>;
type RequestedTopic = NonNullable<Request["topics"]>[number];

/** A topic of the response, before the cluster's view is added. */
type Found = { readonly info: TopicInfo } | { readonly failure: TopicResponse };

/** The maximum number of topics that one request creates. Clients retry for the rest. */
const CREATIONS_MAX = 64;
/** Kafka's internal topics. A lookup must not create an empty topic in their place. */
const INTERNAL_TOPICS: readonly string[] = [
  "__consumer_offsets",
  "__share_group_state",
  "__transaction_state",
];

/** Returns the route of Metadata. */
export function metadataRoutes(context: KafkaContext): readonly Route[] {
  return [route(METADATA, (call, request) => describe(context, call, request))];
}

async function describe(
  context: KafkaContext,
  call: KafkaCall,
  request: Request,
): Promise<Response> {
  const firstView = await context.viewCluster(call);
  const ids = new TopicIds(firstView.clusterId);
  const found = await findTopics(context, call, { request, ids });
  // The leader may have changed during the lookup.
  const view = firstView.leader === undefined
    ? firstView
    : await context.viewCluster(call);
  const { errorCode, leaderId, replicaNodes, isrNodes, offlineReplicas } =
    describePlacement(view);
  const describeTopic = (
    { name, id, partitionCount }: TopicInfo,
    leaderEpoch: number,
  ) => ({
    name,
    topicId: ids.fromLogId(id),
    partitions: {
      length: partitionCount,
      at: (partitionIndex: number) => ({
        errorCode,
        partitionIndex,
        leaderId,
        leaderEpoch,
        replicaNodes,
        isrNodes,
        offlineReplicas,
      }),
    },
    topicAuthorizedOperations: request.includeTopicAuthorizedOperations
      ? getAuthorizedOperations(context, call, { kind: "log", name })
      : undefined,
  });
  return {
    brokers: view.brokers.map(({ id, ...rest }) => ({ nodeId: id, ...rest })),
    clusterId: view.clusterId,
    controllerId: view.leader?.id,
    topics: mapLazily(
      found,
      (topic) =>
        "info" in topic
          ? describeTopic(
            topic.info,
            context.service.topics.getEpoch(topic.info),
          )
          : topic.failure,
    ),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations
      ? getAuthorizedOperations(context, call, CLUSTER)
      : undefined,
  };
}

/** Returns the fields that all partitions have in common. */
export function describePlacement(
  { leader, brokers, voterIds }: ClusterView,
): ElementOf<TopicResponse["partitions"]> {
  const isUp = (id: number) => brokers.some((broker) => broker.id === id);
  // Kafka's tools take the first replica for the preferred leader.
  const replicaNodes = [
    ...new Set(leader ? [leader.id, ...voterIds] : voterIds),
  ];
  return {
    errorCode: leader ? KAFKA_ERROR.NONE : KAFKA_ERROR.LEADER_NOT_AVAILABLE,
    leaderId: leader?.id,
    replicaNodes,
    isrNodes: replicaNodes.filter(isUp),
    offlineReplicas: replicaNodes.filter((id) => !isUp(id)),
  };
}

async function findTopics(
  context: KafkaContext,
  call: KafkaCall,
  { request, ids }: { readonly request: Request; readonly ids: TopicIds },
): Promise<Elements<Found>> {
  const { service } = context;
  const isAll = call.apiVersion === 0 && request.topics?.length === 0;
  if (request.topics === null || isAll) {
    return mapLazily(await service.topics.list(call), (info) => ({ info }));
  }
  const requested = await service.runSteps(
    call,
    listDistinct(request.topics, toKey),
  );
  const toRef = (topic: RequestedTopic) =>
    isById(topic) ? ids.toLogId(topic.topicId) : topic.name ?? "";
  const refs = await service.runSteps(call, mapInSteps(requested, toRef));
  const results = await service.topics.find(call, refs);
  const isMissing = ([index, ref]: [number, string | number]): boolean =>
    typeof ref === "string" && isProglogError(results[index], "not_found") &&
    !INTERNAL_TOPICS.includes(ref);
  const missing =
    (await service.runSteps(call, filterInSteps(refs.entries(), isMissing)))
      .slice(0, CREATIONS_MAX);
  if (context.createsTopics && request.allowAutoTopicCreation) {
    await mapItems(missing, async ([index, name]) => {
      results[index] = await createOnFirstUse(context, call, `${name}`);
    });
  } else {
    for (const [, name] of missing) {
      context.waits?.recordMissingTopic(call, {
        topic: `${name}`,
        needsDefaults: request.allowAutoTopicCreation,
      });
    }
  }
  return mapLazily(results, (found, index) => {
    const result = isProglogError(found)
      ? found
      : service.topics.checkNotRestoring(found) ?? found;
    return isProglogError(result)
      ? { failure: describeFailure(call, requested[index]!, result) }
      : { info: result };
  });
}

function isById({ name, topicId }: RequestedTopic): boolean {
  return !name && isTopicId(topicId);
}

function toKey(topic: RequestedTopic): string {
  return isById(topic) ? `id ${topic.topicId}` : `name ${topic.name ?? ""}`;
}

async function createOnFirstUse(
  { service: { topics }, partitionsDefault: partitionCount }: KafkaContext,
  call: KafkaCall,
  name: string,
): Promise<LookupResult> {
  try {
    checkKafkaTopicName(name);
    const request = { name, partitionCount, configs: {}, dryRun: false };
    return await topics.create(call, request);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    if (error.code !== "already_exists") return error;
    return (await topics.find(call, [name]))[0]!;
  }
}

/** Reports the error of a lookup, and returns it as a topic of the response. */
export function describeFailure(
  call: KafkaCall,
  topic: RequestedTopic,
  error: ProglogError,
): TopicResponse {
  // Clients poll for topics that do not exist yet, which is not a failed call.
  if (error.code !== "not_found") call.reject(error);
  const errorCode = toErrorCode(error);
  if (!isById(topic)) return { errorCode, name: topic.name ?? "" };
  return {
    errorCode: error.code === "not_found"
      ? KAFKA_ERROR.UNKNOWN_TOPIC_ID
      : errorCode,
    name: call.apiVersion >= 12 ? null : "",
    topicId: topic.topicId,
  };
}

function toErrorCode({ code, details }: ProglogError): KafkaErrorCode {
  switch (code) {
    case "permission_denied":
      return KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED;
    case "invalid_argument":
      return details["kind"] === "topic_name"
        ? KAFKA_ERROR.INVALID_TOPIC
        : KAFKA_ERROR.POLICY_VIOLATION;
    case "too_large":
      return KAFKA_ERROR.POLICY_VIOLATION;
    case "not_found":
      return KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION;
    default:
      return KAFKA_ERROR.LEADER_NOT_AVAILABLE;
  }
}
