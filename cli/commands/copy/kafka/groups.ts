/** Copies the offsets of consumer groups. The target protects those that have moved. */
import { isProglogError } from "../../../../core/errors.ts";
import { toSourceError } from "../../../../net/kafka_client/errors.ts";
import { listEnds } from "../../../../net/kafka_client/list_ends.ts";
import type { TopicPartition } from "../../../../net/kafka_client/types.ts";
import { KAFKA_ERROR } from "../../../../net/protocol/kafka/error_codes.ts";
import { LIST_GROUPS } from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_FETCH } from "../../../../net/protocol/kafka/messages/offsets.ts";
import type { Clusters, CopiedTopic, Problem } from "./types.ts";

/** A consumer group that has offsets in the copied topics. */
export interface CopiedGroup {
  readonly name: string;
  /** "behind" if an offset waits, and "moved" if the group is in use on the target. */
  readonly state: "current" | "behind" | "moved";
  /** Whether it has members on the source, which must stop before it moves. */
  readonly hasMembers: boolean;
}

/** The groups of one call of `copyGroups`, and their problems. */
export interface CopiedGroups {
  readonly groups: CopiedGroup[];
  readonly problems: Problem[];
}

/** The offsets that each group had on the source at the previous call of `copyGroups`. */
export type GroupHistory = Map<string, readonly Offset[]>;

/** An offset on the source. It is -1 while an open transaction may replace it. */
type Offset = TopicPartition & { offset: number; metadata: string };

const GROUPS_PER_REQUEST = 50;
/** The notices for the groups of a protocol type. */
const NOTICES = new Map([
  ["share", "The progress of a share group cannot be copied"],
  ["streams", "On the target, the application needs group.protocol=classic"],
]);
const DIVERGED =
  "It has moved, but is still used on the source; stop its consumers there";

/** Copies the offsets that all groups have in `topics`. */
export async function copyGroups(
  clusters: Clusters,
  topics: readonly CopiedTopic[],
  options: { readonly isDryRun: boolean; readonly history?: GroupHistory },
): Promise<CopiedGroups> {
  const { source, signal } = clusters;
  const dryRun = options.isDryRun;
  const history: GroupHistory = options.history ?? new Map();
  const cluster = await source.fetchMetadata(signal);
  const copied = new Map(topics.map((item) => [item.name, item.nextOffsets]));
  const isCopied = ({ topic, partition, offset }: Offset) =>
    offset >= 0 && offset <= (copied.get(topic)?.[partition] ?? -1);
  const groups: CopiedGroup[] = [];
  const problems: Problem[] = [];
  const report = (name: string, message = "", isBlocking = false): void => {
    if (message) problems.push({ kind: "group", name, message, isBlocking });
  };
  for await (const page of readGroups(clusters, cluster.brokers.keys())) {
    const batch = page.flatMap(({ offsets, ...group }) => {
      report(group.name, group.error, true);
      report(group.name, NOTICES.get(group.type));
      const latest = offsets.filter(({ topic }) => copied.has(topic));
      return latest.length === 0 ? [] : { ...group, latest };
    });
    const all = batch.flatMap(({ latest }) => latest);
    const ahead = keepLast(all.filter((offset) => !isCopied(offset)));
    const ends = await listEnds(source, cluster, ahead);
    const endOffsets = new Map(ends.map((end, index) => [
      toKey(ahead[index]!),
      "endOffset" in end ? end.endOffset : Infinity,
    ]));
    // An offset beyond the source's end has no records to wait for.
    const isReady = (item: Offset) =>
      isCopied(item) || item.offset > endOffsets.get(toKey(item))!;
    // The latest offsets of a busy group are always ahead, but its previous ones are not.
    const requests = batch.map(({ name, latest }) => {
      const previous = history.get(name)?.filter(isCopied) ?? [];
      const offsets = keepLast([...previous, ...latest.filter(isReady)])
        .map((item) => ({ ...item, offset: BigInt(item.offset) }));
      return { name, offsets };
    });
    const results = await importGroups(clusters, requests, { dryRun });
    for (const [index, { name, hasMembers, latest }] of batch.entries()) {
      const { isUsed, wasBehind, error } = results[index]!;
      const hasChanged =
        JSON.stringify(history.get(name) ?? latest) !== JSON.stringify(latest);
      history.set(name, latest);
      report(name, error, true);
      if (isUsed && (hasMembers || wasBehind || hasChanged)) {
        report(name, DIVERGED);
      }
      const isCurrent = error === "" && latest.every(isReady);
      const progress = isCurrent ? "current" : "behind";
      groups.push({ name, state: isUsed ? "moved" : progress, hasMembers });
    }
  }
  return { groups: groups.sort((a, b) => a.name < b.name ? -1 : 1), problems };
}

/** Yields the groups of each coordinator in batches, with their stable offsets. */
async function* readGroups(
  { source, signal }: Clusters,
  brokerIds: Iterable<number>,
) {
  for (const brokerId of brokerIds) {
    const options = { brokerId, signal, versionMin: 2, versionMax: 9 };
    const { errorCode, groups } = await source.send(LIST_GROUPS, {}, options);
    if (errorCode !== 0) throw toSourceError(errorCode, "list the groups");
    for (let start = 0; start < groups.length; start += GROUPS_PER_REQUEST) {
      const batch = groups.slice(start, start + GROUPS_PER_REQUEST);
      const request = { groups: batch, requireStable: true };
      const fetchOffsets = (groupId: string) =>
        source.send(OFFSET_FETCH, { ...request, groupId }, options);
      const all = (await fetchOffsets(batch[0]!.groupId)).groups;
      const page = [];
      for (const { groupId: name, groupState, protocolType: type } of batch) {
        // Before version 8, a request has one group.
        const found = all.find(({ groupId }) => groupId === name);
        const { errorCode, topics } = found ?? await fetchOffsets(name);
        const error = errorCode && errorCode !== KAFKA_ERROR.GROUP_ID_NOT_FOUND
          ? toSourceError(errorCode, "read the group's offsets")
          : undefined;
        if (error?.code === "unavailable") throw error;
        const offsets = topics.flatMap(({ name: topic, partitions }) =>
          partitions.flatMap((item) => {
            const { partitionIndex: partition, committedOffset: offset } = item;
            if (offset < 0 && item.errorCode === 0) return [];
            return { topic, partition, offset, metadata: item.metadata ?? "" };
          })
        );
        const hasMembers = !["", "Empty", "Dead"].includes(groupState);
        page.push({ name, type, hasMembers, offsets, error: error?.message });
      }
      yield page;
    }
  }
}

/** Imports groups. A denial rejects a whole request, so it then tries each group alone. */
async function importGroups(
  clusters: Clusters,
  groups: { name: string }[],
  { dryRun }: { readonly dryRun: boolean },
): Promise<{ isUsed?: boolean; wasBehind?: boolean; error: string }[]> {
  try {
    return (await clusters.target.groups.importOffsets({ groups, dryRun }))
      .results;
  } catch (error) {
    if (!isProglogError(error, "permission_denied")) throw error;
    if (groups.length <= 1) return [{ error: error.message }];
    const each = groups.map((one) => importGroups(clusters, [one], { dryRun }));
    return (await Promise.all(each)).flat();
  }
}

/** Returns the last offset of each partition. */
function keepLast(offsets: readonly Offset[]): Offset[] {
  return [...new Map(offsets.map((item) => [toKey(item), item])).values()];
}

function toKey({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
