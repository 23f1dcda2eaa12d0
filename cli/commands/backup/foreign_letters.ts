/**
 * Reports the dead letters that a restored queue lists, but that belong to none of its jobs.
 * A restore leaves them unresolved, because one may be the only copy of its job.
 */
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  describeNamedQueue,
  formatQueueCommand,
  type NamedQueue,
  nameQueues,
} from "../../shared/queue_names.ts";
import { formatInteger } from "../../text/units.ts";
import type { BackupContents } from "./read_backup.ts";
import type { LogSelection } from "./restore_logs.ts";

/** Resolves to a warning for each restored queue that lists dead jobs of another topic. */
export async function describeForeignLetters(
  client: ProglogClient,
  selections: readonly LogSelection[],
): Promise<string[]> {
  const warnings: string[] = [];
  for (const { name: log, ended } of selections) {
    if (!ended?.size) continue;
    try {
      const queues = await Array.fromAsync(client.queues.list({ log }));
      if (queues.every(({ deadLetters }) => deadLetters === 0)) continue;
      for (const queue of await nameQueues(client, queues)) {
        const count = await countForeignLetters(client, queue);
        if (count > 0) warnings.push(formatWarning(queue, count));
      }
    } catch (error) {
      // The restore is complete and cannot be repeated, so it must not fail here.
      if (!isProglogError(error)) throw error;
      warnings.push(
        `warning: cannot check ${log} for dead jobs of an earlier topic: ${error.message}`,
      );
    }
  }
  return warnings;
}

/**
 * Resolves to a warning for each topic of dead jobs that has grown since the backup, and
 * that a restored queue would use. Only that queue can tell which letters are unresolved.
 */
export async function predictForeignLetters(
  client: ProglogClient,
  { head, sections: { logs } }: BackupContents,
  selections: readonly LogSelection[],
): Promise<string[]> {
  const warnings: string[] = [];
  for (const { name, ended } of selections) {
    if (!ended?.size) continue;
    const log = deadLetterLogName(name);
    const live = await client.logs.describe(log).catch((error) => {
      if (!isProglogError(error)) throw error;
    });
    if (live === undefined) continue;
    const id = logs.findId(log);
    const isSame = client.clusterId === head.clusterId && id === live.id;
    const knownEnd = isSame ? logs.get(id)!.nextOffset : 0;
    if (live.nextOffset <= Math.max(knownEnd, live.lowestOffset)) continue;
    warnings.push(
      `warning: topic ${log} has dead jobs that the backup may lack. Unless they are resolved, the restored queues list them too. A job that died after the restored state may be in its queue as well, and a retry then runs it twice`,
    );
  }
  return warnings;
}

async function countForeignLetters(
  client: ProglogClient,
  { log, queue }: NamedQueue,
): Promise<number> {
  let count = 0;
  for await (const job of client.queues.jobs({ log, queue, state: "dead" })) {
    if (job.isForeign) count += 1;
  }
  return count;
}

function formatWarning(queue: NamedQueue, count: number): string {
  const jobs = `${formatInteger(count)} dead ${count === 1 ? "job" : "jobs"}`;
  const command = `${formatQueueCommand("jobs", queue)} --state dead`;
  return `warning: ${
    describeNamedQueue(queue)
  } also lists ${jobs} of an earlier or another topic. A job that died after the restored state may be in the queue as well, and a retry then runs it twice. Review the list with \`${command}\`, and resolve duplicates with \`proglog queues discard --letter\``;
}
