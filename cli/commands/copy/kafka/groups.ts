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
): Promise<{ groups: CopiedGroup[]; problems: Problem[] }> {
  const { source, target, signal } = clusters;
  const { isDryRun: dryRun, history = new Map() as GroupHistory } = options;
  const cluster = await source.fetchMetadata(signal);
  const copied = new Map(topics.map((item) => [item.name, item.nextOffsets]));
  const isCopied = ({ topic, partition, offset }: Offset) =>
    offset >= 0 && offset <= (copied.get(topic)?.[partition] ?? -1);
  const groups: CopiedGroup[] = [];
  const problems: Problem[] = [];
  const report = (name: string, message = "", isBlocking = false) =>
    message && problems.push({ kind: "group", name, message, isBlocking });
  for await (const page of readGroups(clusters, cluster.brokers.keys())) {
    const batch = page.flatMap(({ offsets, ...group }) => {
      report(group.name, group.error, true);
      report(group.name, NOTICES.get(group.protocolType));
      const latest = offsets.filter(({ topic }) => copied.has(topic));
      return latest.length === 0 ? [] : { ...group, latest };
    });
    const ahead = batch.flatMap(({ latest }) => latest).filter((offset) =>
      !isCopied(offset)
    );
    const distinct = keepLast(ahead);
    const ends = await listEnds(source, cluster, distinct);
    const endOffsets = new Map(ends.map((end, index) => [
      toKey(distinct[index]!),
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
    const store = async (groups: typeof requests) =>
      (await target.groups.importOffsets({ groups, dryRun })).results;
    // A denial rejects a whole request, but must not stop the other groups.
    const results = await store(requests).catch((error) => {
      toDenied(error);
      return Promise.all(
        requests.map((one) =>
          store([one]).then(([result]) => result, toDenied)
        ),
      );
    });
    for (const [index, { name, hasMembers, latest }] of batch.entries()) {
      const { isUsed, wasBehind, error } = results[index]!;
      const hasChanged =
        JSON.stringify(history.get(name) ?? latest) !== JSON.stringify(latest);
      history.set(name, latest);
      report(name, error, true);
      if (isUsed && (hasMembers || wasBehind || hasChanged)) {
        report(name, DIVERGED);
      }
      const state = error === "" && latest.every(isReady)
        ? "current"
        : "behind";
      groups.push({ name, state: isUsed ? "moved" : state, hasMembers });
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
      const fetch = (groupId: string) =>
        source.send(OFFSET_FETCH, {
          groupId,
          groups: batch,
          requireStable: true,
        }, options);
      const all = (await fetch(batch[0]!.groupId)).groups;
      yield await Promise.all(batch.map(async (group) => {
        const { groupId: name, groupState, protocolType } = group;
        // Before version 8, a request has one group.
        const { errorCode, topics } = all.find(({ groupId }) =>
          groupId === name
        ) ?? await fetch(name);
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
        return {
          name,
          protocolType,
          hasMembers,
          offsets,
          error: error?.message,
        };
      }));
    }
  }
}

/** Converts a denial to the result of an import. Throws any other error. */
function toDenied(error: unknown) {
  if (!isProglogError(error, "permission_denied")) throw error;
  return { isUsed: false, wasBehind: false, error: error.message };
}

/** Returns the last offset of each partition. */
function keepLast(offsets: readonly Offset[]): Offset[] {
  return [...new Map(offsets.map((item) => [toKey(item), item])).values()];
}

function toKey({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
