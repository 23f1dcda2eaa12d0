/** Builds the requests that several scenarios send, in a form that suits every version. */
import type { Message } from "../codec.ts";
import { HANG_TIMEOUT_MS as timeoutMs } from "../connection.ts";

/** The largest offset or timestamp. */
export const INT64_MAX = 2n ** 63n - 1n;

/** Returns a Produce request for one topic. */
export function produceRequest(
  name: string,
  partitionData: Message,
  rest = {},
): Message {
  return {
    acks: -1,
    timeoutMs,
    topicData: { name, topicId: name, partitionData },
    ...rest,
  };
}

/** Returns a Fetch request for one topic. */
export function fetchRequest(
  topic: string,
  entries: Message,
  rest = {},
): Message {
  const partitions = [entries].flat().map((entry) => ({
    partitionMaxBytes: 1 << 20,
    ...entry,
  }));
  return { topics: { topic, topicId: topic, partitions }, ...rest };
}

/** Returns a ListOffsets request for one topic. */
export function listOffsetsRequest(
  name: string,
  partitions: Message,
  rest = {},
): Message {
  return { replicaId: -1, timeoutMs, topics: { name, partitions }, ...rest };
}

/** Returns an OffsetCommit or TxnOffsetCommit request for one partition. */
export function commitRequest(
  sender: Message,
  partition: Message = {},
  name = "$t",
): Message {
  return {
    ...sender,
    topics: {
      name,
      topicId: name,
      partitions: { committedOffset: 1, ...partition },
    },
  };
}

/** Returns an OffsetFetch request for partitions 0, 1 and 9 of each topic, or for all topics. */
export function offsetFetchRequest(
  groupId: string,
  names: readonly string[] | null = ["$t"],
  member = {},
): Message {
  const topics = names &&
    names.map((name) => ({ name, partitionIndexes: [0, 1, 9] }));
  return {
    groupId,
    topics,
    groups: {
      groupId,
      ...member,
      topics: topics &&
        topics.map((topic) => ({ ...topic, topicId: topic.name })),
    },
  };
}

/** Returns a case name that lists the fields of a request. */
export function describeFields(fields: Message): string {
  return Object.entries(fields).map(([key, value]) => `${key}=${value}`).join(
    " ",
  );
}
