/**
 * Finds the topic and the partition of a log. The agents report cursors and queues by
 * log, and a name such as "devices/7" is either a partition or a topic of its own.
 */
import { findLedgerOwner } from "../../core/cluster/logs/ledger_names.ts";
import { describeHiddenLog } from "../../core/cluster/logs/log_descriptions.ts";
import { isProglogError } from "../../core/errors.ts";
import {
  describePartition,
  type NameFormat,
  parsePartition,
  type Partition,
} from "../../core/text/vocabulary.ts";
import type { LogInfo, ProglogClient } from "../../net/client/mod.ts";

/** Returns the partition of a log. */
export type PartitionLookup = (log: string) => Partition;

/**
 * Asks the cluster which of `logs` are partitions of larger topics. To save requests, it
 * does not ask about a topic of which it has only partition 0, except for `selectedTopic`.
 */
export async function lookUpPartitions(
  client: Pick<ProglogClient, "topics">,
  logs: readonly string[],
  selectedTopic?: string,
): Promise<PartitionLookup> {
  const counts = new Map<string, number>();
  for (const log of logs) {
    const { topic, partition } = parsePartition(log);
    const isNeeded = partition > 0 || topic === selectedTopic;
    if (!isNeeded || counts.has(topic)) continue;
    counts.set(topic, await countPartitions(client, topic));
  }
  return (log) => {
    const { topic, partition } = parsePartition(log);
    const partitionCount = counts.get(topic) ?? 0;
    return partition < partitionCount
      ? { topic, partition, partitionCount }
      : { topic: log, partition: 0 };
  };
}

/** Returns the partition count of a topic, or 0 if it is missing or not visible. */
async function countPartitions(
  { topics }: Pick<ProglogClient, "topics">,
  name: string,
): Promise<number> {
  try {
    return (await topics.describe(name)).partitionCount;
  } catch (error) {
    const isUnknown = isProglogError(error, "not_found") ||
      isProglogError(error, "permission_denied");
    if (isUnknown) return 0;
    throw error;
  }
}

/** Returns the partition of a log that the cluster has described. */
export function toPartition(
  { name, topic = name, partition = 0, partitionCount = 1 }: Pick<
    LogInfo,
    "name" | "topic" | "partition" | "partitionCount"
  >,
): Partition {
  return { topic, partition, partitionCount };
}

/** Reports whether a partition is known to be one of several in its topic. */
export function isOneOfSeveral(
  { partition, partitionCount = 1 }: Partition,
): boolean {
  return partition > 0 || partitionCount > 1;
}

/** Describes the partition that a log's name suggests, for a caller that lacks the topics. */
export function describeLogName(log: string, format?: NameFormat): string {
  return describePartition(parsePartition(log), format);
}

/** Returns the description of a log for a sentence. */
export type LogDescriber = (log: string) => string;

/**
 * Asks the cluster for the topics of `logs`, including the owners of hidden logs. A log
 * that the cluster does not list, or cannot list now, is described by its name alone.
 */
export async function lookUpDescriptions(
  client: Pick<ProglogClient, "logs">,
  logs: readonly string[],
): Promise<LogDescriber> {
  const listed = logs.length === 0 ? [] : await listLogsIfPossible(client);
  const byId = new Map<number, LogInfo>(listed.map((it) => [it.id, it]));
  const byName = new Map(listed.map((it) => [it.name, it]));
  return (log) => {
    const ownerId = findLedgerOwner(log);
    const info = ownerId === undefined ? byName.get(log) : byId.get(ownerId);
    if (info === undefined) return describeLogName(log);
    const description = describePartition(toPartition(info));
    return ownerId === undefined
      ? description
      : describeHiddenLog(log, description);
  };
}

/** Lists the logs, or returns none on a failure, which must not hide the caller's result. */
export async function listLogsIfPossible(
  { logs }: Pick<ProglogClient, "logs">,
  prefix = "",
): Promise<LogInfo[]> {
  try {
    return await Array.fromAsync(logs.list({ prefix }));
  } catch (error) {
    if (isProglogError(error)) return [];
    throw error;
  }
}
