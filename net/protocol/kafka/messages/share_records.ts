/** The messages with which share groups acquire and acknowledge records (KIP-932). */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  bytes,
  int16,
  int32,
  int64,
  int8,
  nullableString,
  since,
  string,
  struct,
  uuid,
} from "../schema.ts";

const session = {
  groupId: nullableString,
  memberId: nullableString,
  shareSessionEpoch: int32,
};
const topics = arrayOf({
  topicId: uuid,
  partitions: arrayOf({
    partitionIndex: int32,
    acknowledgementBatches: arrayOf({
      firstOffset: int64,
      lastOffset: int64,
      acknowledgeTypes: array(int8),
    }),
  }),
});
const error = { errorCode: int16, errorMessage: nullableString };
const currentLeader = struct({ leaderId: int32, leaderEpoch: int32 });
const nodeEndpoints = arrayOf({
  nodeId: int32,
  host: string,
  port: int32,
  rack: nullableString,
});

/** Acknowledges records and acquires others, waiting for them if necessary. */
export const SHARE_FETCH = {
  key: 78,
  name: "ShareFetch",
  versionMin: 1,
  versionMax: 2,
  flexibleVersionMin: 0,
  request: struct({
    ...session,
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    maxRecords: int32,
    batchSize: int32,
    shareAcquireMode: since(2, int8),
    isRenewAck: since(2, boolean),
    topics,
    forgottenTopicsData: arrayOf({ topicId: uuid, partitions: array(int32) }),
  }),
  response: struct({
    throttleTimeMs: int32,
    ...error,
    acquisitionLockTimeoutMs: int32,
    responses: arrayOf({
      topicId: uuid,
      partitions: arrayOf({
        partitionIndex: int32,
        ...error,
        acknowledgeErrorCode: int16,
        acknowledgeErrorMessage: nullableString,
        currentLeader,
        records: bytes,
        acquiredRecords: arrayOf({
          firstOffset: int64,
          lastOffset: int64,
          deliveryCount: int16,
        }),
      }),
    }),
    nodeEndpoints,
  }),
} as const satisfies Api;

/** Accepts, releases, rejects or renews acquired records. */
export const SHARE_ACKNOWLEDGE = {
  key: 79,
  name: "ShareAcknowledge",
  versionMin: 1,
  versionMax: 2,
  flexibleVersionMin: 0,
  request: struct({ ...session, isRenewAck: since(2, boolean), topics }),
  response: struct({
    throttleTimeMs: int32,
    ...error,
    acquisitionLockTimeoutMs: since(2, int32),
    responses: arrayOf({
      topicId: uuid,
      partitions: arrayOf({ partitionIndex: int32, ...error, currentLeader }),
    }),
    nodeEndpoints,
  }),
} as const satisfies Api;
