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
  ["Start:", "dev agent certs tokens config"],
  [
    "Read and write:",
    "produce consume get transact work queues copy logs topics groups transactions cursors trim",
  ],
  ["Watch:", "status top health explain doctor usage console servers members"],
  [
    "Change the cluster:",
    "transfer-leader drain remove leave gossip feature-level log-level",
  ],
  [
    "Back up and repair:",
    "storage backup restore force-election dismiss-loss recover log",
  ],
];
const DEFAULT_HEADING = "More:";
const HEADING_ORDER = [...GROUPS.map(([heading]) => heading), DEFAULT_HEADING];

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
