/** Reads the consumer groups of a Kafka cluster, with their offsets. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import type {
  ClusterMetadata,
  TopicPartition,
} from "../../../../net/kafka_client/types.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import {
  DESCRIBE_GROUPS,
  LIST_GROUPS,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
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
  readonly offsets: readonly SourceOffset[];
  /** The reason why its offsets cannot be read, if they cannot. */
  readonly error: string | undefined;
}

/** The broker that coordinates some groups. */
interface Coordinator extends Pick<Clusters, "source" | "signal"> {
  readonly brokerId: number;
}

type Offsets = Pick<SourceGroup, "offsets" | "error">;

const GROUPS_PER_REQUEST = 50;
/** The topic whose leaders coordinate the groups. */
const OFFSETS_TOPIC = "__consumer_offsets";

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
    yield missingGroups(`${OFFSETS_TOPIC}/${partition}`, reason);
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
    const states = await describeStates(
      coordinator,
      page.filter(({ groupState }) => !groupState).map((it) => it.groupId),
    );
    const offsets = await readOffsets(
      coordinator,
      page.map((it) => it.groupId),
    );
    yield page.map(({ groupId: name, groupState, protocolType: type }) => {
      const state = groupState || (states.get(name) ?? "");
      return { name, type, state, ...offsets.get(name)! };
    });
  }
}

/** Returns the states of groups. Before Kafka 2.6, the listing lacks them. */
async function describeStates(
  { source, ...options }: Coordinator,
  groupIds: string[],
): Promise<Map<string, string>> {
  if (groupIds.length === 0) return new Map();
  const { groups } = await source.send(DESCRIBE_GROUPS, { groupIds }, options);
  return new Map(
    groups.map(({ groupId, groupState }) => [groupId, groupState]),
  );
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
    const { errorCode, topics } = response.groups.find(({ groupId }) =>
      groupId === name
    ) ??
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
