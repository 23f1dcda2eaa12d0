/** `proglog cluster log-level`: shows or changes the log level of a running agent. */
import { type AnyCommand, Argument } from "../../options/commander.ts";
import { LOG_LEVELS } from "../../../net/telemetry/logger.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printJson, printLine } from "../../terminal/output.ts";

/** Creates the `proglog cluster log-level` command. */
export function logLevelCommand(): AnyCommand {
  const command = defineCommand("log-level", {
    summary: "show or change the log level of the node at --addr",
    examples: ["proglog cluster log-level", "proglog cluster log-level debug"],
  });
  return addClientOptions(command)
    .addArgument(
      new Argument(
        "[level]",
        "new level; applies until it is changed or the agent exits",
      )
        .choices(LOG_LEVELS),
    )
    .action(async (requested: string | undefined, _, cmd) => {
      const options = readClientOptions(cmd);
      const { level } = await withClient(
        options,
        (client) => client.setLogLevel(requested ?? ""),
      );
      if (options.json) printJson({ level });
      else printLine(level);
    });
}
