/**
 * The messages of the features that proglog lacks. The tables describe only what an
 * error response needs: a request is decoded only if the response must name its items.
 */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  bytes,
  id64,
  int16,
  int32,
  int64,
  int8,
  nullableArray,
  nullableString,
  nullableStruct,
  operations,
  since,
  string,
  struct,
  type Type,
  until,
  uuid,
} from "../schema.ts";

/** A request whose body is not decoded. */
const UNREAD: Type<unknown> = {
  read: () => ({}),
  write: () => undefined,
  defaultValue: {},
};
/** An array that is empty in an error response. */
const EMPTY = arrayOf({});
/** An array that is null in an error response. */
const NULL_ARRAY = nullableArray(struct({}));
/** A structure that is null in an error response. */
const NULL_STRUCT = nullableStruct({});

const ERROR = { errorCode: int16, errorMessage: nullableString } as const;
/** The fields with which most responses start. */
const HEAD = { throttleTimeMs: int32, ...ERROR } as const;
const TOPICS = arrayOf({ name: string, partitions: array(int32) });
const TOPIC_CODES = arrayOf({
  name: string,
  partitions: arrayOf({ partitionIndex: int32, errorCode: int16 }),
});
const TOKEN_EXPIRY = {
  errorCode: int16,
  expiryTimestampMs: int64,
  throttleTimeMs: int32,
} as const;
const GROUP = {
  ...ERROR,
  groupId: string,
  groupState: string,
  groupEpoch: int32,
  assignmentEpoch: int32,
} as const;

type Fields = Parameters<typeof struct>[0];
/** The key, name and versions of an API. By default, all versions are flexible. */
type Identity = readonly [
  key: number,
  name: string,
  versionMin: number,
  versionMax: number,
  flexibleVersionMin?: number,
];

function identify(
  [key, name, versionMin, versionMax, flexibleVersionMin = 0]: Identity,
): Omit<Api, "request" | "response"> {
  return { key, name, versionMin, versionMax, flexibleVersionMin };
}

/** Returns an API whose response has one error for the whole request. */
function withOneError(identity: Identity, response: Fields = HEAD): Api {
  return { ...identify(identity), request: UNREAD, response: struct(response) };
}

/** The APIs whose response has one error for the whole request, by feature. */
export const APIS_BY_FEATURE = {
  delegationTokens: [
    withOneError([38, "CreateDelegationToken", 0, 3, 2], {
      errorCode: int16,
      principalType: string,
      principalName: string,
      requesterType: since(3, string),
      requesterName: since(3, string),
      issueTimestampMs: int64,
      expiryTimestampMs: int64,
      maxTimestampMs: int64,
      tokenId: string,
      hmac: bytes,
      throttleTimeMs: int32,
    }),
    withOneError([39, "RenewDelegationToken", 0, 2, 2], TOKEN_EXPIRY),
    withOneError([40, "ExpireDelegationToken", 0, 2, 2], TOKEN_EXPIRY),
    withOneError([41, "DescribeDelegationToken", 0, 3, 2], {
      errorCode: int16,
      tokens: EMPTY,
      throttleTimeMs: int32,
    }),
  ],
  featureUpdates: [
    withOneError([57, "UpdateFeatures", 0, 2], {
      ...HEAD,
      results: until(1, EMPTY),
    }),
  ],
  membership: [
    withOneError([64, "UnregisterBroker", 0, 0]),
    withOneError([80, "AddRaftVoter", 0, 1]),
    withOneError([81, "RemoveRaftVoter", 0, 0]),
    withOneError([94, "UnregisterController", 0, 0]),
  ],
  telemetry: [
    withOneError([71, "GetTelemetrySubscriptions", 0, 0], {
      throttleTimeMs: int32,
      errorCode: int16,
      clientInstanceId: uuid,
      subscriptionId: int32,
      acceptedCompressionTypes: EMPTY,
      pushIntervalMs: int32,
      telemetryMaxBytes: int32,
      deltaTemporality: boolean,
      requestedMetrics: EMPTY,
    }),
    withOneError([72, "PushTelemetry", 0, 0], {
      throttleTimeMs: int32,
      errorCode: int16,
    }),
  ],
  streamsGroups: [
    withOneError([88, "StreamsGroupHeartbeat", 0, 1], {
      ...HEAD,
      memberId: string,
      memberEpoch: int32,
      heartbeatIntervalMs: int32,
      legacyRecoveryLag: until(0, int32),
      taskOffsetIntervalMs: int32,
      recoveryLag: since(1, int64),
      status: EMPTY,
      activeTasks: NULL_ARRAY,
      standbyTasks: NULL_ARRAY,
      warmupTasks: NULL_ARRAY,
      topologyDescriptionRequired: since(1, boolean),
      endpointInformationEpoch: int32,
      partitionsByUserEndpoint: NULL_ARRAY,
    }),
    withOneError([93, "StreamsGroupTopologyDescriptionUpdate", 0, 0]),
  ],
} as const;

/** Ends a transaction in single partitions. */
export const WRITE_TXN_MARKERS = {
  ...identify([27, "WriteTxnMarkers", 0, 2, 1]),
  request: struct({
    markers: arrayOf({
      producerId: id64,
      producerEpoch: int16,
      isCommit: boolean,
      topics: TOPICS,
      coordinatorEpoch: int32,
      transactionVersion: since(2, int8),
    }),
  }),
  response: struct({
    markers: arrayOf({ producerId: id64, topics: TOPIC_CODES }),
  }),
} as const satisfies Api;

/** Moves partitions between the directories of a broker. */
export const ALTER_REPLICA_LOG_DIRS = {
  ...identify([34, "AlterReplicaLogDirs", 0, 2, 2]),
  request: struct({ dirs: arrayOf({ path: string, topics: TOPICS }) }),
  response: struct({ throttleTimeMs: int32, topics: TOPIC_CODES }),
} as const satisfies Api;

/** Moves partitions between brokers. Null replicas cancel a reassignment. */
export const ALTER_PARTITION_REASSIGNMENTS = {
  ...identify([45, "AlterPartitionReassignments", 0, 1]),
  request: struct({
    timeoutMs: int32,
    allowReplicationFactorChange: since(1, boolean),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        replicas: nullableArray(int32),
      }),
    }),
  }),
  response: struct({
    throttleTimeMs: int32,
    allowReplicationFactorChange: since(1, boolean),
    ...ERROR,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({ partitionIndex: int32, ...ERROR }),
    }),
  }),
} as const satisfies Api;

/** Describes streams groups. */
export const STREAMS_GROUP_DESCRIBE = {
  ...identify([89, "StreamsGroupDescribe", 0, 1]),
  request: struct({
    groupIds: array(string),
    includeOperations: boolean,
    includeTopologyDescription: since(1, boolean),
  }),
  response: struct({
    throttleTimeMs: int32,
    groups: arrayOf({
      ...GROUP,
      topology: NULL_STRUCT,
      members: EMPTY,
      operations,
      topologyDescription: since(1, NULL_STRUCT),
      topologyDescriptionStatus: since(1, int8),
      assignor: since(1, nullableString),
    }),
  }),
} as const satisfies Api;

/** The fields that the messages of a share coordinator have in common. */
interface SharePartitions {
  readonly topics: readonly {
    readonly topicId: Uint8Array;
    readonly partitions: readonly { readonly partitionIndex: number }[];
  }[];
}
type ShareStateType = Type<SharePartitions>;

/** Returns an API of the share coordinator, given the other fields of a partition. */
function shareStateApi(
  identity: Identity,
  { request, response }: {
    readonly request?: Fields;
    readonly response?: Fields;
  } = {},
): Api<ShareStateType, ShareStateType> {
  const topics = (fields: Fields | undefined) =>
    arrayOf({
      topicId: uuid,
      partitions: arrayOf({ partitionIndex: int32, ...fields }),
    });
  return {
    ...identify(identity),
    request: struct({ groupId: string, topics: topics(request) }),
    response: struct({ topics: topics({ ...ERROR, ...response }) }),
  };
}

const SHARE_STATE = {
  stateEpoch: int32,
  leaderEpoch: int32,
  startOffset: int64,
  deliveryCompleteCount: since(1, int32),
} as const;

/** The APIs that read and write the state of share groups. */
export const SHARE_STATE_APIS = [
  shareStateApi([83, "InitializeShareGroupState", 0, 0], {
    request: { stateEpoch: int32, startOffset: int64 },
  }),
  shareStateApi([84, "ReadShareGroupState", 0, 0], {
    request: { leaderEpoch: int32 },
    response: { stateEpoch: int32, startOffset: int64, batches: EMPTY },
  }),
  shareStateApi([85, "WriteShareGroupState", 0, 1], {
    request: {
      ...SHARE_STATE,
      batches: arrayOf({
        first: int64,
        last: int64,
        state: int8,
        count: int16,
      }),
    },
  }),
  shareStateApi([86, "DeleteShareGroupState", 0, 0]),
  shareStateApi([87, "ReadShareGroupStateSummary", 0, 1], {
    request: { leaderEpoch: int32 },
    response: SHARE_STATE,
  }),
] as const;
