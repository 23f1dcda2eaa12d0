/** Tells the user that a listing or a copy covers topics whose restore is incomplete. */
import type { ProglogClient } from "../../net/client/mod.ts";
import { printNotice } from "../terminal/output.ts";
import { listLogsIfPossible } from "./partitions.ts";
import { describeIncompleteRestores } from "./restore_notices.ts";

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
  const logs = (await listLogsIfPossible(client, prefix)).filter((log) =>
    name === undefined || name === log.topic || name === log.name
  );
  for (const notice of describeIncompleteRestores(logs)) printNotice(notice);
}
