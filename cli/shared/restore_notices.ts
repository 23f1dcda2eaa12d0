/** Describes the topics whose restore is incomplete. This file must run in a browser. */
import { isBeingRestored } from "../../core/cluster/logs/retention_pause.ts";
import { escapeInvisible } from "../../core/names.ts";

/** The fields of a log that show whether it is being restored. */
interface LabeledLog {
  readonly name: string;
  /** The topic of the log, if that has several partitions. */
  readonly topic?: string | undefined;
  readonly labels: Readonly<Record<string, string>>;
}

/** Returns one notice for each topic of `logs` whose restore is incomplete. */
export function describeIncompleteRestores(
  logs: readonly LabeledLog[],
): string[] {
  const topics = logs
    .filter(({ labels }) =>
      isBeingRestored({ labels: new Map(Object.entries(labels)) })
    )
    .map(({ name, topic = name }) => escapeInvisible(topic));
  return Array.from(
    new Set(topics),
    (topic) =>
      `the restore of topic ${topic} is incomplete, so it may lack records, queues and schedules; if \`proglog backup restore\` was interrupted, run it again`,
  );
}
