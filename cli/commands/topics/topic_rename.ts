/** `proglog topics rename`: renames a topic, and says what has moved with it. */
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError } from "../../../core/errors.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { formatScheduleIds } from "../../shared/schedule_ids.ts";
import { printEscaped, printJson, printNotice } from "../../terminal/output.ts";
import { formatCommand } from "../../text/command_line.ts";
import { logToJson } from "./partition.ts";

/** Creates the `proglog topics rename` command. */
export function renameCommand(): AnyCommand {
  const command = defineCommand("rename", {
    summary:
      "rename a topic that has one partition, keeping its records and readers",
    examples: ["proglog topics rename orders/eu orders/europe"],
  }).argument("<topic>", "name of the topic").argument(
    "<new-name>",
    "new name",
  );
  return addClientOptions(command)
    .action(async (log: string, newName: string, _, cmd) => {
      const options = readClientOptions(cmd);
      const info = await withClient(options, async (client) => {
        const renamed = await client.logs.rename(log, newName);
        await reportDeadLetters(client, { log, newName });
        await reportSchedules(client, newName);
        return renamed;
      });
      if (options.json) printJson(logToJson(info));
      else printEscaped(`renamed ${log} to ${info.name}`);
    });
}

/** Says whether the dead letters of a renamed log with a queue were renamed with it. */
async function reportDeadLetters(
  { logs, queues }: ProglogClient,
  { log, newName }: { readonly log: string; readonly newName: string },
): Promise<void> {
  const [left, wanted] = [deadLetterLogName(log), deadLetterLogName(newName)];
  try {
    if ((await Array.fromAsync(queues.list({ log: newName }))).length === 0) {
      return;
    }
    // The name of a dead-letter log that was renamed too may still resolve.
    if (await findName(logs, left) === left) {
      printNotice(
        `${left} was not renamed, so the queues of ${newName} do not find their dead jobs. To keep them, delete or rename any ${wanted}, and rename ${left} to it`,
      );
    } else if (await findName(logs, wanted) === wanted) {
      printNotice(
        `its dead jobs are in ${wanted}, with any that a deleted topic ${log} had left. If you restore that topic, it lists its dead jobs too, so retry each in only one place`,
      );
    }
  } catch (error) {
    // The rename has succeeded, and the caller may not be allowed to look.
    if (!isProglogError(error)) throw error;
  }
}

/** Names the schedules that have moved with a renamed topic. */
async function reportSchedules(
  client: ProglogClient,
  topic: string,
): Promise<void> {
  const ids = await formatScheduleIds(client, topic);
  if (ids === undefined) return;
  printNotice(
    `these schedules now add their jobs to ${topic}: ${ids}. To stop one, run \`${
      formatCommand("queues schedule", [topic])
    } ID --delete\``,
  );
}

/** Resolves to the current name of a log, or to undefined if there is no such log. */
async function findName(
  logs: ProglogClient["logs"],
  name: string,
): Promise<string | undefined> {
  try {
    return (await logs.describe(name)).name;
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}
