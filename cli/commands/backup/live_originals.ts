/** Warns if `backup restore --topic` copies the queues of a topic that still exists. */
import { isProglogError } from "../../../core/errors.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { BackupContents } from "./read_backup.ts";
import type { LogSelection } from "./restore_logs.ts";

/**
 * Resolves to a warning for each topic with queues whose original is still in the cluster,
 * possibly under another name. It finds only the originals that the user may list.
 */
export async function describeLiveOriginals(
  client: ProglogClient,
  { head }: BackupContents,
  selections: readonly LogSelection[],
): Promise<string[]> {
  const copies = new Map<number, string>(
    selections.filter(({ ended }) => ended?.size)
      .map(({ log, name }) => [log.id, parsePartition(name).topic]),
  );
  if (copies.size === 0 || client.clusterId !== head.clusterId) return [];
  const warnings = new Set<string>();
  try {
    for await (const { id, name } of client.logs.list()) {
      const copy = copies.get(id);
      if (copy === undefined) continue;
      const original = parsePartition(name).topic;
      warnings.add(
        `warning: topic ${copy} is a copy of ${original}, which still exists. Both have the waiting and dead jobs of the backup, and a job that is run or retried in both runs twice`,
      );
    }
  } catch (error) {
    // A warning must not stop a restore.
    if (!isProglogError(error)) throw error;
    warnings.add(
      `warning: cannot check whether the restored jobs are still in their original topic: ${error.message}`,
    );
  }
  return [...warnings];
}
