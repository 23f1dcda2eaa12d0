/** Tells the user that a listing or a copy covers topics whose restore is incomplete. */
import { isBeingRestored } from "../../core/cluster/logs/retention_pause.ts";
import { escapeInvisible } from "../../core/names.ts";
import type { ProglogClient } from "../../net/client/mod.ts";
import { printNotice } from "../terminal/output.ts";
import { listLogsIfPossible } from "./partitions.ts";

/**
 * Prints a note on stderr for each topic whose restore is incomplete. `name` selects one
 * topic or partition, and `prefix` several. It prints nothing if the cluster cannot answer.
 */
export async function warnOfIncompleteRestores(
  client: Pick<ProglogClient, "logs">,
  { name, prefix = name ?? "" }: {
    readonly name?: string | undefined;
    readonly prefix?: string;
  },
): Promise<void> {
  const topics = new Set<string>();
  for (const log of await listLogsIfPossible(client, prefix)) {
    const { topic = log.name } = log;
    if (name !== undefined && name !== topic && name !== log.name) continue;
    const labels = new Map(Object.entries(log.labels));
    if (isBeingRestored({ labels })) topics.add(topic);
  }
  for (const topic of topics) {
    printNotice(
      `the restore of topic ${
        escapeInvisible(topic)
      } is incomplete, so it may lack records, queues and schedules; if \`proglog backup restore\` was interrupted, run it again`,
    );
  }
}
