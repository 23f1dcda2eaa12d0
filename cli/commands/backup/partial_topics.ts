/** Warns of the topics that a backup or a restore has only in part. */
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import {
  describePartition,
  parsePartition,
} from "../../../core/text/vocabulary.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { listLogsIfPossible, toPartition } from "../../shared/partitions.ts";
import type { LogSelection } from "./restore_logs.ts";

/** Returns a warning for each topic whose restore was incomplete when the logs were read. */
export function describePartialTopics(
  logs: readonly Pick<LogState, "name" | "labels">[],
): string[] {
  const topics = logs.filter(isBeingRestored)
    .map(({ name }) => parsePartition(name).topic);
  return Array.from(
    new Set(topics),
    (topic) =>
      `warning: topic ${topic} may lack records and readers, because its restore was incomplete at the time of the backup`,
  );
}

/**
 * Returns a warning for each restored log that has already lost records, as when an
 * operator has trimmed it during the restore.
 */
export async function describeTrimmedLogs(
  client: ProglogClient,
  selections: readonly LogSelection[],
): Promise<string[]> {
  const firstOffsets = new Map(
    selections.map(({ name, log }) => [name, log.firstOffset]),
  );
  return (await listLogsIfPossible(client))
    .filter(({ name, lowestOffset }) =>
      lowestOffset > (firstOffsets.get(name) ?? Infinity)
    )
    .map((log) =>
      `warning: ${
        describePartition(toPartition(log))
      } lacks the restored records before offset ${log.lowestOffset}, which a trim or retention has deleted`
    );
}
