/**
 * Pages of the manual, one for the program and one for each verb, from the
 * commands themselves like the help and the tables of options.
 */
import { buildProgram } from "../../cli/main.ts";
import { environmentVariableName } from "../../cli/options/environment.ts";
import { TOPICS } from "../../cli/commands/help/topics.ts";
import { VERSION } from "../../net/version.ts";
import { defaultOf } from "./flags_table.ts";

type Command = Awaited<ReturnType<typeof buildProgram>>;

export interface ManPage {
  /** "proglog-certs-init.1" */
  readonly file: string;
  readonly text: string;
}

export async function manPages(): Promise<ManPage[]> {
  return [...pagesOf(await buildProgram(), []), ...topicPages()];
}

/** `proglog help offsets` as proglog-offsets(7). */
function topicPages(): ManPage[] {
  return [...TOPICS].map(([topic, { summary, text }]) => {
    const name = `proglog-${topic}`;
    const lines = text.replace(/^\n/, "").split("\n").map(escaped);
    return {
      file: `${name}.7`,
      text: [
        `.TH ${quoted(name.toUpperCase())} 7 "" ${
          quoted(`proglog ${VERSION}`)
        }`,
        ".SH NAME",
        `${escaped(name)} \\- ${escaped(summary)}`,
        ".SH DESCRIPTION",
        ".nf",
        ...lines,
        ".fi",
        ".SH SEE ALSO",
        link("proglog"),
        "",
      ].join("\n"),
    };
  });
}

function pagesOf(command: Command, above: readonly string[]): ManPage[] {
  const path = [...above, command.name()];
  const below = command.commands.flatMap((child) => pagesOf(child, path));
  return [{ file: `${path.join("-")}.1`, text: page(command, path) }, ...below];
}

function page(command: Command, path: readonly string[]): string {
  const name = path.join("-");
  const usage = `${path.join(" ")} ${command.usage()}`;
  const parent = path.slice(0, -1).join("-");
  const related = [
    ...parent === "" ? [] : [parent],
    ...command.commands.map((child) => `${name}-${child.name()}`),
  ];
  return [
    `.TH ${quoted(name.toUpperCase())} 1 "" ${quoted(`proglog ${VERSION}`)}`,
    // Words are neither cut nor stretched: names of variables are in them.
    ".nh",
    ".ad l",
    ".SH NAME",
    `${escaped(name)} \\- ${escaped(command.description())}`,
    ".SH SYNOPSIS",
    `.B ${escaped(usage)}`,
    ...command.options.length > 0 ? [".SH OPTIONS"] : [],
    ...command.options.flatMap(option),
    ...examplesOf(command),
    ".SH EXIT STATUS",
    "0: done. 1: failed. 2: wrongly called. 3: it works, and needs care.",
    ...related.length > 0 ? [".SH SEE ALSO", related.map(link).join(", ")] : [],
    "",
  ].join("\n");
}

function option(one: Command["options"][number]): string[] {
  const value = defaultOf(one);
  const words = [one.description, value === "" ? "" : `Default: ${value}`];
  const text = words.filter((word) => word !== "").join(". ");
  return [
    ".TP",
    `.B ${escaped(one.flags)}`,
    `${escaped(text)}. ${escaped(environmentVariableName(one))}`,
  ];
}

/** What the help has after the options; it can only be had as a whole. */
function examplesOf(command: Command): string[] {
  let help = "";
  command.configureOutput({ writeOut: (text) => void (help += text) });
  command.outputHelp();
  const [, examples = ""] = help.split("\nExamples:\n");
  if (examples === "") return [];
  const lines = examples.trimEnd().split("\n").map((line) => line.trim());
  return [".SH EXAMPLES", ".nf", ...lines.map(escaped), ".fi"];
}

function link(name: string): string {
  return `\\fB${escaped(name)}\\fR(1)`;
}

/** A point or quote at the beginning of a line would be an instruction. */
function escaped(text: string): string {
  return text.replaceAll("\\", "\\e").replaceAll("-", "\\-")
    .replace(/^(?=[.'])/, "\\&");
}

function quoted(text: string): string {
  return `"${text}"`;
}
