/**
 * The messages that run and list transactions. Later versions of the first four
 * belong to the second transaction protocol (KIP-890), which is not served.
 */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  id64,
  int16,
  int32,
  int64,
  nullableString,
  optionalInt32,
  optionalInt64,
  since,
  string,
  struct,
} from "../schema.ts";

const PRODUCER_FIELDS = {
  transactionalId: string,
  producerId: id64,
  producerEpoch: int16,
};

const TOPIC_PARTITIONS = arrayOf({
  name: string,
  partitions: array(int32),
});

const ERROR_RESPONSE = struct({
  throttleTimeMs: int32,
  errorCode: int16,
});

const PARTITION_ERRORS_RESPONSE = struct({
  throttleTimeMs: int32,
  topics: arrayOf({
    name: string,
    partitions: arrayOf({
      partitionIndex: int32,
      errorCode: int16,
    }),
  }),
});

/** Adds partitions to a transaction, and opens it if necessary. */
export const ADD_PARTITIONS_TO_TXN = {
  key: 24,
  name: "AddPartitionsToTxn",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 3,
  request: struct({ ...PRODUCER_FIELDS, topics: TOPIC_PARTITIONS }),
  response: PARTITION_ERRORS_RESPONSE,
} as const satisfies Api;

/** Adds a consumer group to a transaction, and opens it if necessary. */
export const ADD_OFFSETS_TO_TXN = {
  key: 25,
  name: "AddOffsetsToTxn",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 3,
  request: struct({ ...PRODUCER_FIELDS, groupId: string }),
  response: ERROR_RESPONSE,
} as const satisfies Api;

/** Commits or aborts a transaction. */
export const END_TXN = {
  key: 26,
  name: "EndTxn",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 3,
  request: struct({ ...PRODUCER_FIELDS, committed: boolean }),
  response: ERROR_RESPONSE,
} as const satisfies Api;

/** Stores offsets that take effect when the transaction commits. */
export const TXN_OFFSET_COMMIT = {
  key: 28,
  name: "TxnOffsetCommit",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 3,
  request: struct({
    transactionalId: string,
    groupId: string,
    producerId: id64,
    producerEpoch: int16,
    generationId: since(3, optionalInt32),
    memberId: since(3, string),
    groupInstanceId: since(3, nullableString),
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(2, optionalInt32),
        metadata: nullableString,
      }),
    }),
  }),
  response: PARTITION_ERRORS_RESPONSE,
} as const satisfies Api;

/** Describes the producers of partitions. */
export const DESCRIBE_PRODUCERS = {
  key: 61,
  name: "DescribeProducers",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({ topics: TOPIC_PARTITIONS }),
  response: struct({
    throttleTimeMs: int32,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
        errorCode: int16,
        errorMessage: nullableString,
        activeProducers: arrayOf({
          producerId: id64,
          producerEpoch: int32,
          lastSequence: optionalInt32,
          lastTimestamp: optionalInt64,
          coordinatorEpoch: optionalInt32,
          currentTxnStartOffset: optionalInt64,
        }),
      }),
    }),
  }),
} as const satisfies Api;

/** Describes the state of transactional IDs. */
export const DESCRIBE_TRANSACTIONS = {
  key: 65,
  name: "DescribeTransactions",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: 0,
  request: struct({ transactionalIds: array(string) }),
  response: struct({
    throttleTimeMs: int32,
    transactionStates: arrayOf({
      errorCode: int16,
      transactionalId: string,
      transactionState: string,
      transactionTimeoutMs: int32,
      transactionStartTimeMs: optionalInt64,
      producerId: id64,
      producerEpoch: int16,
      topics: TOPIC_PARTITIONS,
    }),
  }),
} as const satisfies Api;

/** Lists the transactional IDs that a broker coordinates. */
export const LIST_TRANSACTIONS = {
  key: 66,
  name: "ListTransactions",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 0,
  request: struct({
    stateFilters: array(string),
    producerIdFilters: array(id64),
    durationFilter: since(1, optionalInt64),
    transactionalIdPattern: since(2, string),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: int16,
    unknownStateFilters: array(string),
    transactionStates: arrayOf({
      transactionalId: string,
      producerId: id64,
      transactionState: string,
    }),
  }),
} as const satisfies Api;
