/** Warns of the topics that a backup has only in part. */
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isBeingRestored } from "../../../core/cluster/logs/retention_pause.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";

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
