/**
 * Finds the records that producers have written to the target, and tells how to carry them
 * into a new copy. A saved topic has other offsets, so they are selected before it is saved.
 */
import { partitionLogName } from "../../../../core/cluster/topics/topic_rules.ts";
import type { LogInfo } from "../../../../net/client/mod.ts";
import { readLabels } from "./labels.ts";
import type { PartitionCopy } from "./partition_copy.ts";

/** The records of a topic that no run is known to have copied. */
export interface OwnRecords {
  /** The number of partitions of the target. */
  readonly partitionCount: number;
  /** The position of the first such record, for each partition that has some. */
  readonly starts: ReadonlyMap<number, number | "earliest">;
  /** Whether a killed copy may have added the first of them. */
  readonly mayBeCopied: boolean;
}

/** Maximum number of commands that a remedy lists. */
const COMMANDS_MAX = 4;
const MAY_BE_COPIED =
  ". A killed copy may have added the first of those records, so to repeat none, check them and raise the offsets";
const ADD_SAVED =
  ". An application that has written to the target does not write again, so after the verdict, add its records with `proglog copy --topic TOPIC-own --to TOPIC`";
const REPLACES_VALUES =
  ". They become the latest values of their keys, even if the source has newer ones";

/** Returns the own records of a topic's logs. A log without a partition has only its label. */
export function findOwnRecords(
  logs: readonly LogInfo[],
  partitions: readonly PartitionCopy[],
): OwnRecords {
  const starts = new Map<number, number | "earliest">();
  let mayBeCopied = false;
  for (const [index, log] of logs.entries()) {
    const labels = readLabels(log);
    const partition = partitions[index]?.log.id === log.id
      ? partitions[index]
      : undefined;
    const offset = Math.max(partition?.ownOffset ?? 0, labels.offset);
    if (Math.max(offset, log.lowestOffset) >= log.nextOffset) continue;
    starts.set(index, offset <= log.lowestOffset ? "earliest" : offset);
    mayBeCopied ||= labels.sourceId !== "" && !labels.isClosed &&
      offset === labels.offset && partition?.state !== "moved";
  }
  return { partitionCount: logs.length, starts, mayBeCopied };
}

/** Returns the steps that save the own records in a new topic. */
export function formatSaving(
  { partitionCount, starts, mayBeCopied }: OwnRecords,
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
  return `. To set aside those that were written to the target, in a topic that must be new, run \`proglog topics create TOPIC-own --partitions ${partitionCount}\` and ${
    commands.join(" and ")
  }${rest}${mayBeCopied ? MAY_BE_COPIED : ""}`;
}

/** Returns the step that adds the saved records to a new copy. */
export function formatAdding(
  { starts }: OwnRecords,
  { isCompacted }: { readonly isCompacted: boolean },
): string {
  if (starts.size === 0) return "";
  return ADD_SAVED + (isCompacted ? REPLACES_VALUES : "");
}
