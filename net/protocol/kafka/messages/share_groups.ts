/** The messages that manage the members and offsets of share groups (KIP-932). */
import {
  type Api,
  array,
  arrayOf,
  int16,
  int32,
  int64,
  nullableArray,
  nullableString,
  operations,
  optionalInt64,
  since,
  string,
  struct,
  uuid,
} from "../schema.ts";
import {
  CONSUMER_GROUP_DESCRIBE,
  CONSUMER_GROUP_HEARTBEAT,
  DESCRIBED_ASSIGNMENT,
} from "./consumer_groups.ts";

const ERROR = { errorCode: int16, errorMessage: nullableString } as const;

/** Joins a share group, stays in it or leaves it. A null field is unchanged. */
export const SHARE_GROUP_HEARTBEAT = {
  key: 76,
  name: "ShareGroupHeartbeat",
  versionMin: 1,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: struct({
    groupId: string,
    memberId: string,
    memberEpoch: int32,
    rackId: nullableString,
    subscribedTopicNames: nullableArray(string),
  }),
  response: CONSUMER_GROUP_HEARTBEAT.response,
} as const satisfies Api;

/** Describes share groups with the assignments of their members. */
export const SHARE_GROUP_DESCRIBE = {
  key: 77,
  name: "ShareGroupDescribe",
  versionMin: 1,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: CONSUMER_GROUP_DESCRIBE.request,
  response: struct({
    throttleTimeMs: int32,
    groups: arrayOf({
      ...ERROR,
      groupId: string,
      groupState: string,
      groupEpoch: int32,
      assignmentEpoch: int32,
      assignorName: string,
      members: arrayOf({
        memberId: string,
        rackId: nullableString,
        memberEpoch: int32,
        clientId: string,
        clientHost: string,
        subscribedTopicNames: array(string),
        assignment: DESCRIBED_ASSIGNMENT,
      }),
      authorizedOperations: operations,
    }),
  }),
} as const satisfies Api;

/** Lists the start offsets and lags of share groups. Null topics select all. */
export const DESCRIBE_SHARE_GROUP_OFFSETS = {
  key: 90,
  name: "DescribeShareGroupOffsets",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: struct({
    groups: arrayOf({
      groupId: string,
      topics: nullableArray(struct({ name: string, partitions: array(int32) })),
    }),
  }),
  response: struct({
    throttleTimeMs: int32,
    groups: arrayOf({
      groupId: string,
      topics: arrayOf({
        name: string,
        topicId: uuid,
        partitions: arrayOf({
          partition: int32,
          startOffset: optionalInt64,
          leaderEpoch: int32,
          lag: since(1, optionalInt64),
          ...ERROR,
        }),
      }),
      ...ERROR,
    }),
  }),
} as const satisfies Api;

/** Sets the start offsets of a share group that has no members. */
export const ALTER_SHARE_GROUP_OFFSETS = {
  key: 91,
  name: "AlterShareGroupOffsets",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({
    groupId: string,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({ partition: int32, startOffset: int64 }),
    }),
  }),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    topics: arrayOf({
      name: string,
      topicId: uuid,
      partitions: arrayOf({ partition: int32, ...ERROR }),
    }),
  }),
} as const satisfies Api;

/** Deletes the progress of a share group that has no members in some topics. */
export const DELETE_SHARE_GROUP_OFFSETS = {
  key: 92,
  name: "DeleteShareGroupOffsets",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({ groupId: string, topics: arrayOf({ name: string }) }),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    topics: arrayOf({ name: string, topicId: uuid, ...ERROR }),
  }),
} as const satisfies Api;
