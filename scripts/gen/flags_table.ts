/**
 * Generates the option tables in docs/options.md from the command definitions.
 *
 * Usage: `deno run -A scripts/gen/flags_table.ts [--check]`. With `--check` it
 * writes nothing, and exits with status 1 if the page is out of date.
 */
import { join } from "node:path";
import { buildProgram } from "../../cli/main.ts";
import { isCommandLineOnly } from "../../cli/options/options.ts";
import { environmentVariableName } from "../../cli/options/environment.ts";
import { configDirectory } from "../../net/auth/security_files.ts";
import { getEnv } from "../../net/os/process.ts";

const PAGE_PATH = join(
  import.meta.dirname ?? ".",
  "..",
  "..",
  "docs",
  "options.md",
);
const BEGIN_MARKER =
  "<!-- begin of generated tables: scripts/gen/flags_table.ts -->";
const END_MARKER = "<!-- end of generated tables -->";

type Command = Awaited<ReturnType<typeof buildProgram>>;
type Option = Command["options"][number];
type Row = readonly string[];

const STATE_DIRECTORY = ".local/state";

/** A command's options and its full name, such as "certs init". */
interface CommandInfo {
  readonly name: string;
  readonly options: readonly Option[];
}

/**
 * Returns the page with regenerated tables. Throws if the begin or end marker
 * is missing.
 */
export async function replaceFlagsTables(page: string): Promise<string> {
  const begin = page.indexOf(BEGIN_MARKER);
  const end = page.indexOf(END_MARKER);
  if (begin < 0 || end < begin) {
    throw new Error(
      `${PAGE_PATH} lacks the lines ${BEGIN_MARKER} and ${END_MARKER}`,
    );
  }
  return `${
    page.slice(0, begin)
  }${BEGIN_MARKER}\n\n${await renderFlagsTables()}\n${page.slice(end)}`;
}

/** Returns the current content of docs/options.md. */
export function readOptionsPage(): string {
  return Deno.readTextFileSync(PAGE_PATH);
}

async function renderFlagsTables(): Promise<string> {
  const commands = listCommands(await buildProgram());
  const sharedFlags = findSharedFlags(commands);
  const isShared = (option: Option) => sharedFlags.has(option.flags);
  const clients = commands.filter(isClientCommand);
  const [first] = clients;
  const commandSections = commands.map((command) =>
    renderSection(
      `\`proglog ${command.name}\``,
      command.options.filter((option) =>
        !isClientCommand(command) || !isShared(option)
      ),
    )
  );
  const common = renderSection(
    "Commands that talk to an agent",
    first?.options.filter(isShared) ?? [],
  );
  return [common, ...commandSections].filter((part) => part !== "").join("\n");
}

function listCommands(
  command: Command,
  path: readonly string[] = [],
): CommandInfo[] {
  const descendants = command.commands.flatMap((child) =>
    listCommands(child, [...path, child.name()])
  );
  if (path.length === 0) return descendants;
  return [{ name: path.join(" "), options: command.options }, ...descendants];
}

/**
 * Returns the flags that are common to all client commands, which are the
 * commands that connect to an agent.
 */
function findSharedFlags(
  commands: readonly CommandInfo[],
): ReadonlySet<string> {
  const [first, ...others] = commands.filter(isClientCommand).map(toFlagSet);
  return others.reduce<ReadonlySet<string>>(
    (common, flags) => common.intersection(flags),
    first ?? new Set(),
  );
}

function isClientCommand({ options }: CommandInfo): boolean {
  return options.some((option) => option.name() === "addr");
}

function toFlagSet({ options }: CommandInfo): Set<string> {
  return new Set(options.map(({ flags }) => flags));
}

function renderSection(title: string, options: readonly Option[]): string {
  if (options.length === 0) return "";
  const rows = options.map((option) => [
    `\`${option.flags}\``,
    option.description,
    formatDefault(option),
    isCommandLineOnly(option) ? "" : `\`${environmentVariableName(option)}\``,
  ]);
  const table = renderAlignedTable([
    ["flag", "meaning", "default", "environment"],
    ...rows,
  ]);
  return `### ${title}\n\n${table}`;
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

/** Renders a Markdown table with padded columns, as `deno fmt` would. */
function renderAlignedTable([header = [], ...rows]: readonly Row[]): string {
  const widths = header.map((_, column) =>
    Math.max(...[header, ...rows].map((row) => row[column]?.length ?? 0))
  );
  const renderRow = (cells: Row) =>
    `| ${
      cells.map((cell, column) => cell.padEnd(widths[column] ?? 0)).join(" | ")
    } |\n`;
  const separator = widths.map((width) => "-".repeat(width));
  return [header, separator, ...rows].map(renderRow).join("");
}

if (import.meta.main) {
  const page = readOptionsPage();
  const updated = await replaceFlagsTables(page);
  if (Deno.args.includes("--check")) Deno.exit(page === updated ? 0 : 1);
  Deno.writeTextFileSync(PAGE_PATH, updated);
}
