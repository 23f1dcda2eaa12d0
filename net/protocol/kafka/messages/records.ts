/** The messages that write, read and delete records. */
import {
  type Api,
  array,
  arrayOf,
  bytes,
  id64,
  int16,
  int32,
  int64,
  int8,
  nullableArray,
  nullableString,
  optionalInt32,
  optionalInt64,
  since,
  string,
  struct,
  tagged,
  until,
  uuid,
  withDefault,
} from "../schema.ts";

/**
 * Appends record batches. Versions below 3 are listed because librdkafka
 * otherwise stops compressing. From version 12 on, a transactional batch adds its
 * partition to the transaction, which is version 2 of the transaction protocol.
 */
export const PRODUCE = {
  key: 0,
  name: "Produce",
  versionMin: 0,
  versionMax: 11,
  flexibleVersionMin: 9,
  request: struct({
    transactionalId: since(3, nullableString),
    acks: int16,
    timeoutMs: int32,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        records: bytes,
      }),
    }),
  }),
  response: struct({
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        errorCode: int16,
        baseOffset: optionalInt64,
        logAppendTimeMs: since(2, optionalInt64),
        logStartOffset: since(5, optionalInt64),
        recordErrors: since(
          8,
          arrayOf({
            batchIndex: int32,
            errorMessage: nullableString,
          }),
        ),
        errorMessage: since(8, nullableString),
      }),
    }),
    throttleTimeMs: since(1, int32),
  }),
} as const satisfies Api;

/** Reads record batches, and waits for them if necessary. */
export const FETCH = {
  key: 1,
  name: "Fetch",
  versionMin: 4,
  versionMax: 18,
  flexibleVersionMin: 12,
  request: struct({
    replicaId: until(14, optionalInt32),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    isolationLevel: int8,
    sessionId: since(7, int32),
    sessionEpoch: since(7, optionalInt32),
    topics: arrayOf({
      name: until(12, string),
      topicId: since(13, uuid),
      partitions: arrayOf({
        partitionIndex: int32,
        currentLeaderEpoch: since(9, optionalInt32),
        fetchOffset: int64,
        lastFetchedEpoch: since(12, optionalInt32),
        logStartOffset: since(5, optionalInt64),
        partitionMaxBytes: int32,
      }),
    }),
    forgottenTopics: since(
      7,
      arrayOf({
        name: until(12, string),
        topicId: since(13, uuid),
        partitions: array(int32),
      }),
    ),
    rackId: since(11, string),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: since(7, int16),
    sessionId: since(7, int32),
    topics: arrayOf({
      name: until(12, string),
      topicId: since(13, uuid),
      partitions: arrayOf({
        partitionIndex: int32,
        errorCode: int16,
        highWatermark: optionalInt64,
        lastStableOffset: optionalInt64,
        logStartOffset: since(5, optionalInt64),
        abortedTransactions: nullableArray(struct({
          producerId: id64,
          firstOffset: int64,
        })),
        preferredReadReplica: since(11, optionalInt32),
        records: bytes,
        divergingEpoch: tagged(
          0,
          struct({ epoch: optionalInt32, endOffset: optionalInt64 }),
        ),
        currentLeader: tagged(
          1,
          struct({ leaderId: optionalInt32, leaderEpoch: optionalInt32 }),
        ),
      }),
    }),
    nodeEndpoints: since(
      16,
      tagged(
        0,
        arrayOf({
          nodeId: int32,
          host: string,
          port: int32,
          rack: nullableString,
        }),
      ),
    ),
  }),
} as const satisfies Api;

/** Finds the offset of a time, or of the start or end of a partition. */
export const LIST_OFFSETS = {
  key: 2,
  name: "ListOffsets",
  versionMin: 0,
  versionMax: 11,
  flexibleVersionMin: 6,
  request: struct({
    replicaId: optionalInt32,
    isolationLevel: since(2, int8),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        currentLeaderEpoch: since(4, optionalInt32),
        timestamp: int64,
        maxNumOffsets: until(0, withDefault(int32, 1)),
      }),
    }),
    timeoutMs: since(10, int32),
  }),
  response: struct({
    throttleTimeMs: since(2, int32),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        errorCode: int16,
        oldStyleOffsets: until(0, array(int64)),
        timestamp: since(1, optionalInt64),
        offset: since(1, optionalInt64),
        leaderEpoch: since(4, optionalInt32),
      }),
    }),
  }),
} as const satisfies Api;

/** Finds the offset at which an epoch of a partition ended. */
export const OFFSET_FOR_LEADER_EPOCH = {
  key: 23,
  name: "OffsetForLeaderEpoch",
  versionMin: 2,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: struct({
    replicaId: since(3, optionalInt32),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        currentLeaderEpoch: optionalInt32,
        leaderEpoch: int32,
      }),
    }),
  }),
  response: struct({
    throttleTimeMs: int32,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        errorCode: int16,
        partitionIndex: int32,
        leaderEpoch: optionalInt32,
        endOffset: optionalInt64,
      }),
    }),
  }),
} as const satisfies Api;

/** Deletes the records before an offset. */
export const DELETE_RECORDS = {
  key: 21,
  name: "DeleteRecords",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 2,
  request: struct({
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        offset: int64,
      }),
    }),
    timeoutMs: int32,
  }),
  response: struct({
    throttleTimeMs: int32,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        lowWatermark: optionalInt64,
        errorCode: int16,
      }),
    }),
  }),
} as const satisfies Api;

/** Issues the ID of an idempotent producer. */
export const INIT_PRODUCER_ID = {
  key: 22,
  name: "InitProducerId",
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 2,
  request: struct({
    transactionalId: nullableString,
    transactionTimeoutMs: int32,
    producerId: since(3, id64),
    producerEpoch: since(3, withDefault(int16, -1)),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: int16,
    producerId: id64,
    producerEpoch: withDefault(int16, -1),
  }),
} as const satisfies Api;
