/** Formats topics as text and JSON. */
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import {
  countWithheld,
  toLogEnds,
} from "../../../core/cluster/logs/log_ends.ts";
import { formatSize } from "../../../core/text/units.ts";
import type {
  LogInfo,
  PartitionInfo,
  TopicDefinition,
  TopicInfo,
} from "../../../net/client/mod.ts";
import { formatLastRecord } from "../../shared/last_record.ts";
import { describeOrigin, isOriginLabel } from "../../shared/restored_topics.ts";
import { formatTable } from "../../text/table.ts";
import { isCompactionLabel } from "./compaction_options.ts";
import { formatConfigValue, isCompacted } from "./topic_settings.ts";

/** The current time, and the number of terminal columns that a table may use. */
export interface View {
  readonly nowMs: number;
  readonly width: number;
  /** The known logs of the topics. They show whether a restore or a copy wrote a last record. */
  readonly logs?: readonly LogInfo[] | undefined;
}

/** A topic with the labels of its first partition. */
interface TopicDetails extends TopicInfo, Pick<LogInfo, "labels"> {
  /** The partitions whose retention is paused. */
  readonly paused: readonly number[];
}

/** The fields of a topic that {@link formatTopicTable} shows. */
export type TopicRow = Omit<TopicInfo, "id" | "partitions">;

/** Formats topics as a table with one row for each. */
export function formatTopicTable(
  topics: readonly TopicRow[],
  { nowMs, width, logs = [] }: View,
): string[] {
  if (topics.length === 0) return ["no topics"];
  const logsByTopic = Map.groupBy(logs, ({ name, topic }) => topic || name);
  const hasHidden = topics.some(({ hiddenBytes }) => hiddenBytes > 0);
  const ifHidden = (cell: string): string[] => hasHidden ? [cell] : [];
  return formatTable([
    [
      "TOPIC",
      "PARTITIONS",
      "RECORDS",
      "SIZE",
      ...ifHidden("HIDDEN"),
      "LAST RECORD",
    ],
    ...topics.map((topic) => [
      topic.name,
      `${topic.partitionCount}`,
      formatCount(topic, topic.recordCount),
      formatSize(topic.sizeBytes),
      ...ifHidden(formatSize(topic.hiddenBytes)),
      formatLastRecord(topic.appendedMs, logsByTopic.get(topic.name), nowMs),
    ]),
  ], { width, optional: ["LAST RECORD", "HIDDEN", "SIZE"] });
}

/** Formats the totals, the configuration and the partitions of a topic. */
export function formatTopicDetails(
  topic: TopicDetails,
  { nowMs, width, logs = [] }: View,
): string[] {
  const logsByName = Map.groupBy(logs, ({ name }) => name);
  const { name, partitionCount, recordCount, sizeBytes, hiddenBytes } = topic;
  const withheldCount = topic.partitions.reduce(
    (sum, partition) => sum + countWithheld(toLogEnds(partition)),
    0,
  );
  const ifWithheld = (cell: string): string[] =>
    withheldCount > 0 ? [cell] : [];
  const summary = formatTable([
    ["topic", name],
    ["partitions", `${partitionCount}`],
    ["records", `${formatCount(topic, recordCount)}, ${formatSize(sizeBytes)}`],
    ...(hiddenBytes > 0
      ? [[
        "hidden",
        `${formatSize(hiddenBytes)} (results, waiting jobs, job IDs and keys)`,
      ]]
      : []),
    ...(withheldCount > 0
      ? [[
        "withheld",
        `${withheldCount} (reads stop at STABLE until a transaction ends)`,
      ]]
      : []),
    ...(topic.paused.length > 0 ? [describePause(topic)] : []),
    ...describeOrigin(topic.labels, partitionCount),
    ...Object.entries(topic.labels)
      .filter((label) => !isCompactionLabel(label[0]) && !isOriginLabel(label))
      .map((label) => ["label", label.join("=")]),
  ]);
  const partitions = formatTable([
    [
      "PARTITION",
      "LOWEST",
      ...ifWithheld("STABLE"),
      "NEXT",
      "RECORDS",
      "SIZE",
      "LAST RECORD",
    ],
    ...topic.partitions.map((partition) => [
      `${partition.partition}`,
      `${partition.lowestOffset}`,
      ...ifWithheld(`${toLogEnds(partition).stableOffset}`),
      `${partition.nextOffset}`,
      formatCount(topic, partition.nextOffset - partition.lowestOffset),
      formatSize(partition.sizeBytes),
      formatLastRecord(
        partition.appendedMs,
        logsByName.get(partition.log),
        nowMs,
      ),
    ]),
  ], { width, optional: ["LAST RECORD", "SIZE"] });
  return [...summary, ...formatConfigs(topic), "", ...partitions];
}

/** Returns the row about a pause of retention, or about the restore that has set it. */
function describePause(
  { name, partitionCount, paused, labels }: TopicDetails,
): string[] {
  if (isBeingRestored({ labels: new Map(Object.entries(labels)) })) {
    return [
      "restore",
      "INCOMPLETE; if `proglog backup restore` was interrupted, run it again",
    ];
  }
  const noun = paused.length === 1 ? "partition" : "partitions";
  const scope = paused.length < partitionCount
    ? ` in ${noun} ${paused.join(", ")}`
    : "";
  return [
    "retention",
    `paused${scope}; \`proglog topics release ${name}\` resumes it`,
  ];
}

/** Formats the keys that differ from their defaults, after an empty line. */
export function formatConfigs(
  { configs = {} }: Partial<TopicDefinition>,
): string[] {
  const rows = Object.keys(configs).sort()
    .map((key) => [key, formatConfigValue(key, configs[key]!)]);
  if (rows.length === 0) return [];
  return ["", ...formatTable([["CONFIG", "VALUE"], ...rows])];
}

/** Formats a number of partitions, such as "1 partition". */
export function formatPartitionCount(count: number): string {
  return `${count} ${count === 1 ? "partition" : "partitions"}`;
}

/** Formats a number of records, which is an upper bound in a topic with gaps. */
function formatCount(
  { configs, mayHaveGaps }: TopicRow,
  count: number,
): string {
  const isBound = mayHaveGaps || isCompacted(configs);
  return isBound && count > 0 ? `<= ${count}` : `${count}`;
}

/** Returns the fields of a topic's definition for `--json`. */
export function definitionToJson(
  { name, id, partitionCount, configs }: TopicDefinition,
): Record<string, unknown> {
  return { name, id, partition_count: partitionCount, configs };
}

/** Returns the fields of a topic with its totals for `--json`. */
export function topicToJson(topic: TopicInfo): Record<string, unknown> {
  return {
    ...definitionToJson(topic),
    record_count: topic.recordCount,
    size_bytes: topic.sizeBytes,
    hidden_bytes: topic.hiddenBytes,
    appended_ms: topic.appendedMs ?? null,
  };
}

/** Returns the fields of a partition for `--json`. */
export function partitionToJson(info: PartitionInfo): Record<string, unknown> {
  return {
    partition: info.partition,
    log: info.log,
    log_id: info.logId,
    lowest_offset: info.lowestOffset,
    next_offset: info.nextOffset,
    ...(info.stableOffset !== undefined &&
      { stable_offset: info.stableOffset }),
    size_bytes: info.sizeBytes,
    appended_ms: info.appendedMs ?? null,
  };
}
