/** `proglog cluster transfer-leader`: transfers leadership of a log to another node. */
import type { AnyCommand } from "../../options/commander.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { logOption } from "../../shared/topic_option.ts";
import { printJson, printLine } from "../../terminal/output.ts";

/** Creates the `proglog cluster transfer-leader` command. */
export function transferLeaderCommand(): AnyCommand {
  const command = defineCommand("transfer-leader", {
    summary: "move leadership to another node",
    examples: [
      "proglog cluster transfer-leader",
      "proglog cluster transfer-leader --to node-2",
    ],
  });
  return addClientOptions(command)
    .option(
      "--to <node>",
      "name or ID of the new leader (default: the most up-to-date voter)",
    )
    .addOption(logOption().default("default"))
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { to, log } = cmd.opts();
      const leader = await withClient(
        options,
        (client) =>
          client.transferLeader({ log, ...(to !== undefined && { to }) }),
      );
      if (options.json) {
        const { leaderId: id, leaderName: name } = leader;
        printJson({ leader: { id, name } });
      } else printLine(`${leader.leaderName} is now the leader`);
    });
}
