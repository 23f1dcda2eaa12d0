/** Reads the consumer groups of a Kafka cluster, with their offsets. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { decodeSubscription } from "../../../../core/kafka/consumer_protocol.ts";
import { describeKafkaPartition } from "../../../../core/text/vocabulary.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import type {
  ClusterMetadata,
  TopicPartition,
} from "../../../../net/kafka_client/types.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { CONSUMER_GROUP_DESCRIBE } from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import {
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import { DESCRIBE_SHARE_GROUP_OFFSETS } from "../../../../net/protocol/kafka/messages/share_groups.ts";
import type { Clusters } from "./types.ts";

/** The offset that a group has committed on the source. */
export interface SourceOffset extends TopicPartition {
  /** The offset, or -1 if the first commit is still part of an open transaction. */
  readonly offset: number;
  readonly metadata: string;
  /** The leader epoch of the last record that it has read, or -1. */
  readonly leaderEpoch: number;
  /** Whether no open transaction may replace it. */
  readonly isStable: boolean;
}

/** A group of the source. */
export interface SourceGroup {
  readonly name: string;
  /** The protocol type, such as "consumer". It is empty if the group never had members. */
  readonly type: string;
  /** The state, such as "Empty", or "" if the broker does not report it. */
  readonly state: string;
  /**
   * The topics to which its members subscribe, or in which a share group has progress. It is
   * empty if the source does not show them, as during a rebalance.
   */
  readonly subscribedTopics: readonly string[];
  readonly offsets: readonly SourceOffset[];
  /** The reason why its offsets cannot be read, if they cannot. */
  readonly error: string | undefined;
}

/** The broker that coordinates some groups. */
interface Coordinator extends Pick<Clusters, "source" | "signal"> {
  readonly brokerId: number;
}

/** An element of the response to ListGroups. Old brokers report no state and no type. */
interface ListedGroup {
  readonly groupId: string;
  readonly protocolType: string;
  readonly groupState: string;
  readonly groupType: string;
}

type Members = Pick<SourceGroup, "state" | "subscribedTopics">;
type Offsets = Pick<SourceGroup, "offsets" | "error">;

const GROUPS_PER_REQUEST = 50;
/** The topic whose leaders coordinate the groups. */
const OFFSETS_TOPIC = "__consumer_offsets";
const EMPTY_STATES = ["Empty", "Dead"];

/** Reports whether the state of a group shows that it has no members. */
export function isEmptyState(state: string): boolean {
  return EMPTY_STATES.includes(state);
}

/**
 * Yields the groups in pages. It yields an `unavailable` error for each part of them that is
 * missing because its coordinator does not respond, and continues with the others.
 */
export async function* readGroups(
  { source, signal }: Clusters,
  metadata: ClusterMetadata,
): AsyncGenerator<SourceGroup[] | ProglogError> {
  for (const brokerId of metadata.brokers.keys()) {
    try {
      yield* readCoordinated({ source, signal, brokerId });
    } catch (error) {
      if (!isProglogError(error, "unavailable")) throw error;
      yield missingGroups(`broker ${brokerId}`, error.message);
    }
  }
  // A broker lists only the groups that it coordinates at that moment.
  const [before, after] = [metadata, await source.fetchMetadata(signal)]
    .map(({ topics }) => topics.get(OFFSETS_TOPIC)?.leaderIds ?? []);
  const partition = before!.findIndex((leaderId, index) =>
    !metadata.brokers.has(leaderId) || leaderId !== after![index]
  );
  if (partition >= 0) {
    const reason = "it has no leader, or its leader has just changed";
    yield missingGroups(
      describeKafkaPartition({ topic: OFFSETS_TOPIC, partition }),
      reason,
    );
  }
}

function missingGroups(owner: string, reason: string): ProglogError {
  const message = `The groups of ${owner} are not copied: ${reason}`;
  return new ProglogError("unavailable", message);
}

/** Yields the groups of one coordinator in pages. */
async function* readCoordinated(
  coordinator: Coordinator,
): AsyncGenerator<SourceGroup[]> {
  const { source, ...options } = coordinator;
  const { errorCode, groups } = await source.send(LIST_GROUPS, {}, options);
  if (errorCode !== 0) throw toSourceError(errorCode, "list the groups");
  for (let start = 0; start < groups.length; start += GROUPS_PER_REQUEST) {
    const page = groups.slice(start, start + GROUPS_PER_REQUEST);
    // The state comes first: the offsets of a group that has stopped are then final.
    const members = await describeMembers(coordinator, page);
    const offsets = await readOffsets(
      coordinator,
      page.map((it) => it.groupId),
    );
    yield page.map(({ groupId: name, groupState, protocolType: type }) => {
      const { state = "", subscribedTopics = [] } = members.get(name) ?? {};
      return {
        name,
        type,
        state: groupState || state,
        subscribedTopics,
        ...offsets.get(name)!,
      };
    });
  }
}

/** Describes the groups that may have members. Before Kafka 2.6, the listing lacks their states. */
async function describeMembers(
  coordinator: Coordinator,
  groups: readonly ListedGroup[],
): Promise<Map<string, Members>> {
  const running = groups.filter(({ groupState }) => !isEmptyState(groupState));
  const select = (...types: string[]): string[] =>
    running.filter(({ groupType }) => types.includes(groupType.toLowerCase()))
      .map(({ groupId }) => groupId);
  return new Map([
    ...await describeClassicGroups(coordinator, select("", "classic")),
    ...await describeConsumerGroups(coordinator, select("consumer")),
    ...await describeShareGroups(
      coordinator,
      groups.filter(({ protocolType }) => protocolType === "share"),
    ),
  ]);
}

async function describeClassicGroups(
  { source, ...options }: Coordinator,
  groupIds: string[],
): Promise<[string, Members][]> {
  if (groupIds.length === 0) return [];
  const { groups } = await source.send(DESCRIBE_GROUPS, { groupIds }, options);
  return groups.map(({ groupId, groupState: state, members }) => {
    const topics = members.flatMap(({ metadata }) =>
      decodeSubscription(metadata)?.topics ?? []
    );
    return [groupId, { state, subscribedTopics: [...new Set(topics)] }];
  });
}

async function describeConsumerGroups(
  { source, ...options }: Coordinator,
  groupIds: string[],
): Promise<[string, Members][]> {
  if (groupIds.length === 0) return [];
  const { groups } = await source.send(
    CONSUMER_GROUP_DESCRIBE,
    { groupIds },
    options,
  );
  return groups.map(({ groupId, groupState: state, members }) => {
    // Only the assignment shows the topics that a pattern matches.
    const topics = members.flatMap(({ subscribedTopicNames, assignment }) => [
      ...subscribedTopicNames,
      ...assignment.topicPartitions.map(({ topicName }) => topicName),
    ]);
    return [groupId, { state, subscribedTopics: [...new Set(topics)] }];
  });
}

async function describeShareGroups(
  { source, ...options }: Coordinator,
  listed: readonly ListedGroup[],
): Promise<[string, Members][]> {
  if (listed.length === 0) return [];
  const request = {
    groups: listed.map(({ groupId }) => ({ groupId, topics: null })),
  };
  try {
    const { groups } = await source.send(
      DESCRIBE_SHARE_GROUP_OFFSETS,
      request,
      options,
    );
    return groups.map(({ groupId, topics }) => [
      groupId,
      { state: "", subscribedTopics: topics.map(({ name }) => name) },
    ]);
  } catch (error) {
    // Kafka 4.0 has share groups, but not this request.
    if (isProglogError(error, "invalid_argument")) return [];
    // The response waits for other brokers, and only selects the topics that a note names.
    if (isProglogError(error, "unavailable")) return [];
    throw error;
  }
}

/** Returns the offsets of groups. One that is not stable has its last committed value. */
async function readOffsets(
  coordinator: Coordinator,
  names: readonly string[],
): Promise<Map<string, Offsets>> {
  const stable = await fetchOffsets(coordinator, names, {
    requireStable: true,
  });
  const unstableNames = names.filter((name) =>
    stable.get(name)!.offsets.some(({ isStable }) => !isStable)
  );
  const committed = await fetchOffsets(coordinator, unstableNames, {
    requireStable: false,
  });
  for (const [name, last] of committed) {
    const { offsets, error } = stable.get(name)!;
    const byKey = new Map(last.offsets.map((item) => [toKey(item), item]));
    const complete = (item: SourceOffset): SourceOffset =>
      item.isStable
        ? item
        : { ...byKey.get(toKey(item)) ?? item, isStable: false };
    stable.set(name, { offsets: offsets.map(complete), error });
  }
  return stable;
}

async function fetchOffsets(
  { source, brokerId, signal }: Coordinator,
  names: readonly string[],
  { requireStable }: { readonly requireStable: boolean },
): Promise<Map<string, Offsets>> {
  const results = new Map<string, Offsets>();
  if (names.length === 0) return results;
  const groups = names.map((groupId) => ({ groupId }));
  // Version 2 selects all topics, and later versions than 9 omit their names.
  const options = { brokerId, signal, versionMin: 2, versionMax: 9 };
  const send = (groupId: string) =>
    source.send(OFFSET_FETCH, { groups, groupId, requireStable }, options);
  const response = await send(names[0]!);
  for (const name of names) {
    // Before version 8, a request has one group.
    const { errorCode, topics } =
      response.groups.find(({ groupId }) => groupId === name) ??
        (name === names[0] ? response : await send(name));
    const error = errorCode && errorCode !== KAFKA_ERROR.GROUP_ID_NOT_FOUND
      ? toSourceError(errorCode, "read the group's offsets")
      : undefined;
    if (error?.code === "unavailable") throw error;
    const offsets = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((item) => ({
        topic,
        partition: item.partitionIndex,
        offset: item.committedOffset,
        metadata: item.metadata ?? "",
        leaderEpoch: item.committedLeaderEpoch,
        isStable: item.errorCode === 0,
      }))
    ).filter(({ offset, isStable }) => offset >= 0 || !isStable);
    results.set(name, { offsets, error: error?.message });
  }
  return results;
}

/** Returns a text that identifies a partition. */
export function toKey({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
