/**
 * The layout of the help: commands are grouped by task, and the connection
 * options follow a command's own options.
 */
import { type AnyCommand, Help, type HelpConfiguration } from "./commander.ts";

/** The heading of the options that all client commands share. */
export const CONNECTION_HEADING = "Connection:";

const INDENT = "  ";

/**
 * The headings of the top-level help, each with its commands separated by
 * spaces.
 */
const GROUPS: readonly (readonly [heading: string, names: string])[] = [
  [
    "Records and jobs:",
    "produce consume get transact copy work queues topics groups console",
  ],
  [
    "Set up (start with `proglog dev`):",
    "dev agent invite certs users access tokens config",
  ],
  ["Operate:", "status doctor cluster backup repair"],
];
const DEFAULT_HEADING = "More:";
const HEADING_ORDER = [...GROUPS.map(([heading]) => heading), DEFAULT_HEADING];
const COMMAND_ORDER = GROUPS.flatMap(([, names]) => names.split(" "));

/** Returns the heading under which the help lists a command. */
export function findHelpGroup(name: string): string {
  const group = GROUPS.find(([, names]) => names.split(" ").includes(name));
  return group?.[0] ?? DEFAULT_HEADING;
}

/** Commander's help configuration for all commands. */
export const HELP_CONFIGURATION: HelpConfiguration = {
  /** Formats a command with its arguments, omitting the usual "[options]". */
  subcommandTerm: (command: AnyCommand) =>
    [
      command.name(),
      ...command.registeredArguments.map((argument) =>
        argument.required
          ? `<${argument.name()}>`
          : `[${argument.name()}${argument.variadic ? "..." : ""}]`
      ),
    ].join(" "),
  /**
   * Returns the summary up to the first colon or semicolon. The command's own
   * help has the full text.
   */
  subcommandDescription: (command: AnyCommand) =>
    command.description().split(/[:;]/)[0] ?? "",
  /** Returns the description of an option, omitting "(default: false)". */
  optionDescription: (option) =>
    new Help().optionDescription(option).replace(/ \(default: false\)$/, ""),
  /**
   * The minimum width of the description column. If less is available, each
   * description is printed below its term.
   */
  minWidthToWrap: 24,
  formatItem(term, termWidth, description, helper) {
    const { helpWidth = 80, minWidthToWrap } = helper;
    const availableWidth = helpWidth - termWidth - 2 * INDENT.length;
    if (description === "" || availableWidth >= minWidthToWrap) {
      return Help.prototype.formatItem
        .call(this, term, termWidth, description, helper);
    }
    const lineBreak = `\n${INDENT}${INDENT}`;
    const lines = helper.boxWrap(description, helpWidth - lineBreak.length);
    return `${INDENT}${term}${lineBreak}${lines.replaceAll("\n", lineBreak)}`;
  },
  /** Lists the top-level commands in the order of `GROUPS`. */
  visibleCommands(command) {
    const commands = new Help().visibleCommands(command);
    if (command.parent !== null) return commands;
    return commands.toSorted((a, b) =>
      COMMAND_ORDER.indexOf(a.name()) - COMMAND_ORDER.indexOf(b.name())
    );
  },
  /** Omits the options of the top level, which its usage line shows. */
  visibleOptions: (command) =>
    command.parent === null ? [] : new Help().visibleOptions(command),
  groupItems(_, visible, groupFor) {
    const groups = Map.groupBy(visible, groupFor);
    return new Map(
      [...groups].sort(([a], [b]) => headingRank(a) - headingRank(b)),
    );
  },
};

function headingRank(heading: string): number {
  return heading === CONNECTION_HEADING ? 1 : HEADING_ORDER.indexOf(heading);
}
