/** Serves ConsumerGroupHeartbeat and ShareGroupHeartbeat, the only membership requests of their protocols. */
import {
  ASSIGNOR_NAMES,
  isAssignorName,
} from "../../../core/kafka/assignors/assign.ts";
import {
  type HeartbeatResponse,
  JOIN_EPOCH,
  STATIC_LEAVE_EPOCH,
} from "../../../core/kafka/consumer/types.ts";
import { MEMBERS_MAX } from "../../../core/kafka/limits.ts";
import type { GroupError } from "../../../core/kafka/types.ts";
import { GENERATION_BYTES_MAX } from "../../../core/limits.ts";
import { quoteName } from "../../../core/names.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../protocol/kafka/messages/consumer_groups.ts";
import { SHARE_GROUP_HEARTBEAT } from "../../protocol/kafka/messages/share_groups.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import { reportGroupFailure } from "./group_errors.ts";
import { reportRejection } from "./membership.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";
import { TopicIds } from "./topic_ids.ts";

type Request = RequestOf<typeof CONSUMER_GROUP_HEARTBEAT>;
type Response = ResponseOf<typeof CONSUMER_GROUP_HEARTBEAT>;

/** The first version in which the client chooses its member ID. */
const CLIENT_MEMBER_ID_VERSION = 1;
/** The rebalance timeout that means "unchanged". */
const UNCHANGED_TIMEOUT = -1;

/** Valid values for the fields that ShareGroupHeartbeat lacks. */
const SHARE_DEFAULTS: Request = {
  ...CONSUMER_GROUP_HEARTBEAT.request.defaultValue,
  rebalanceTimeoutMs: 0,
  topicPartitions: [],
};

/** The messages of the errors that have no more specific one. */
const MESSAGES: Partial<Record<GroupError, string>> = {
  coordinator_full:
    "The limit on active groups or on the size of their members has been reached: stop unused consumers",
  fenced_instance_id: "The instance ID belongs to another member",
  fenced_member_epoch:
    "The member epoch is not current: give up all partitions and join again",
  group_not_found:
    "The group does not exist, or does not use the consumer protocol",
  group_too_large:
    `A group is limited to ${MEMBERS_MAX} members and ${GENERATION_BYTES_MAX} bytes of subscriptions and assignments`,
  unknown_member: "The group has no such member",
  unreleased_instance_id:
    "Another member has the instance ID: stop it, or wait until its session expires",
};

/** Returns the routes of the two heartbeats. */
export function consumerHeartbeatRoutes(
  context: KafkaContext,
): readonly Route[] {
  return [
    route(
      CONSUMER_GROUP_HEARTBEAT,
      (call, request) =>
        validate(call, request) ??
          heartbeat(context, call, request).catch((error) =>
            reportGroupFailure(call, error)
          ),
    ),
    route(
      SHARE_GROUP_HEARTBEAT,
      (call, request) =>
        shareHeartbeat(context, call, request).catch((error) =>
          reportGroupFailure(call, error)
        ),
    ),
  ];
}

async function shareHeartbeat(
  context: KafkaContext,
  call: KafkaCall,
  request: RequestOf<typeof SHARE_GROUP_HEARTBEAT>,
): Promise<Response> {
  const topicNames = request.subscribedTopicNames ?? undefined;
  const problem = request.memberEpoch === JOIN_EPOCH && !topicNames?.length
    ? "a join needs topic names"
    : findProblem(call, { ...SHARE_DEFAULTS, ...request });
  if (problem !== undefined) return toInvalidRequest(problem);
  const response = await context.service.membership.shareHeartbeat(call, {
    ...request,
    instanceId: undefined,
    clientId: call.clientId,
    rackId: request.rackId ?? undefined,
    topicNames,
  });
  return toResponse(call, response, new TopicIds(context.getClusterId()));
}

async function heartbeat(
  context: KafkaContext,
  call: KafkaCall,
  request: Request,
): Promise<Response> {
  const ids = new TopicIds(context.getClusterId());
  const { groupId, memberId, memberEpoch, rebalanceTimeoutMs } = request;
  const response = await context.service.membership.consumerHeartbeat(call, {
    groupId,
    memberId,
    memberEpoch,
    clientId: call.clientId,
    instanceId: request.instanceId ?? undefined,
    rackId: request.rackId ?? undefined,
    rebalanceTimeoutMs: rebalanceTimeoutMs === UNCHANGED_TIMEOUT
      ? undefined
      : rebalanceTimeoutMs,
    topicNames: request.subscribedTopicNames ?? undefined,
    topicRegex: request.subscribedTopicRegex ?? undefined,
    assignor: request.serverAssignor ?? undefined,
    owned: request.topicPartitions?.map(({ topicId, partitions }) => ({
      topicId: ids.toLogId(topicId),
      partitions,
    })),
  });
  return toResponse(call, response, ids);
}

function toResponse(
  call: KafkaCall,
  response: HeartbeatResponse,
  ids: TopicIds,
): Response {
  if (!response.ok) {
    return {
      errorCode: reportRejection(call, response),
      errorMessage: response.message ?? response.cause?.message ??
        MESSAGES[response.error],
    };
  }
  const topicPartitions = response.assignment?.map((
    { topicId, partitions },
  ) => ({ topicId: ids.fromLogId(topicId), partitions }));
  return { ...response, assignment: topicPartitions && { topicPartitions } };
}

/** Returns the response to a request that no group could accept. */
function validate(call: KafkaCall, request: Request): Response | undefined {
  const problem = findProblem(call, request);
  if (problem !== undefined) return toInvalidRequest(problem);
  const { serverAssignor } = request;
  if (serverAssignor === null || isAssignorName(serverAssignor)) {
    return undefined;
  }
  return {
    errorCode: KAFKA_ERROR.UNSUPPORTED_ASSIGNOR,
    errorMessage: `Unknown assignor ${quoteName(serverAssignor)}: use ${
      ASSIGNOR_NAMES.join(" or ")
    }`,
  };
}

function toInvalidRequest(problem: string): Response {
  const errorMessage = `Invalid heartbeat: ${problem}`;
  return { errorCode: KAFKA_ERROR.INVALID_REQUEST, errorMessage };
}

function findProblem(
  { apiVersion }: KafkaCall,
  request: Request,
): string | undefined {
  const { memberEpoch, instanceId } = request;
  const needsMemberId = apiVersion >= CLIENT_MEMBER_ID_VERSION ||
    memberEpoch !== JOIN_EPOCH;
  if (needsMemberId && request.memberId.trim() === "") {
    return "the member ID is empty";
  }
  if (request.groupId.trim() === "") return "the group ID is empty";
  if (instanceId?.trim() === "") return "the instance ID is empty";
  if (request.rackId?.trim() === "") return "the rack ID is empty";
  if (memberEpoch < STATIC_LEAVE_EPOCH) {
    return `the member epoch is ${memberEpoch}`;
  }
  if (memberEpoch === STATIC_LEAVE_EPOCH && instanceId === null) {
    return "only a static member can leave temporarily";
  }
  if (memberEpoch !== JOIN_EPOCH) return undefined;
  if (request.rebalanceTimeoutMs === UNCHANGED_TIMEOUT) {
    return "a join needs a rebalance timeout";
  }
  if (request.topicPartitions?.length !== 0) {
    return "a join needs an empty list of partitions";
  }
  return (request.subscribedTopicNames ?? request.subscribedTopicRegex) === null
    ? "a join needs topic names or a regular expression"
    : undefined;
}
