/** `proglog access quotas`: manages the limits that the cluster stores. */
import { LIMITED_RESOURCES } from "../../../net/service/limits/limit_rules.ts";
import { type AnyCommand, Argument } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  unwrapParsed,
} from "../../options/options.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import { listEntries, printListing } from "./entries.ts";
import { type Limit, parseLimit } from "./rules_file.ts";

const USER_HELP = "a user, or * for the default";

/** Creates the `access quotas` command. */
export function quotasCommand(): AnyCommand {
  return defineCommand("quotas", {
    summary: "list, set and remove rate limits and quotas",
    examples: ["proglog access quotas set shop bytes=10MB"],
  }).addCommand(listCommand(), { isDefault: true }).addCommand(setCommand())
    .addCommand(removeCommand());
}

function listCommand(): AnyCommand {
  return addClientOptions(defineCommand("list", {
    summary: "list the quotas that the cluster stores",
    examples: ["proglog access quotas list"],
  })).action(async (_, command) =>
    printListing(command, {
      name: "quotas",
      items: await listEntries(command, { kinds: ["quota"] }),
      columns: {
        USER: ({ subject }) => subject,
        RESOURCE: ({ resource }) => resource,
        LIMIT: ({ max }) => `${max}`,
      },
    })
  );
}

function setCommand(): AnyCommand {
  return defineChange("set", {
    summary: "set quotas of a user",
    examples: [
      "proglog access quotas set shop bytes=10MB logs=50",
      "proglog access quotas set '*' requests=1000",
    ],
  })
    .argument("<user>", USER_HELP)
    .argument(
      "<limit...>",
      `RESOURCE=N; the resources are ${LIMITED_RESOURCES.join(", ")}`,
      (
        text: string,
        earlier: Limit[] = [],
      ): Limit[] => [...earlier, unwrapParsed(parseLimit(text))],
    )
    .action((subject, limits, _, command) =>
      runChange(
        command,
        toChanges(
          "put",
          limits.map((limit) => ({ kind: "quota", subject, ...limit })),
        ),
      )
    );
}

function removeCommand(): AnyCommand {
  return defineRemoval("remove", {
    summary: "remove a quota of a user",
    examples: ["proglog access quotas remove shop bytes"],
  })
    .argument("<user>", USER_HELP)
    .addArgument(
      new Argument("<resource>", "the limited resource").choices(
        LIMITED_RESOURCES,
      ),
    )
    .action((subject, resource, _, command) =>
      runRemoval(
        command,
        toChanges("remove", [{ kind: "quota", subject, resource }]),
      )
    );
}
