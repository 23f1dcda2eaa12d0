/** Immutable sets of partitions. */
import type { Assignment } from "../consumer_protocol.ts";
import type { NamedPartitions, TopicFinder, TopicPartitions } from "./types.ts";

/** A partition in the assignment or the target of a member. */
export interface Partition {
  readonly topicId: number;
  readonly topic: string;
  readonly index: number;
  /** The member epoch in which the partition was assigned, or 0 in a target. */
  readonly epoch: number;
}

/** Partitions by the result of `partitionKey`. */
export type PartitionSet = ReadonlyMap<number, Partition>;

/** Reports whether a member says that it consumes a partition. */
export type OwnershipTest = (partition: Partition) => boolean;

/** The empty set. */
export const NO_PARTITIONS: PartitionSet = new Map();

/** A bound on the index of a partition. */
const KEYS_PER_TOPIC = 2 ** 20;

/** Returns a number that identifies a partition, whatever the name of its topic. */
export function partitionKey({ topicId, index }: Partition): number {
  return topicId * KEYS_PER_TOPIC + index;
}

/** Returns the set of the given partitions. */
export function toPartitionSet(partitions: readonly Partition[]): PartitionSet {
  return new Map(partitions.map((each) => [partitionKey(each), each]));
}

/**
 * Reports whether a set has a partition under the same topic name. The partitions
 * of a renamed topic are therefore revoked and assigned again.
 */
export function contains(set: PartitionSet, partition: Partition): boolean {
  return set.get(partitionKey(partition))?.topic === partition.topic;
}

/** Returns the partitions of `set` that `other` lacks. */
export function subtract(set: PartitionSet, other: PartitionSet): Partition[] {
  return [...set.values()].filter((each) => !contains(other, each));
}

/** Reports whether two sets have the same partitions. */
export function equalPartitions(a: PartitionSet, b: PartitionSet): boolean {
  return a.size === b.size && a.values().every((each) => contains(b, each));
}

/** Returns the indexes of each topic in ascending order. */
export function groupByTopic(
  partitions: Iterable<Partition>,
): NamedPartitions[] {
  const byId = Map.groupBy(partitions, ({ topicId }) => topicId);
  return Array.from(byId, ([topicId, list]) => ({
    topicId,
    topic: list[0]!.topic,
    partitions: list.map(({ index }) => index).sort((a, b) => a - b),
  }));
}

/** Returns those of the named partitions that exist. */
export function resolvePartitions(
  assignments: readonly Assignment[],
  findTopic: TopicFinder,
): PartitionSet {
  return toPartitionSet(assignments.flatMap(({ topic, partitions }) => {
    const found = findTopic(topic);
    if (found === undefined) return [];
    return partitions.filter((index) => index < found.partitionCount)
      .map((index) => ({ topicId: found.id, topic, index, epoch: 0 }));
  }));
}

/** Returns the test for partitions that a member lists by topic ID or by name. */
export function createOwnershipTest(
  owned: readonly (TopicPartitions | Assignment)[],
): OwnershipTest {
  const byTopic = new Map<number | string, Set<number>>();
  for (const item of owned) {
    const key = "topicId" in item ? item.topicId : item.topic;
    const indexes = byTopic.get(key) ?? new Set();
    for (const index of item.partitions) indexes.add(index);
    byTopic.set(key, indexes);
  }
  return ({ topicId, topic, index }) =>
    (byTopic.get(topicId) ?? byTopic.get(topic))?.has(index) ?? false;
}
