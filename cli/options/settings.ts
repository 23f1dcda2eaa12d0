/**
 * Fills in the options that are not on the command line. In order of
 * precedence, they come from the environment (PROGLOG_ADDR for --addr), the
 * selected context, the top level of the config file (addr:), and the default.
 * Every source goes through the option's own parser.
 */
import {
  type AnyCommand,
  CommanderError,
  type CommandWith,
  type Option,
} from "./commander.ts";
import { resolve } from "node:path";
import { isProglogError } from "../../core/errors.ts";
import { isThere } from "../../net/os/files.ts";
import {
  AmbiguousScalar,
  type ConfigFile,
  type ConfigValue,
  type ConfigValues,
  readConfigFile,
} from "../../net/settings/config_file.ts";
import {
  defaultConfigFile,
  type Environment,
  parseSwitch,
  selectContext,
} from "../../net/settings/sources.ts";
import { nearest } from "../../core/nearest.ts";
import { findShellSyntax, type ShellSyntax } from "../../core/shell_syntax.ts";
import { type ClientValues, isRepeatable, isTypedOption } from "./options.ts";
import { environmentNameOf, isOfService } from "./environment.ts";

/** The inputs of {@link applySettings}. */
export interface SettingsSources {
  readonly env: Environment;
  /**
   * The option names of all commands, since one config file may serve several
   * commands.
   */
  readonly knownKeys: ReadonlySet<string>;
}

/** A command that may have the options that select a config file and a context. */
type ConfigurableCommand = CommandWith<
  Pick<ClientValues, "configFile" | "context">
>;

type Text = string | AmbiguousScalar;

/** The unparsed value of an option from the environment or the config file. */
export interface Setting {
  /** The values; more than one for a repeatable option. */
  readonly texts: readonly Text[];
  /**
   * The origin for error messages, such as "environment variable PROGLOG_ADDR".
   */
  readonly origin: string;
  readonly source: "env" | "config";
  /** A more specific message to report if parsing fails. */
  readonly problem?: string | undefined;
}

/** Options that cannot be set in the environment or a config file. */
const NOT_SETTINGS = ["help", "version"];

/**
 * Sets the options that the command line left unset. Exits with a usage error
 * (code 2) if a value or a config key is invalid.
 */
export function applySettings(
  command: AnyCommand,
  sources: SettingsSources,
): void {
  const options = settingsOf(command);
  const { env } = sources;
  refuseShellText(command, env);
  for (const option of options) {
    const setting = inEnvironment(command, { option, env });
    apply(command, { option, setting, env });
  }
  const file = configFileOf(command, sources.env);
  if (file === undefined) return;
  refuseUnknownKeys(command, { file, knownKeys: sources.knownKeys });
  const context = contextOf(command, file);
  for (const option of options) {
    const setting = inFile(option, file, context);
    apply(command, { option, setting, env });
  }
}

/**
 * Returns the options of a command that the environment or a config file may
 * set.
 */
export function settingsOf(command: AnyCommand): Option[] {
  return command.options.filter((option) =>
    !NOT_SETTINGS.includes(option.name()) && !isTypedOption(option)
  );
}

/**
 * Reads the file given by --config-file, or else the default config file if it
 * exists and the command supports one.
 */
export function configFileOf(
  command: ConfigurableCommand,
  env: Environment,
): ConfigFile | undefined {
  const named = command.opts().configFile;
  if (named !== undefined) return readConfigFile(named);
  const takesOne = settingsOf(command).some((option) =>
    option.name() === "config-file"
  );
  return takesOne && hasDefaultConfigFile(env)
    ? readConfigFile(defaultConfigFile(env))
    : undefined;
}

/** Reports whether the config directory contains a config file. */
export function hasDefaultConfigFile(env: Environment): boolean {
  return isThere(defaultConfigFile(env));
}

/**
 * Returns the values of the selected context; empty if none is selected or the
 * command has no --context.
 */
function contextOf(
  command: ConfigurableCommand,
  file: ConfigFile,
): ConfigValues {
  if (!settingsOf(command).some((option) => option.name() === "context")) {
    return new Map();
  }
  try {
    return selectContext(file, command.opts().context);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return command.error(error.message);
  }
}

/** Returns the names of all options in a tree of commands that a file may set. */
export function optionNamesOf(command: AnyCommand): Set<string> {
  const own = settingsOf(command).map((option) => option.name());
  const below = command.commands.flatMap((child) => [...optionNamesOf(child)]);
  return new Set([...own, ...below]);
}

/**
 * Reads an option from the environment. Exits with a usage error if the value
 * contains unprocessed shell syntax, such as the quotes or trailing comment of
 * an env file.
 */
function inEnvironment(
  command: AnyCommand,
  { option, env }: { readonly option: Option; readonly env: Environment },
): Setting | undefined {
  const name = environmentNameOf(option);
  const text = env(name) ?? "";
  const isGiven =
    command.getOptionValueSource(option.attributeName()) === "cli";
  if (isGiven || text === "" || isOfService(name, text)) return undefined;
  const origin = `environment variable ${name}`;
  const found = isFreeText(option)
    ? undefined
    : findShellSyntax(text, { env, comments: "possible" });
  // A parser may accept spaces and "#", so it gets to decide. Leading quotes
  // are always a mistake.
  const isWrong = option.parseArg === undefined || /^\s*["']/.test(text);
  const problem = found && !isExistingPath(option, text, found)
    ? advice(text, found, `${name}=`)
    : undefined;
  if (problem !== undefined && isWrong) {
    command.error(`the ${origin} ${problem}`);
  }
  return { texts: [text], origin, source: "env", problem };
}

/**
 * Formats a shell syntax problem together with the corrected value, if it is
 * known.
 */
function advice(
  value: string,
  { problem, intended: meant }: ShellSyntax,
  before = "",
): string {
  if (meant === undefined) return problem;
  const both = isThere(value) && isThere(meant)
    ? "; both paths exist, so check which one has your data"
    : "";
  return `${problem}: use ${before}${meant}${both}`;
}

/**
 * Reports whether an unexpanded path is usable as it stands. Version 0.1.0 created
 * directories such as `./~/data`, and an upgraded agent must still find its data
 * there. If the intended path exists too, either one may be out of date.
 */
function isExistingPath(
  option: Option,
  value: string,
  { intended: meant }: ShellSyntax,
): boolean {
  return isPathOption(option) && isThere(value) &&
    (meant === undefined || !isThere(meant));
}

function isPathOption({ flags }: Option): boolean {
  return /<(path|dir)>/.test(flags);
}

/** Returns a warning for each unexpanded path that was accepted because it exists. */
export function literalPathWarnings(
  command: AnyCommand,
  env: Environment,
): string[] {
  return settingsOf(command).filter(isPathOption).flatMap((option) => {
    const value = command.getOptionValue(option.attributeName());
    if (typeof value !== "string") return [];
    const found = findShellSyntax(value, { env, comments: "impossible" });
    return found === undefined ? [] : [
      `--${option.name()} ${found.problem}; using the existing directory or file ${
        resolve(value)
      }`,
    ];
  });
}

function isFreeText({ flags }: Option): boolean {
  return /<(text|command|character)>/.test(flags);
}

/**
 * Exits with a usage error if a path or node name on the command line contains
 * unexpanded shell syntax, as in `--data-dir=~/x` or a container's arguments.
 */
function refuseShellText(command: AnyCommand, env: Environment): void {
  for (const option of settingsOf(command)) {
    const key = option.attributeName();
    const value = command.getOptionValue(key);
    if (command.getOptionValueSource(key) !== "cli") continue;
    const problem = problemOfPlace(option, value, env);
    if (problem !== undefined) {
      command.error(`--${option.name()} ${problem}`);
    }
  }
}

/**
 * Returns the problem with a path or node name that is empty or contains
 * unexpanded shell syntax. Such a path would silently start the node with an
 * empty directory, and such a name could be identical on several nodes.
 */
function problemOfPlace(
  option: Option,
  value: unknown,
  env: Environment,
): string | undefined {
  const isPlace = isPathOption(option) || option.name() === "node-name";
  if (!isPlace || typeof value !== "string") return undefined;
  if (value === "") return "is empty";
  const found = findShellSyntax(value, { env, comments: "impossible" });
  if (found === undefined || isExistingPath(option, value, found)) {
    return undefined;
  }
  return advice(value, found);
}

function inFile(
  option: Option,
  { path, values }: ConfigFile,
  context: ConfigValues,
): Setting | undefined {
  const name = option.name();
  const value = context.get(name) ?? values.get(name);
  const texts = value === undefined ? [] : textsOf(value);
  if (texts.length === 0) return undefined;
  return { texts, origin: `key ${name} in ${path}`, source: "config" };
}

interface Given {
  readonly option: Option;
  readonly setting: Setting | undefined;
  readonly env: Environment;
}

/**
 * Parses and stores a setting, unless the command line or the environment has
 * already set the option.
 */
function apply(command: AnyCommand, { option, setting, env }: Given): void {
  const key = option.attributeName();
  const before = command.getOptionValueSource(key);
  if (setting === undefined || before === "cli" || before === "env") return;
  const read = valueIn(option, setting.texts, env);
  if (read.ok) {
    command.setOptionValueWithSource(key, read.value, setting.source);
  } else {
    command.error(`the ${setting.origin} ${setting.problem ?? read.problem}`);
  }
}

function textsOf(value: ConfigValue): Text[] {
  return [value].flat().map((one) =>
    one instanceof AmbiguousScalar ? one : `${one}`
  );
}

type Read =
  | { readonly ok: true; readonly value: unknown }
  | { readonly ok: false; readonly problem: string };

/** Parses the value of an option. A list counts as the option given repeatedly. */
function valueIn(
  option: Option,
  texts: readonly Text[],
  env: Environment,
): Read {
  if (texts.length > 1 && !isRepeatable(option)) {
    return { ok: false, problem: "must be a single value, not a list" };
  }
  let read: Read = { ok: true, value: undefined };
  // The parser of a repeatable option returns all values so far.
  for (const text of texts) {
    read = parseText(option, `${text}`, env);
    if (!read.ok && text instanceof AmbiguousScalar) {
      // An option that rejects 1e3 as text may accept the number 1000.
      const resolved = parseText(option, text.resolved, env);
      if (resolved.ok) read = resolved;
    }
    if (!read.ok) break;
  }
  return read;
}

function parseText(option: Option, text: string, env: Environment): Read {
  if (option.isBoolean() || option.negate) {
    const value = parseSwitch(text);
    return value === undefined
      ? { ok: false, problem: `must be true or false, not "${text}"` }
      : { ok: true, value: option.negate ? !value : value };
  }
  const { parseArg } = option;
  if (parseArg === undefined) {
    const problem = problemOfPlace(option, text, env);
    return problem === undefined
      ? { ok: true, value: text }
      : { ok: false, problem };
  }
  try {
    return { ok: true, value: parseArg(text, undefined) };
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    return { ok: false, problem: `cannot be used: ${error.message}` };
  }
}

function refuseUnknownKeys(
  command: AnyCommand,
  from: { file: ConfigFile; knownKeys: ReadonlySet<string> },
): void {
  for (const [key] of pairsIn(from.file)) {
    if (!from.knownKeys.has(key)) {
      command.error(unknownKey(key, from.file.path, from.knownKeys));
    }
  }
}

/** Returns all entries of a config file, including those in contexts. */
function pairsIn({ values, contexts }: ConfigFile): [string, ConfigValue][] {
  return [values, ...contexts.values()].flatMap((map) => [...map]);
}

function unknownKey(
  key: string,
  path: string,
  known: ReadonlySet<string>,
): string {
  const guess = nearest(key, known);
  const hint = guess === undefined ? "" : ` Did you mean ${guess}?`;
  return `unknown key ${key} in ${path}.${hint}`;
}

/**
 * Validates a config file against the options of all commands, and returns one
 * message per error.
 */
export function faultsOf(
  program: AnyCommand,
  file: ConfigFile,
  env: Environment = () => undefined,
): string[] {
  const known = optionNamesOf(program);
  return pairsIn(file).flatMap(([name, value]) => {
    if (!known.has(name)) return [unknownKey(name, file.path, known)];
    const option = optionNamed(program, name);
    const read = option && valueIn(option, textsOf(value), env);
    return read === undefined || read.ok
      ? []
      : [`the key ${name} in ${file.path} ${read.problem}`];
  });
}

function optionNamed(command: AnyCommand, name: string): Option | undefined {
  const own = command.options.find((option) => option.name() === name);
  if (own !== undefined) return own;
  for (const child of command.commands) {
    const found = optionNamed(child, name);
    if (found !== undefined) return found;
  }
  return undefined;
}
