/** The messages that create, grow, configure and delete topics. */
import {
  type Api,
  array,
  arrayOf,
  boolean,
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
  until,
  uuid,
  withDefault,
} from "../schema.ts";

const ALTER_RESPONSE_FIELDS = {
  throttleTimeMs: int32,
  results: arrayOf({
    errorCode: int16,
    errorMessage: nullableString,
    resourceType: int8,
    resourceName: string,
  }),
} as const;

/** Creates topics. */
export const CREATE_TOPICS = {
  key: 19,
  name: "CreateTopics",
  versionMin: 0,
  versionMax: 7,
  flexibleVersionMin: 5,
  request: struct({
    topics: arrayOf({
      name: string,
      numPartitions: optionalInt32,
      replicationFactor: withDefault(int16, -1),
      assignments: arrayOf({
        partitionIndex: int32,
        brokerIds: array(int32),
      }),
      configs: arrayOf({
        name: string,
        value: nullableString,
      }),
    }),
    timeoutMs: int32,
    validateOnly: since(1, boolean),
  }),
  response: struct({
    throttleTimeMs: since(2, int32),
    topics: arrayOf({
      name: string,
      topicId: since(7, uuid),
      errorCode: int16,
      errorMessage: since(1, nullableString),
      numPartitions: since(5, optionalInt32),
      replicationFactor: since(5, withDefault(int16, -1)),
      configs: since(
        5,
        nullableArray(struct({
          name: string,
          value: nullableString,
          readOnly: boolean,
          configSource: int8,
          isSensitive: boolean,
        })),
      ),
    }),
  }),
} as const satisfies Api;

/** Adds partitions to topics. */
export const CREATE_PARTITIONS = {
  key: 37,
  name: "CreatePartitions",
  versionMin: 0,
  versionMax: 3,
  flexibleVersionMin: 2,
  request: struct({
    topics: arrayOf({
      name: string,
      count: int32,
      assignments: nullableArray(struct({
        brokerIds: array(int32),
      })),
    }),
    timeoutMs: int32,
    validateOnly: boolean,
  }),
  response: struct({
    throttleTimeMs: int32,
    results: arrayOf({
      name: string,
      errorCode: int16,
      errorMessage: nullableString,
    }),
  }),
} as const satisfies Api;

/** Deletes topics by name or, from version 6 on, by ID. */
export const DELETE_TOPICS = {
  key: 20,
  name: "DeleteTopics",
  versionMin: 0,
  versionMax: 6,
  flexibleVersionMin: 4,
  request: struct({
    topics: since(
      6,
      arrayOf({
        name: nullableString,
        topicId: uuid,
      }),
    ),
    topicNames: until(5, array(string)),
    timeoutMs: int32,
  }),
  response: struct({
    throttleTimeMs: since(1, int32),
    results: arrayOf({
      name: nullableString,
      topicId: since(6, uuid),
      errorCode: int16,
      errorMessage: since(5, nullableString),
    }),
  }),
} as const satisfies Api;

/** Lists the settings of topics, brokers and other resources. */
export const DESCRIBE_CONFIGS = {
  key: 32,
  name: "DescribeConfigs",
  versionMin: 0,
  versionMax: 4,
  flexibleVersionMin: 4,
  request: struct({
    resources: arrayOf({
      resourceType: int8,
      resourceName: string,
      configurationKeys: nullableArray(string),
    }),
    includeSynonyms: since(1, boolean),
    includeDocumentation: since(3, boolean),
  }),
  response: struct({
    throttleTimeMs: int32,
    results: arrayOf({
      errorCode: int16,
      errorMessage: nullableString,
      resourceType: int8,
      resourceName: string,
      configs: arrayOf({
        name: string,
        value: nullableString,
        readOnly: boolean,
        isDefault: until(0, boolean),
        configSource: since(1, int8),
        isSensitive: boolean,
        synonyms: since(
          1,
          arrayOf({
            name: string,
            value: nullableString,
            source: int8,
          }),
        ),
        configType: since(3, int8),
        documentation: since(3, nullableString),
      }),
    }),
  }),
} as const satisfies Api;

/** Replaces all settings of resources. */
export const ALTER_CONFIGS = {
  key: 33,
  name: "AlterConfigs",
  versionMin: 0,
  versionMax: 2,
  flexibleVersionMin: 2,
  request: struct({
    resources: arrayOf({
      resourceType: int8,
      resourceName: string,
      configs: arrayOf({
        name: string,
        value: nullableString,
      }),
    }),
    validateOnly: boolean,
  }),
  response: struct(ALTER_RESPONSE_FIELDS),
} as const satisfies Api;

/** Changes single settings of resources. */
export const INCREMENTAL_ALTER_CONFIGS = {
  key: 44,
  name: "IncrementalAlterConfigs",
  versionMin: 0,
  versionMax: 1,
  flexibleVersionMin: 1,
  request: struct({
    resources: arrayOf({
      resourceType: int8,
      resourceName: string,
      configs: arrayOf({
        name: string,
        configOperation: int8,
        value: nullableString,
      }),
    }),
    validateOnly: boolean,
  }),
  response: struct(ALTER_RESPONSE_FIELDS),
} as const satisfies Api;

/** Reports the sizes of the partitions on one broker. Null selects all topics. */
export const DESCRIBE_LOG_DIRS = {
  key: 35,
  name: "DescribeLogDirs",
  versionMin: 0,
  versionMax: 5,
  flexibleVersionMin: 2,
  request: struct({
    topics: nullableArray(
      struct({ name: string, partitionIndexes: array(int32) }),
    ),
  }),
  response: struct({
    throttleTimeMs: int32,
    errorCode: since(3, int16),
    results: arrayOf({
      errorCode: int16,
      logDir: string,
      topics: arrayOf({
        name: string,
        partitions: arrayOf({
          partitionIndex: int32,
          sizeBytes: int64,
          offsetLag: int64,
          isFuture: boolean,
        }),
      }),
      totalBytes: since(4, optionalInt64),
      usableBytes: since(4, optionalInt64),
      isCordoned: since(5, boolean),
    }),
  }),
} as const satisfies Api;
