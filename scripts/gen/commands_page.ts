/** Generates the reference of commands and options from their definitions. */
import { join } from "node:path";
import { buildProgram } from "../../cli/main.ts";
import { isCommandLineOnly } from "../../cli/options/options.ts";
import { environmentVariableName } from "../../cli/options/environment.ts";
import { configDirectory } from "../../net/auth/security_files.ts";
import { getEnv } from "../../net/os/process.ts";
import { renderTable } from "./markdown_table.ts";

const PAGE_HEADER = `# Commands and options

[Configuration](../deployment.md#configuration) explains where options come from.
Write a size as \`65536\`, \`64KiB\` or \`10GB\`, and a duration as \`250ms\`, \`1h30m\`
or \`7d\`. For a list, repeat the option or separate the values with commas.

In the environment and in a file, a switch is \`true\` or \`false\`, and an empty
value counts as not set. One file may hold the options of several commands, but
an unknown key is an error. So are quotes, \`~\` and variables that no shell has
expanded, except in a path that exists exactly as written.
`;

type Command = Awaited<ReturnType<typeof buildProgram>>;
type Option = Command["options"][number];

const STATE_DIRECTORY = ".local/state";
const LIST = new Intl.ListFormat("en-GB");

/** The number of commands from which an option is listed once instead of for each. */
const SHARED_COUNT_MIN = 3;

/** A command's options and its full name, such as "certs init". */
interface CommandInfo {
  readonly name: string;
  readonly usage: string;
  readonly description: string;
  readonly options: readonly Option[];
}

/** Returns the page in Markdown. It omits hidden commands and options. */
export async function generateCommandsPage(): Promise<string> {
  const commands = listCommands(await buildProgram());
  const connection = findConnectionOptions(commands);
  const connectionFlags = new Set(connection.map(({ flags }) => flags));
  const getOwnOptions = (command: CommandInfo) =>
    command.options.filter(({ flags }) =>
      !isClientCommand(command) || !connectionFlags.has(flags)
    );
  const shared = findSharedOptions(commands.flatMap(getOwnOptions));
  const sharedRows = new Set(shared.map(toRowText));
  const isShared = (option: Option) => sharedRows.has(toRowText(option));
  const sections = commands.map((command) => {
    const options = getOwnOptions(command);
    const others = [
      ...options.filter(isShared).map(({ long }) =>
        `[\`${long}\`](#shared-options)`
      ),
      ...isClientCommand(command)
        ? ["the [connection options](#connection-options)"]
        : [],
    ];
    return [
      `## \`proglog ${command.name}\`\n`,
      `\`proglog ${command.name} ${command.usage}\`: ${
        escapeHtml(command.description)
      }\n`,
      renderOptions(options.filter((option) => !isShared(option))),
      others.length === 0 ? "" : `It accepts ${LIST.format(others)}.\n`,
    ].join("\n");
  });
  return [
    PAGE_HEADER,
    "## Connection options\n\nThe commands that connect to an agent accept these.\n",
    renderOptions(connection),
    "## Shared options\n\nThe commands that accept one of these link to this table.\n",
    renderOptions(shared),
    ...sections,
  ].join("\n");
}

function listCommands(
  command: Command,
  path: readonly string[] = [],
): CommandInfo[] {
  const visible = command.createHelp().visibleCommands(command);
  const descendants = command.commands
    .filter((child) => visible.includes(child))
    .flatMap((child) => listCommands(child, [...path, child.name()]));
  if (path.length === 0) return descendants;
  return [{
    name: path.join(" "),
    usage: command.usage(),
    description: command.description(),
    options: command.options.filter(({ hidden }) => !hidden),
  }, ...descendants];
}

/** Returns the options that every command that connects to an agent has. */
function findConnectionOptions(commands: readonly CommandInfo[]): Option[] {
  const [first, ...others] = commands.filter(isClientCommand);
  return (first?.options ?? []).filter(({ flags }) =>
    others.every(({ options }) =>
      options.some((option) => option.flags === flags)
    )
  );
}

/**
 * Returns one of each set of identical options that several commands have. If a flag
 * has several meanings, only the most common one is shared.
 */
function findSharedOptions(options: readonly Option[]): Option[] {
  const sets = [...Map.groupBy(options, toRowText).values()]
    .filter(({ length }) => length >= SHARED_COUNT_MIN)
    .sort((a, b) => a.length - b.length);
  const byName = new Map(
    sets.flatMap(([option]) =>
      option ? [[option.name(), option] as const] : []
    ),
  );
  return [...byName.values()].sort((a, b) => a.name() < b.name() ? -1 : 1);
}

function isClientCommand({ options }: CommandInfo): boolean {
  return options.some((option) => option.name() === "addr");
}

function renderOptions(options: readonly Option[]): string {
  if (options.length === 0) return "";
  return renderTable([
    ["flag", "meaning", "default", "environment"],
    ...options.map(toRow),
  ]);
}

function toRow(option: Option): string[] {
  return [
    `\`${option.flags}\``,
    escapeHtml(option.description),
    escapeHtml(formatDefault(option)),
    isCommandLineOnly(option) ? "" : `\`${environmentVariableName(option)}\``,
  ];
}

function toRowText(option: Option): string {
  return toRow(option).join("\n");
}

/** Escapes "<" outside of code spans, where Markdown would take it for a tag. */
function escapeHtml(text: string): string {
  return text.replace(/`[^`]*`|</g, (match) => match === "<" ? "&lt;" : match);
}

/**
 * Describes the default value of an option. Returns an empty string if it has
 * none.
 */
export function formatDefault(option: Option): string {
  const { defaultValue, defaultValueDescription, argChoices } = option;
  const value = defaultValueDescription ??
    (defaultValue === undefined || defaultValue === false
      ? ""
      : replaceHomePaths(String(defaultValue)));
  const choices = argChoices === undefined ? "" : `; ${argChoices.join(", ")}`;
  return value === "" ? "" : `${value}${choices}`;
}

/**
 * Replaces the current user's directories with "~" paths, so that the output is
 * the same for everyone.
 */
function replaceHomePaths(text: string): string {
  const stateHome = getEnv("XDG_STATE_HOME") ||
    join(getEnv("HOME") || "/", STATE_DIRECTORY);
  return text.replace(configDirectory(getEnv), "~/.proglog")
    .replace(join(stateHome, "proglog"), `~/${STATE_DIRECTORY}/proglog`);
}
