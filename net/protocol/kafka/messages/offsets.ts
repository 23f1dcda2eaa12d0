/** The messages that store and read the offsets of consumer groups. */
import {
  type Api,
  array,
  arrayOf,
  boolean,
  int16,
  int32,
  int64,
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

/** The first version of OffsetCommit and OffsetFetch that has topic IDs. */
const OFFSET_TOPIC_ID_VERSION = 10;

const TOPIC_FIELDS = {
  name: until(OFFSET_TOPIC_ID_VERSION - 1, string),
  topicId: since(OFFSET_TOPIC_ID_VERSION, uuid),
};

const PARTITION_ERRORS = arrayOf({
  ...TOPIC_FIELDS,
  partitions: arrayOf({
    partitionIndex: int32,
    errorCode: int16,
  }),
});

/** The requested partitions. Null selects all that have an offset. */
const REQUESTED_OFFSETS = nullableArray(struct({
  ...TOPIC_FIELDS,
  partitionIndexes: array(int32),
}));

const FETCHED_OFFSETS = arrayOf({
  ...TOPIC_FIELDS,
  partitions: arrayOf({
    partitionIndex: int32,
    committedOffset: optionalInt64,
    committedLeaderEpoch: since(5, optionalInt32),
    metadata: withDefault(nullableString, ""),
    errorCode: int16,
  }),
});

/** Stores offsets. */
export const OFFSET_COMMIT = {
  key: 8,
  name: "OffsetCommit",
  versionMin: 0,
  versionMax: 10,
  flexibleVersionMin: 8,
  request: struct({
    groupId: string,
    generationId: since(1, optionalInt32),
    memberId: since(1, string),
    groupInstanceId: since(7, nullableString),
    retentionTimeMs: since(2, until(4, optionalInt64)),
    topics: arrayOf({
      ...TOPIC_FIELDS,
      partitions: arrayOf({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(6, optionalInt32),
        commitTimestamp: since(1, until(1, optionalInt64)),
        metadata: nullableString,
      }),
    }),
  }),
  response: struct({
    throttleTimeMs: since(3, int32),
    topics: PARTITION_ERRORS,
  }),
} as const satisfies Api;

/** Reads the offsets of one group or, from version 8 on, of several. */
export const OFFSET_FETCH = {
  key: 9,
  name: "OffsetFetch",
  versionMin: 0,
  versionMax: 10,
  flexibleVersionMin: 6,
  request: struct({
    groupId: until(7, string),
    topics: until(7, REQUESTED_OFFSETS),
    groups: since(
      8,
      arrayOf({
        groupId: string,
        memberId: since(9, nullableString),
        memberEpoch: since(9, optionalInt32),
        topics: REQUESTED_OFFSETS,
      }),
    ),
    requireStable: since(7, boolean),
  }),
  response: struct({
    throttleTimeMs: since(3, int32),
    topics: until(7, FETCHED_OFFSETS),
    errorCode: since(2, until(7, int16)),
    groups: since(
      8,
      arrayOf({
        groupId: string,
        topics: FETCHED_OFFSETS,
        errorCode: int16,
      }),
    ),
  }),
} as const satisfies Api;

/** Deletes offsets. */
export const OFFSET_DELETE = {
  key: 47,
  name: "OffsetDelete",
  versionMin: 0,
  versionMax: 0,
  flexibleVersionMin: Infinity,
  request: struct({
    groupId: string,
    topics: arrayOf({
      name: string,
      partitions: arrayOf({
        partitionIndex: int32,
      }),
    }),
  }),
  response: struct({
    errorCode: int16,
    throttleTimeMs: int32,
    topics: PARTITION_ERRORS,
  }),
} as const satisfies Api;
