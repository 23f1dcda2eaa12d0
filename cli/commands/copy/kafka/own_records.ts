/**
 * Finds the records that producers have written to the target, and tells how to carry them
 * into a new copy. A saved topic has other offsets, so they are selected before it is saved.
 */
import { partitionLogName } from "../../../../core/cluster/topics/topic_rules.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";
import { readLabels } from "./labels.ts";
import type { OwnRecordsStart, PartitionCopy } from "./partition_copy.ts";

/** The records of a topic that no run is known to have copied. */
export interface OwnRecords {
  /** The number of partitions of the target. */
  readonly partitionCount: number;
  /** The position of the first such record, for each partition that has some. */
  readonly starts: ReadonlyMap<number, number | "earliest">;
  /** Whether a killed copy may have added the first of them. */
  readonly isUncertain: boolean;
  /** Whether an open transaction withholds some of them from every reader. */
  readonly isWithheld: boolean;
}

/** Maximum number of commands that a remedy lists. */
const COMMANDS_MAX = 4;
/** Maximum length of a topic's name within a derived one. A suffix must fit in Kafka's limit. */
const STEM_CHARS_MAX = 236;
/** The setting without which a new topic may reject some of the records. */
const LIMIT_KEY = "max.message.bytes";
/** The options without which a new topic has the agents' default retention. */
const NO_RETENTION = "--retention-age none --retention-bytes none";
const MAY_BE_COPIED =
  ". If an earlier release ran the copy that was killed, it may have added the first of those records, so to repeat none, check them and raise the offsets";
/** The command that adds each saved record to the partition that it had. */
const ADD_BY_PARTITION = "`proglog copy --topic TOPIC-own --to TOPIC`";
/** The command that adds each saved record to the partition of its key. */
const ADD_BY_KEY =
  "`proglog consume --topic TOPIC-own --json | proglog produce --topic TOPIC --json-input`";
const OTHER_PARTITIONER =
  ". The source has more partitions, so that command places keys as Kafka's Java client does, and a second run adds the records again. Ignore its notice about `--keep-partitions`. If the producers use another partitioner, as librdkafka does by default, send the records with one of them instead";
const STREAMS_OUTPUT =
  ". Skip that only for the output of a Streams application whose group and state you have deleted on the target, because it then writes that output anew, which it does not after a mere restart";
const NEW_OFFSETS =
  ". The added records get new offsets, so readers that have processed them get them again";
const FREE_NAME = ". When that has succeeded, delete TOPIC-own";
const REPLACES_VALUES =
  ". They become the latest values of their keys, even if the source has newer ones";
const KEEPS_OTHER_VALUES =
  ". They become the latest values of their keys only in their own partitions. The source has fewer, so a key may keep another value in another partition, also after a tombstone";

/** Returns the own records of a topic's logs. A log without a partition has only its label. */
export function findOwnRecords(
  logs: readonly LogInfo[],
  partitions: readonly PartitionCopy[],
): OwnRecords {
  const starts = new Map<number, number | "earliest">();
  let isUncertain = false;
  for (const [index, log] of logs.entries()) {
    const labels = readLabels(log);
    const isKilled = labels.sourceId !== "" && !labels.isClosed;
    const start: OwnRecordsStart = partitions[index]?.log.id === log.id
      ? partitions[index].ownRecordsStart
      : { offset: labels.offset, isUncertain: true };
    const offset = Math.max(start.offset, labels.offset);
    if (Math.max(offset, log.lowestOffset) >= log.nextOffset) continue;
    starts.set(index, offset <= log.lowestOffset ? "earliest" : offset);
    if (isKilled && start.isUncertain) isUncertain = true;
  }
  const isWithheld = logs.some(({ nextOffset, stableOffset = nextOffset }) =>
    stableOffset < nextOffset
  );
  return { partitionCount: logs.length, starts, isUncertain, isWithheld };
}

/** Returns the step that backs up a topic with `configs`. */
export function formatBackup(
  { partitionCount }: OwnRecords,
  configs: Readonly<Record<string, string>>,
): string {
  const creation = formatCreation("TOPIC-backup", { partitionCount, configs });
  return `. If only the target has some records, back them up in a new topic with ${creation} and \`proglog copy --topic TOPIC --to TOPIC-backup\` once no transaction is open`;
}

/** Returns the steps that save the own records of a topic with `configs` in a new one. */
export function formatSaving(
  { partitionCount, starts, isUncertain }: OwnRecords,
  configs: Readonly<Record<string, string>>,
): string {
  if (starts.size === 0) return "";
  const entries = [...starts];
  const commands = entries.slice(0, COMMANDS_MAX).map(([partition, start]) => {
    const [from, to] = ["TOPIC", "TOPIC-own"].map((name) =>
      partitionLogName(name, partition)
    );
    return `\`proglog copy --from ${from} --to ${to} --offset ${start}\``;
  });
  const others = entries.slice(COMMANDS_MAX).map(([partition, start]) =>
    `${start} in partition ${partition}`
  );
  const rest = others.length === 0
    ? ""
    : `, and do the same from offset ${others.join(", ")}`;
  const creation = formatCreation("TOPIC-own", { partitionCount, configs });
  return `. To set aside those that were written to the target, in a topic that must be new, run ${creation} and ${
    commands.join(" and ")
  }${rest}${isUncertain ? MAY_BE_COPIED : ""}`;
}

/** Returns the command that creates a topic which accepts and keeps all records of one with `configs`. */
function formatCreation(
  name: string,
  { partitionCount, configs }: {
    readonly partitionCount: number;
    readonly configs: Readonly<Record<string, string>>;
  },
): string {
  const limit = LIMIT_KEY in configs
    ? ` --config ${LIMIT_KEY}=${configs[LIMIT_KEY]}`
    : "";
  return `\`proglog topics create ${name} --partitions ${partitionCount} ${NO_RETENTION}${limit}\``;
}

/** Returns the step that adds the saved records to a new copy. */
export function formatAdding(
  { starts, partitionCount }: OwnRecords,
  { isCompacted, sourcePartitionCount }: {
    readonly isCompacted: boolean;
    readonly sourcePartitionCount: number;
  },
): string {
  if (starts.size === 0) return "";
  const movesKeys = partitionCount < sourcePartitionCount;
  const command = movesKeys ? ADD_BY_KEY : ADD_BY_PARTITION;
  const effect = partitionCount > sourcePartitionCount
    ? KEEPS_OTHER_VALUES
    : REPLACES_VALUES;
  return [
    `. After the verdict, add the records that were set aside with ${command}`,
    movesKeys ? OTHER_PARTITIONER : "",
    STREAMS_OUTPUT,
    NEW_OFFSETS,
    isCompacted ? effect : "",
    FREE_NAME,
  ].join("");
}

/** Replaces TOPIC-backup and TOPIC-own in a remedy where those names are taken or too long. */
export function chooseNewNames(
  remedy: string,
  { topic, takenNames }: {
    readonly topic: string;
    readonly takenNames: ReadonlySet<string>;
  },
): string {
  const stem = topic.slice(0, STEM_CHARS_MAX);
  return remedy.replace(/\bTOPIC(-backup|-own)\b/g, (_, kind: string) => {
    let suffix = kind;
    for (let n = 2; takenNames.has(stem + suffix); n++) suffix = kind + n;
    // The report groups equal messages, so the placeholder stays if it can.
    return (stem === topic ? "TOPIC" : stem) + suffix;
  });
}
