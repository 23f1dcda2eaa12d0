/**
 * How the help looks: verbs in groups, by what one wants to do, and the options by
 * which a cluster is reached behind those of the verb itself. Caller: main.ts.
 */
import { type AnyCommand, Help, type HelpConfiguration } from "./commander.ts";

/** Heading of the options that all client verbs have. */
export const CONNECTION = "Connection:";

const INDENT = "  ";

const GROUPS: readonly (readonly [heading: string, verbs: string])[] = [
  ["Start:", "dev agent certs tokens config"],
  ["Read and write:", "produce consume work queues copy logs cursors trim"],
  ["Watch:", "status top health explain doctor console servers members"],
  [
    "Change the cluster:",
    "transfer-leader drain remove leave gossip feature-level log-level",
  ],
  ["Back up and repair:", "backup restore recover log"],
];
const OTHERS = "More:";
const ORDER = [...GROUPS.map(([heading]) => heading), OTHERS];

export function groupOf(verb: string): string {
  const found = GROUPS.find(([, verbs]) => verbs.split(" ").includes(verb));
  return found?.[0] ?? OTHERS;
}

export const HELP_PAGES: HelpConfiguration = {
  /** That a verb has options is no news. */
  subcommandTerm: (command: AnyCommand) =>
    [
      command.name(),
      ...command.registeredArguments.map((argument) =>
        argument.required
          ? `<${argument.name()}>`
          : `[${argument.name()}${argument.variadic ? "..." : ""}]`
      ),
    ].join(" "),
  /** The list has one thing of each; the verb's own page has the rest. */
  subcommandDescription: (command: AnyCommand) =>
    command.description().split(/[:;]/)[0] ?? "",
  /** That a flag is off before it is given is no news either. */
  optionDescription: (option) =>
    new Help().optionDescription(option).replace(/ \(default: false\)$/, ""),
  /** Narrower, a description stands below its term. */
  minWidthToWrap: 24,
  formatItem(term, termWidth, description, helper) {
    const { helpWidth = 80, minWidthToWrap } = helper;
    const left = helpWidth - termWidth - 2 * INDENT.length;
    if (description === "" || left >= minWidthToWrap) {
      return Help.prototype.formatItem
        .call(this, term, termWidth, description, helper);
    }
    const below = `\n${INDENT}${INDENT}`;
    const lines = helper.boxWrap(description, helpWidth - below.length);
    return `${INDENT}${term}${below}${lines.replaceAll("\n", below)}`;
  },
  groupItems(_, visible, getGroup) {
    const groups = Map.groupBy(visible, getGroup);
    return new Map(
      [...groups].sort(([a], [b]) => placeOf(a) - placeOf(b)),
    );
  },
};

function placeOf(heading: string): number {
  return heading === CONNECTION ? 1 : ORDER.indexOf(heading);
}
