/** The messages of the classic consumer group protocol. */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  bytes,
  int16,
  int32,
  nullableString,
  operations,
  optionalInt32,
  since,
  string,
  struct,
  until,
  withDefault,
} from "../schema.ts";

/** Joins the next generation of a group. */
export const JOIN_GROUP = {
  key: 11,
  name: "JoinGroup",
  versionMin: 0,
  versionMax: 9,
  flexibleVersionMin: 6,
  request: struct({
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: since(1, optionalInt32),
    memberId: string,
    groupInstanceId: since(5, nullableString),
    protocolType: string,
    protocols: arrayOf({
      name: string,
      metadata: bytes,
    }),
    reason: since(8, nullableString),
  }),
  response: struct({
    throttleTimeMs: since(2, int32),
    errorCode: int16,
    generationId: optionalInt32,
    protocolType: since(7, nullableString),
    /** The selected protocol. It may be null only from version 7 on. */
    protocolName: withDefault(nullableString, ""),
    leader: string,
    skipAssignment: since(9, boolean),
    memberId: string,
    members: arrayOf({
      memberId: string,
      groupInstanceId: since(5, nullableString),
      metadata: bytes,
    }),
  }),
} as const satisfies Api;

/** Delivers the assignments that the group's leader has computed. */
export const SYNC_GROUP = {
  key: 14,
  name: "SyncGroup",
  versionMin: 0,
  versionMax: 5,
  flexibleVersionMin: 4,
  request: struct({
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, nullableString),
    protocolType: since(5, nullableString),
    protocolName: since(5, nullableString),
    assignments: arrayOf({
      memberId: string,
      assignment: bytes,
    }),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    protocolType: since(5, nullableString),
    protocolName: since(5, nullableString),
    assignment: bytes,
  }),
} as const satisfies Api;

/** Extends a member's session. */
export const HEARTBEAT = {
  key: 12,
  name: "Heartbeat",
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: struct({
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, nullableString),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    errorCode: int16,
  }),
} as const satisfies Api;

/** Removes members from a group. */
export const LEAVE_GROUP = {
  key: 13,
  name: "LeaveGroup",
  versionMin: 0,
  versionMax: 5,
  flexibleVersionMin: 4,
  request: struct({
    groupId: string,
    memberId: until(2, string),
    members: since(
      3,
      arrayOf({
        memberId: string,
        groupInstanceId: nullableString,
        reason: since(5, nullableString),
      }),
    ),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    members: since(
      3,
      arrayOf({
        memberId: string,
        groupInstanceId: nullableString,
        errorCode: int16,
      }),
    ),
  }),
} as const satisfies Api;

/** Describes groups and their members. */
export const DESCRIBE_GROUPS = {
  key: 15,
  name: "DescribeGroups",
  versionMin: 0,
  versionMax: 6,
  flexibleVersionMin: 5,
  request: struct({
    groupIds: array(string),
    includeAuthorizedOperations: since(3, boolean),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    groups: arrayOf({
      errorCode: int16,
      errorMessage: since(6, nullableString),
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolName: string,
      members: arrayOf({
        memberId: string,
        groupInstanceId: since(4, nullableString),
        clientId: string,
        clientHost: string,
        metadata: bytes,
        assignment: bytes,
      }),
      authorizedOperations: since(3, operations),
    }),
  }),
} as const satisfies Api;

/** Lists the groups that the broker coordinates. */
export const LIST_GROUPS = {
  key: 16,
  name: "ListGroups",
  versionMin: 0,
  versionMax: 5,
  flexibleVersionMin: 3,
  request: struct({
    statesFilter: since(4, array(string)),
    typesFilter: since(5, array(string)),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    groups: arrayOf({
      groupId: string,
      protocolType: string,
      groupState: since(4, string),
      groupType: since(5, string),
    }),
  }),
} as const satisfies Api;

/** Deletes empty groups and their offsets. */
export const DELETE_GROUPS = {
  key: 42,
  name: "DeleteGroups",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 2,
  request: struct({
    groupIds: array(string),
  }),
  response: struct({
    throttleTimeMs: int32,
    results: arrayOf({
      groupId: string,
      errorCode: int16,
      errorMessage: since(3, nullableString),
    }),
  }),
} as const satisfies Api;
