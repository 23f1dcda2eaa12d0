/** The handlers of JoinGroup, SyncGroup, Heartbeat and LeaveGroup. */
import type { GroupError, Rejected } from "../../../core/kafka/types.ts";
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../protocol/kafka/error_codes.ts";
import {
  HEARTBEAT,
  JOIN_GROUP,
  LEAVE_GROUP,
  SYNC_GROUP,
} from "../../protocol/kafka/messages/groups.ts";
import type { RequestOf, ResponseOf } from "../../protocol/kafka/schema.ts";
import type { MembershipOperations } from "../../service/kafka/consumer_groups/membership_operations.ts";
import { reportGroupError } from "./group_errors.ts";
import {
  type KafkaCall,
  type KafkaContext,
  type Route,
  route,
} from "./route.ts";

const GROUP_ERROR_CODES: Readonly<Record<GroupError, KafkaErrorCode>> = {
  coordinator_full: KAFKA_ERROR.POLICY_VIOLATION,
  coordinator_loading: KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS,
  coordinator_not_available: KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE,
  fenced_instance_id: KAFKA_ERROR.FENCED_INSTANCE_ID,
  fenced_member_epoch: KAFKA_ERROR.FENCED_MEMBER_EPOCH,
  group_not_found: KAFKA_ERROR.GROUP_ID_NOT_FOUND,
  group_too_large: KAFKA_ERROR.GROUP_MAX_SIZE_REACHED,
  illegal_generation: KAFKA_ERROR.ILLEGAL_GENERATION,
  inconsistent_protocol: KAFKA_ERROR.INCONSISTENT_GROUP_PROTOCOL,
  invalid_regex: KAFKA_ERROR.INVALID_REGULAR_EXPRESSION,
  invalid_session_timeout: KAFKA_ERROR.INVALID_SESSION_TIMEOUT,
  member_id_required: KAFKA_ERROR.MEMBER_ID_REQUIRED,
  not_coordinator: KAFKA_ERROR.NOT_COORDINATOR,
  rebalance_in_progress: KAFKA_ERROR.REBALANCE_IN_PROGRESS,
  stale_member_epoch: KAFKA_ERROR.STALE_MEMBER_EPOCH,
  topic_denied: KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
  unknown_member: KAFKA_ERROR.UNKNOWN_MEMBER_ID,
  unreleased_instance_id: KAFKA_ERROR.UNRELEASED_INSTANCE_ID,
  unsupported_version: KAFKA_ERROR.UNSUPPORTED_VERSION,
};

/** Returns the routes of the group protocol. */
export function membershipRoutes({ service }: KafkaContext): readonly Route[] {
  const { membership } = service;
  return [
    route(
      JOIN_GROUP,
      (call, request) =>
        joinGroup(membership, call, request).catch((error) => ({
          ...toErrorResponse(call, error),
          protocolName: getAbsentProtocol(call),
          memberId: request.memberId,
        })),
    ),
    route(SYNC_GROUP, (call, request) =>
      syncGroup(membership, call, request)
        .catch((error) => toErrorResponse(call, error))),
    route(HEARTBEAT, (call, request) =>
      heartbeat(membership, call, request)
        .catch((error) => toErrorResponse(call, error))),
    route(LEAVE_GROUP, (call, request) =>
      leaveGroup(membership, call, request)
        .catch((error) => toErrorResponse(call, error))),
  ];
}

/** Returns the Kafka code of a group's error, or of success if there is none. */
export function toKafkaCode(error: GroupError | undefined): KafkaErrorCode {
  return error === undefined ? KAFKA_ERROR.NONE : GROUP_ERROR_CODES[error];
}

async function joinGroup(
  membership: MembershipOperations,
  call: KafkaCall,
  request: RequestOf<typeof JOIN_GROUP>,
): Promise<ResponseOf<typeof JOIN_GROUP>> {
  const { apiVersion, clientId } = call;
  const { sessionTimeoutMs, rebalanceTimeoutMs } = request;
  const response = await membership.join(call, {
    ...request,
    instanceId: request.groupInstanceId ?? undefined,
    clientId,
    // Version 0 has no rebalance timeout.
    rebalanceTimeoutMs: rebalanceTimeoutMs < 0
      ? sessionTimeoutMs
      : rebalanceTimeoutMs,
    requiresMemberId: apiVersion >= 4,
    canSkipAssignment: apiVersion >= 9,
  });
  if (!response.ok) {
    return {
      errorCode: reportRejection(call, response),
      protocolName: getAbsentProtocol(call),
      memberId: response.memberId ?? request.memberId,
    };
  }
  return {
    generationId: response.generationId,
    protocolType: response.protocolType,
    protocolName: response.protocolName || getAbsentProtocol(call),
    leader: response.leaderId,
    skipAssignment: response.skipsAssignment,
    memberId: response.memberId,
    members: response.members.map(({ id, instanceId, metadata }) => ({
      memberId: id,
      groupInstanceId: instanceId,
      metadata,
    })),
  };
}

/** Returns the value of an absent protocol name in JoinGroup. It is nullable since version 7. */
function getAbsentProtocol({ apiVersion }: KafkaCall): string | null {
  return apiVersion >= 7 ? null : "";
}

async function syncGroup(
  membership: MembershipOperations,
  call: KafkaCall,
  request: RequestOf<typeof SYNC_GROUP>,
): Promise<ResponseOf<typeof SYNC_GROUP>> {
  const response = await membership.sync(call, {
    ...request,
    instanceId: request.groupInstanceId ?? undefined,
    protocolType: request.protocolType ?? undefined,
    protocolName: request.protocolName ?? undefined,
  });
  if (!response.ok) return { errorCode: reportRejection(call, response) };
  const { protocolType, protocolName, assignment } = response;
  return { protocolType, protocolName, assignment };
}

async function heartbeat(
  membership: MembershipOperations,
  call: KafkaCall,
  request: RequestOf<typeof HEARTBEAT>,
): Promise<ResponseOf<typeof HEARTBEAT>> {
  const error = await membership.heartbeat(call, {
    ...request,
    instanceId: request.groupInstanceId ?? undefined,
  });
  return { errorCode: toKafkaCode(error) };
}

/** Before version 3, the request names one member and the response has one error. */
async function leaveGroup(
  membership: MembershipOperations,
  call: KafkaCall,
  { groupId, memberId, members }: RequestOf<typeof LEAVE_GROUP>,
): Promise<ResponseOf<typeof LEAVE_GROUP>> {
  const isBatch = call.apiVersion >= 3;
  const leaving = isBatch ? members : [{ memberId, groupInstanceId: null }];
  const errors = await membership.leave(call, {
    groupId,
    members: leaving.map((member) => ({
      memberId: member.memberId,
      instanceId: member.groupInstanceId ?? undefined,
    })),
  });
  if (errors[0] === "not_coordinator") {
    return { errorCode: KAFKA_ERROR.NOT_COORDINATOR };
  }
  if (!isBatch) return { errorCode: toKafkaCode(errors[0]) };
  return {
    members: leaving.map((member, index) => ({
      ...member,
      errorCode: toKafkaCode(errors[index]),
    })),
  };
}

/** Returns the code of a rejection, and reports the failure that caused it, if any. */
export function reportRejection(
  call: KafkaCall,
  { error, cause }: Rejected,
): KafkaErrorCode {
  if (cause !== undefined) call.reject(cause);
  return toKafkaCode(error);
}

function toErrorResponse(
  call: KafkaCall,
  error: unknown,
): { readonly errorCode: KafkaErrorCode } {
  return { errorCode: reportGroupError(call, error) };
}
