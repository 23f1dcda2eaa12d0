/**
 * The server-side assignors of the consumer group protocol (KIP-848). They are
 * pure functions that compute a group's target assignment.
 */
import { type AssignorMember, NO_OWNER, type TopicPool } from "./types.ts";
import { assignUniformly } from "./uniform.ts";

/** The names of the assignors. The first is the default. */
export const ASSIGNOR_NAMES = ["uniform", "range"] as const;

/** A valid value of `group.remote.assignor`. */
export type AssignorName = typeof ASSIGNOR_NAMES[number];

/** Reports whether an assignor has the given name. */
export function isAssignorName(name: string): name is AssignorName {
  return ASSIGNOR_NAMES.some((known) => known === name);
}

/**
 * Assigns each partition of the subscribed topics to one subscriber, and returns
 * the partitions by member ID and topic, in ascending order. Every member has an
 * entry. Topics that `partitionCounts` lacks are ignored.
 */
export function assign(
  name: AssignorName,
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<string, number>,
): Map<string, Map<string, number[]>> {
  const sorted = members.toSorted(compareMembers);
  const pools = poolTopics(sorted, partitionCounts);
  if (name === "range") pools.forEach(assignRanges);
  else assignUniformly(pools, sorted);
  return groupByMember(pools, sorted);
}

/** Orders static members first, by instance ID, so that a restart keeps their ranges. */
function compareMembers(a: AssignorMember, b: AssignorMember): number {
  if (!a.instanceId !== !b.instanceId) return a.instanceId ? -1 : 1;
  return (a.instanceId || a.id) < (b.instanceId || b.id) ? -1 : 1;
}

/** A node of a trie whose paths are the sets of subscribers. */
interface SubscriberSet {
  readonly parent?: SubscriberSet;
  /** The members that this set adds to its parent. */
  readonly added: readonly number[];
  lastChild?: SubscriberSet;
}

/** Groups the topics by their subscribers, using partition refinement. */
function poolTopics(
  members: readonly AssignorMember[],
  partitionCounts: ReadonlyMap<string, number>,
): TopicPool[] {
  const root: SubscriberSet = { added: [] };
  const sets = new Map<string, SubscriberSet>();
  const subscriptions = Map.groupBy(members.keys(), (i) => members[i]?.topics);
  for (const [topics = [], added] of subscriptions) {
    for (const topic of topics) {
      const parent = sets.get(topic) ?? root;
      if (parent.added === added) continue;
      if (parent.lastChild?.added !== added) {
        parent.lastChild = { parent, added };
      }
      sets.set(topic, parent.lastChild);
    }
  }
  const pools = new Map<SubscriberSet, TopicPool>();
  for (const [name, set] of sets) {
    const count = partitionCounts.get(name) ?? 0;
    if (count === 0) continue;
    const pool = pools.get(set) ??
      { topics: [], subscribers: listMembers(set) };
    pools.set(set, pool);
    pool.topics.push({ name, owners: new Array(count).fill(NO_OWNER) });
  }
  return [...pools.values()];
}

function listMembers(set: SubscriberSet): number[] {
  const members: number[] = [];
  for (let node = set; node.parent !== undefined; node = node.parent) {
    members.push(...node.added);
  }
  return members.sort((a, b) => a - b);
}

/**
 * Gives each subscriber a contiguous range of each topic. Topics with the same
 * subscribers and partition count are therefore co-partitioned. As in Kafka, the
 * ranges depend only on the order of the members, not on the previous assignment.
 */
function assignRanges({ topics, subscribers }: TopicPool): void {
  for (const { owners } of topics) {
    const quota = Math.floor(owners.length / subscribers.length);
    const remainder = owners.length % subscribers.length;
    let start = 0;
    for (const [rank, member] of subscribers.entries()) {
      const end = start + quota + (rank < remainder ? 1 : 0);
      owners.fill(member, start, end);
      if (end === owners.length) break;
      start = end;
    }
  }
}

function groupByMember(
  pools: readonly TopicPool[],
  members: readonly AssignorMember[],
): Map<string, Map<string, number[]>> {
  const result = new Map(
    members.map(({ id }) => [id, new Map<string, number[]>()]),
  );
  const assignments = [...result.values()];
  for (const { name, owners } of pools.flatMap((pool) => pool.topics)) {
    owners.forEach((owner, partition) => {
      const partitions = assignments[owner]?.get(name);
      if (partitions === undefined) assignments[owner]?.set(name, [partition]);
      else partitions.push(partition);
    });
  }
  return result;
}
