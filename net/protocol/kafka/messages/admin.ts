/** The messages with which administrative tools inspect a cluster and manage its users. */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  bytes,
  float64,
  int16,
  int32,
  int64,
  int8,
  nullableArray,
  nullableString,
  nullableStruct,
  operations,
  optionalInt32,
  optionalInt64,
  since,
  string,
  struct,
  uint16,
  uuid,
  withDefault,
} from "../schema.ts";

const ERROR = { errorCode: int16, errorMessage: nullableString } as const;
const ENTITY = arrayOf({ entityType: string, entityName: nullableString });
/** A selection of partitions. Null selects all. */
const SELECTION = nullableArray(
  struct({ name: string, partitions: array(int32) }),
);
/** The first partition of a page. */
const CURSOR = nullableStruct({ topicName: string, partitionIndex: int32 });
const QUORUM_MEMBERS = arrayOf({
  replicaId: int32,
  replicaDirectoryId: since(2, uuid),
  logEndOffset: optionalInt64,
  lastFetchTimestamp: since(1, optionalInt64),
  lastCaughtUpTimestamp: since(1, optionalInt64),
});

/** Elects the preferred replicas of partitions as their leaders. */
export const ELECT_LEADERS = {
  key: 43,
  name: "ElectLeaders",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 2,
  request: struct({
    electionType: since(1, int8),
    topics: SELECTION,
    timeoutMs: int32,
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: since(1, int16),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({ partitionIndex: int32, ...ERROR }),
    }),
  }),
} as const satisfies Api;

/** Lists the partitions whose replicas are being moved. */
export const LIST_PARTITION_REASSIGNMENTS = {
  key: 46,
  name: "ListPartitionReassignments",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({ timeoutMs: int32, topics: SELECTION }),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        replicas: array(int32),
        addingReplicas: array(int32),
        removingReplicas: array(int32),
      }),
    }),
  }),
} as const satisfies Api;

/** Lists the quotas that match a filter. A null name denotes the default entity. */
export const DESCRIBE_CLIENT_QUOTAS = {
  key: 48,
  name: "DescribeClientQuotas",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 1,
  request: struct({
    components: arrayOf({
      entityType: string,
      matchType: int8,
      match: nullableString,
    }),
    strict: boolean,
  }),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    entries: nullableArray(struct({
      entity: ENTITY,
      values: arrayOf({ key: string, value: float64 }),
    })),
  }),
} as const satisfies Api;

/** Lists the SCRAM credentials of users. An empty list selects all users. */
export const DESCRIBE_USER_SCRAM_CREDENTIALS = {
  key: 50,
  name: "DescribeUserScramCredentials",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({ users: arrayOf({ name: string }) }),
  response: struct({
    throttleTimeMs: int32,
    ...ERROR,
    results: arrayOf({
      user: string,
      ...ERROR,
      credentials: arrayOf({ mechanism: int8, iterations: int32 }),
    }),
  }),
} as const satisfies Api;

/** Changes quotas. */
export const ALTER_CLIENT_QUOTAS = {
  key: 49,
  name: "AlterClientQuotas",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 1,
  request: struct({
    entries: arrayOf({
      entity: ENTITY,
      changes: arrayOf({ key: string, value: float64, remove: boolean }),
    }),
    validateOnly: boolean,
  }),
  response: struct({
    throttleTimeMs: int32,
    entries: arrayOf({ ...ERROR, entity: ENTITY }),
  }),
} as const satisfies Api;

/** Changes SCRAM credentials. */
export const ALTER_USER_SCRAM_CREDENTIALS = {
  key: 51,
  name: "AlterUserScramCredentials",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({
    deletions: arrayOf({ name: string, mechanism: int8 }),
    upsertions: arrayOf({
      name: string,
      mechanism: int8,
      iterations: int32,
      salt: bytes,
      saltedPassword: bytes,
    }),
  }),
  response: struct({
    throttleTimeMs: int32,
    results: arrayOf({ user: string, ...ERROR }),
  }),
} as const satisfies Api;

/** Describes the Raft group that stores the cluster's metadata. */
export const DESCRIBE_QUORUM = {
  key: 55,
  name: "DescribeQuorum",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 0,
  request: struct({
    topics: arrayOf({
      name: string,
      partitions: arrayOf({ partitionIndex: int32 }),
    }),
  }),
  response: struct({
    errorCode: int16,
    errorMessage: since(2, nullableString),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: since(2, nullableString),
        leaderId: int32,
        leaderEpoch: int32,
        highWatermark: int64,
        voters: QUORUM_MEMBERS,
        observers: QUORUM_MEMBERS,
      }),
    }),
    nodes: since(
      2,
      arrayOf({
        nodeId: int32,
        listeners: arrayOf({ name: string, host: string, port: uint16 }),
      }),
    ),
  }),
} as const satisfies Api;

/** Lists the resources that have settings. Version 0 lists only metrics subscriptions. */
export const LIST_CONFIG_RESOURCES = {
  key: 74,
  name: "ListConfigResources",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 0,
  request: struct({ resourceTypes: since(1, array(int8)) }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: int16,
    resources: arrayOf({ resourceName: string, resourceType: since(1, int8) }),
  }),
} as const satisfies Api;

/** Describes one page of partitions. An empty list selects all topics. */
export const DESCRIBE_TOPIC_PARTITIONS = {
  key: 75,
  name: "DescribeTopicPartitions",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({
    topics: arrayOf({ name: string }),
    responsePartitionLimit: withDefault(int32, 2_000),
    cursor: CURSOR,
  }),
  response: struct({
    throttleTimeMs: int32,
    topics: arrayOf({
      errorCode: int16,
      name: nullableString,
      topicId: uuid,
      isInternal: boolean,
      partitions: arrayOf({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: optionalInt32,
        leaderEpoch: optionalInt32,
        replicaNodes: array(int32),
        isrNodes: array(int32),
        eligibleLeaderReplicas: array(int32),
        lastKnownElr: array(int32),
        offlineReplicas: array(int32),
      }),
      topicAuthorizedOperations: operations,
    }),
    nextCursor: CURSOR,
  }),
} as const satisfies Api;
