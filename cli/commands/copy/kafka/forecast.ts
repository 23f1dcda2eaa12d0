/** Foresees, for --dry-run, what a copy from Kafka will delete or change, and what will stop it. */
import { isProglogError } from "../../../../core/errors.ts";
import { isOutage } from "../../../../core/outcomes.ts";
import { forEachConcurrently } from "../../../../core/timing/concurrency.ts";
import { CommittedReader } from "../../../../net/kafka_client/committed_reader.ts";
import { listOffsets } from "../../../../net/kafka_client/list_ends.ts";
import { quoteForShell } from "../../../text/command_line.ts";
import { formatNames } from "../../../text/names.ts";
import { formatRecordCount } from "../../../text/units.ts";
import type { ClusterCopy } from "./cluster_copy.ts";
import type { PartitionCopy } from "./partition_copy.ts";
import { RELEASE } from "./retention.ts";
import { toKey } from "./source_groups.ts";
import { CONCURRENCY, type TopicCopy } from "./topic_copy.ts";
import { RESTORE_REPLICAS } from "./topic_messages.ts";
import { getTombstoneMs, hasSizeLimit } from "./topic_settings.ts";
import type { Problem } from "./types.ts";

/** The actions that a copy needs on an existing topic of the target. */
const ACTIONS = ["admin", "produce", "consume"] as const;

const UNREPLICATED =
  `The source has not replicated its newest records. ${RESTORE_REPLICAS}`;
const MAY_COMPACT =
  "Compaction may remove superseded records before a group has read them. Without `--include deletions`, it waits for the groups";
const MAY_EXCEED_SIZE =
  "After the verdict, retention may delete records at once, because the target counts retention.bytes before compression. To see how many, copy without `--include deletions`, and run `proglog topics release TOPIC --dry-run`";

/** Returns the problems and notices of all open topics. It changes nothing. */
export async function forecast(copy: ClusterCopy): Promise<Problem[]> {
  const problems: Problem[] = [];
  await copy.forEachTopic(async (topic) => {
    const add = (messages: readonly string[], isBlocking: boolean): void => {
      for (const message of messages) {
        problems.push({ kind: "topic", name: topic.name, message, isBlocking });
      }
    };
    const obstacles = [
      ...await findMissingGrants(topic),
      ...await findUnreadable(copy, topic),
    ];
    add(obstacles, true);
    if (topic.isUnreplicated) add([UNREPLICATED], false);
    if (obstacles.length === 0) add(await listChanges(copy, topic), false);
  });
  return problems.sort((a, b) => a.name.localeCompare(b.name));
}

async function findMissingGrants(
  { name, target }: TopicCopy,
): Promise<string[]> {
  const resource = { kind: "log", name } as const;
  const messages: string[] = [];
  for (const action of ACTIONS) {
    const { subject, isAllowed } = await target.access
      .explain({ resource, action });
    if (isAllowed) continue;
    const grant = `${quoteForShell(subject)} ${action}:TOPIC`;
    messages.push(
      `The copy lacks a permission on the target; run \`proglog access grant ${grant}\``,
    );
  }
  return messages;
}

/** Reads the next batch of each partition, which is the oldest and so has the oldest format. */
async function findUnreadable(
  { clusters: { source, signal }, metadata }: ClusterCopy,
  { partitions }: TopicCopy,
): Promise<string[]> {
  const reader = new CommittedReader(source);
  const messages: string[] = [];
  await forEachConcurrently(partitions, CONCURRENCY, async (partition) => {
    const { topic, state, nextOffset, ends } = partition;
    if (state !== "copying") return;
    const offset = Math.max(nextOffset, ends.startOffset);
    const position = { topic, partition: partition.partition, offset };
    const options = { waitMs: 0, bytesMax: 1, signal };
    const [result] = await reader.fetch(metadata, [position], options);
    if (!isProglogError(result) || isOutage(result)) return;
    if (result.code !== "offset_out_of_range") messages.push(result.message);
  });
  return messages.sort().slice(0, 1);
}

/** Returns a sentence for each way in which the copy deletes records or changes settings. */
async function listChanges(
  copy: ClusterCopy,
  topic: TopicCopy,
): Promise<string[]> {
  const changes: string[] = [];
  const { settingChanges } = topic;
  if (topic.follows("settings") && settingChanges.length > 0) {
    changes.push(`The copy will change ${settingChanges.join(", ")}`);
  }
  const trimmedCount = await sum(topic, (it) => countTrimmed(copy, topic, it));
  if (trimmedCount > 0) {
    const count = formatRecordCount(trimmedCount);
    changes.push(`The copy will delete up to ${count}, as the source has`);
    changes.push(...await describeLateGroups(copy, topic));
  }
  const expiredCount = await sum(topic, (it) => countExpired(copy, topic, it));
  if (expiredCount > 0) {
    // The target measures ages and sizes in its own way, so the estimate decides nothing.
    const count = formatRecordCount(expiredCount);
    const effect = topic.includes("deletions")
      ? "After the verdict, retention will delete any such records at once, unless a reader still needs them"
      : "Its retention will stay paused if it would delete any";
    changes.push(`Its limits may be exceeded by about ${count}. ${effect}`);
  } else if (topic.includes("deletions") && mayExceedSizeLimit(topic)) {
    changes.push(MAY_EXCEED_SIZE);
  }
  const isCompacted = getTombstoneMs(topic.settings) < Infinity;
  if (isCompacted && topic.includes("deletions")) changes.push(MAY_COMPACT);
  return changes;
}

/** Returns a sentence if the consent to deletions covers records that copied groups have not read. */
async function describeLateGroups(
  copy: ClusterCopy,
  topic: TopicCopy,
): Promise<string[]> {
  if (!topic.includes("deletions")) return [];
  const names = new Set<string>();
  await forEachConcurrently(
    topic.partitions,
    CONCURRENCY,
    async (partition) => {
      if (await countTrimmed(copy, topic, partition) === 0) return;
      const { startOffset } = partition.ends;
      const late = await topic.readers.listLateGroups(partition, startOffset);
      for (const name of late) names.add(name);
    },
  );
  if (names.size === 0) return [];
  return [
    `These groups lose some of those records, unless they have read them on the source since the last copy: ${
      formatNames([...names].sort(), names.size)
    }`,
  ];
}

/** Reports whether a topic has a size limit, and records whose size on the target is unknown. */
function mayExceedSizeLimit(topic: TopicCopy): boolean {
  const configs = topic.follows("settings")
    ? topic.settings.configs
    : topic.targetConfigs;
  return hasSizeLimit(configs) &&
    topic.partitions.some(({ nextOffset, ends }) =>
      nextOffset < ends.stableOffset
    );
}

async function sum(
  { partitions }: TopicCopy,
  count: (partition: PartitionCopy) => Promise<number>,
): Promise<number> {
  let total = 0;
  await forEachConcurrently(partitions, CONCURRENCY, async (partition) => {
    const value = await count(partition);
    total += value;
  });
  return total;
}

/** Returns the number of the target's offsets that the copy deletes with the source's. */
async function countTrimmed(
  { groups: { sourceOffsets } }: ClusterCopy,
  topic: TopicCopy,
  partition: PartitionCopy,
): Promise<number> {
  const { log: { lowestOffset = 0, nextOffset }, ends } = partition;
  const start = Math.min(ends.startOffset, nextOffset);
  if (!topic.follows("deletions") || start <= lowestOffset) return 0;
  // A real run first copies the offsets of the groups.
  const end = await topic.readers.limitTrim(partition, start, {
    protectsIdle: !topic.includes("deletions"),
    getNewOffset: (group) => sourceOffsets.get(group)?.get(toKey(partition)),
  });
  return Math.max(0, end - lowestOffset);
}

/** Returns the number of records that the end of a partition's pause deletes now. */
async function countReleased(
  { target }: TopicCopy,
  { log, labels }: PartitionCopy,
): Promise<number> {
  if (labels.pause === "") return 0;
  return (await target.logs.alter(log.name, RELEASE, "dry_run")).plan.records;
}

/** Estimates the number of records that retention deletes when its pause ends. */
async function countExpired(
  copy: ClusterCopy,
  topic: TopicCopy,
  partition: PartitionCopy,
): Promise<number> {
  const { startOffset, stableOffset } = partition.ends;
  const storedCount = await countReleased(topic, partition);
  const isComplete = partition.nextOffset >= stableOffset;
  const changesSettings = topic.follows("settings") &&
    topic.settingChanges.length > 0;
  if (isComplete && !changesSettings) return storedCount;
  const configs = changesSettings
    ? topic.settings.configs
    : topic.targetConfigs;
  const count = stableOffset - startOffset;
  const sizeBytes = copy.scope.sizes.get(toKey(partition)) ?? 0;
  const bytesMax = Number(configs["retention.bytes"] ?? -1);
  const excessCount = bytesMax >= 0 && sizeBytes > bytesMax
    ? Math.ceil(count * (1 - bytesMax / sizeBytes))
    : 0;
  const retentionMs = Number(configs["retention.ms"] ?? -1);
  const agedCount = await countAged(copy, partition, retentionMs);
  return Math.max(storedCount, excessCount, agedCount);
}

/** Estimates the number of the source's records that are older than a topic's `retention.ms`. */
async function countAged(
  { clusters: { source, signal }, metadata }: ClusterCopy,
  partition: PartitionCopy,
  retentionMs: number,
): Promise<number> {
  const findByTime = async (timestamp: number): Promise<number | undefined> => {
    const query = { timestamp, signal };
    const [offset] = await listOffsets(source, metadata, [partition], query);
    if (isProglogError(offset)) throw offset;
    return offset! < 0 ? undefined : offset;
  };
  const cutoffMs = Date.now() - retentionMs;
  if (retentionMs < 0 || cutoffMs <= 0) return 0;
  const { startOffset, stableOffset } = partition.ends;
  const keptOffset = await findByTime(cutoffMs);
  if (keptOffset !== undefined) return keptOffset - startOffset;
  // Records without a timestamp age from the time of their copy.
  const hasTimestamps = await findByTime(1) !== undefined;
  return hasTimestamps ? stableOffset - startOffset : 0;
}
