/**
 * `proglog help TOPIC`: prints a help topic. main.ts rewrites `help COMMAND` to
 * `COMMAND --help`.
 */
import { type AnyCommand, Argument } from "../../options/commander.ts";
import { defineCommand } from "../../options/options.ts";
import { printLine } from "../../terminal/output.ts";
import { formatTable } from "../../text/table.ts";
import { TOPICS } from "./topics.ts";

/** Creates the `proglog help` command. */
export function helpCommand(): AnyCommand {
  return defineCommand("help", {
    summary:
      "show help for a command or a topic: offsets, times, formats and others",
    examples: ["proglog help offsets", "proglog help consume"],
  })
    .addArgument(
      new Argument("[topic]", "topic to show").choices([...TOPICS.keys()]),
    )
    .action((name: string | undefined) => {
      const topic = TOPICS.get(name ?? "");
      if (topic !== undefined) return printLine(topic.text.replace(/^\n/, ""));
      for (const line of formatTopicList()) printLine(line);
    });
}

/** Returns the list of topics with their summaries. */
function formatTopicList(): string[] {
  const rows = [...TOPICS].map(([name, { summary }]) => [`  ${name}`, summary]);
  return ["Topics, for `proglog help TOPIC`:", ...formatTable(rows)];
}
