/** The messages with which a client finds brokers, leaders and coordinators. */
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
  operations,
  optionalInt32,
  since,
  string,
  struct,
  until,
  uuid,
  withDefault,
} from "../schema.ts";

/** Describes the brokers, and the partitions of topics. */
export const METADATA = {
  key: 3,
  name: "Metadata",
  versionMin: 0,
  versionMax: 13,
  flexibleVersionMin: 9,
  request: struct({
    /** Null selects all topics. In version 0, so does an empty array. */
    topics: nullableArray(struct({
      topicId: since(10, uuid),
      name: nullableString,
    })),
    allowAutoTopicCreation: since(4, withDefault(boolean, true)),
    includeClusterAuthorizedOperations: since(8, until(10, boolean)),
    includeTopicAuthorizedOperations: since(8, boolean),
  }),
  response: struct({
    throttleTimeMs: since(3, int32),
    brokers: arrayOf({
      nodeId: int32,
      host: string,
      port: int32,
      rack: since(1, nullableString),
    }),
    clusterId: since(2, nullableString),
    controllerId: since(1, optionalInt32),
    topics: arrayOf({
      errorCode: int16,
      /** The topic's name. It may be null only from version 12 on. */
      name: nullableString,
      topicId: since(10, uuid),
      isInternal: since(1, boolean),
      partitions: arrayOf({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: optionalInt32,
        leaderEpoch: since(7, optionalInt32),
        replicaNodes: array(int32),
        isrNodes: array(int32),
        offlineReplicas: since(5, array(int32)),
      }),
      topicAuthorizedOperations: since(8, operations),
    }),
    clusterAuthorizedOperations: since(8, until(10, operations)),
    errorCode: since(13, int16),
  }),
} as const satisfies Api;

/** Finds the broker that coordinates a group (key type 0) or a transaction (1). */
export const FIND_COORDINATOR = {
  key: 10,
  name: "FindCoordinator",
  versionMin: 0,
  versionMax: 6,
  flexibleVersionMin: 3,
  request: struct({
    key: until(3, string),
    keyType: since(1, int8),
    coordinatorKeys: since(4, array(string)),
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    errorCode: until(3, int16),
    errorMessage: since(1, until(3, nullableString)),
    nodeId: until(3, optionalInt32),
    host: until(3, string),
    port: until(3, optionalInt32),
    coordinators: since(
      4,
      arrayOf({
        key: string,
        nodeId: optionalInt32,
        host: string,
        port: optionalInt32,
        errorCode: int16,
        errorMessage: nullableString,
      }),
    ),
  }),
} as const satisfies Api;

/** Describes the brokers. */
export const DESCRIBE_CLUSTER = {
  key: 60,
  name: "DescribeCluster",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 0,
  request: struct({
    includeClusterAuthorizedOperations: boolean,
    endpointType: since(1, withDefault(int8, 1)),
    includeFencedBrokers: since(2, boolean),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: int16,
    errorMessage: nullableString,
    endpointType: since(1, withDefault(int8, 1)),
    clusterId: string,
    controllerId: optionalInt32,
    brokers: arrayOf({
      brokerId: int32,
      host: string,
      port: int32,
      rack: nullableString,
      isFenced: since(2, boolean),
    }),
    clusterAuthorizedOperations: operations,
  }),
} as const satisfies Api;
