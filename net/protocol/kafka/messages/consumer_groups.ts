/** The messages of the consumer group protocol of KIP-848. */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  int16,
  int32,
  int8,
  nullableArray,
  nullableString,
  nullableStruct,
  operations,
  optionalInt32,
  since,
  string,
  struct,
  uuid,
  withDefault,
} from "../schema.ts";

const TOPIC_PARTITIONS = struct({ topicId: uuid, partitions: array(int32) });

/** The partitions of a member in the description of a group. */
export const DESCRIBED_ASSIGNMENT = struct({
  topicPartitions: arrayOf({
    topicId: uuid,
    topicName: string,
    partitions: array(int32),
  }),
});

/** Joins a group, stays in it or leaves it. A null field is unchanged. */
export const CONSUMER_GROUP_HEARTBEAT = {
  key: 68,
  name: "ConsumerGroupHeartbeat",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: struct({
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    instanceId: nullableString,
    rackId: nullableString,
    rebalanceTimeoutMs: optionalInt32,
    subscribedTopicNames: nullableArray(string),
    subscribedTopicRegex: since(1, nullableString),
    serverAssignor: nullableString,
    topicPartitions: nullableArray(TOPIC_PARTITIONS),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: nullableString,
    memberId: nullableString,
    memberEpoch: int32,
    heartbeatIntervalMs: int32,
    assignment: nullableStruct({ topicPartitions: array(TOPIC_PARTITIONS) }),
  }),
} as const satisfies Api;

/** Describes groups with the current and target assignments of their members. */
export const CONSUMER_GROUP_DESCRIBE = {
  key: 69,
  name: "ConsumerGroupDescribe",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: struct({
    groupIds: array(string),
    includeAuthorizedOperations: boolean,
  }),
  response: struct({
    throttleTimeMs: int32,
    groups: arrayOf({
      errorCode: int16,
      errorMessage: nullableString,
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: arrayOf({
        memberId: string,
        instanceId: nullableString,
        rackId: nullableString,
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        subscribedTopicRegex: nullableString,
        assignment: DESCRIBED_ASSIGNMENT,
        targetAssignment: DESCRIBED_ASSIGNMENT,
        /** 0 for the classic protocol, and 1 for the consumer protocol. */
        memberType: since(1, withDefault(int8, -1)),
      }),
      authorizedOperations: operations,
    }),
  }),
} as const satisfies Api;
