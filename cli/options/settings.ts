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
  setOption,
} from "./commander.ts";
import { resolve } from "node:path";
import { isProglogError } from "../../core/errors.ts";
import { pathExists } from "../../net/os/files.ts";
import {
  type ConfigFile,
  type ConfigValues,
  readConfigFile,
} from "../../net/settings/config_file.ts";
import {
  defaultConfigFile,
  type Environment,
  selectContext,
} from "../../net/settings/sources.ts";
import { selectToken } from "../../net/settings/token.ts";
import { findShellSyntax } from "../../core/text/shell_syntax.ts";
import {
  type ClientValues,
  findOption,
  isActiveOption,
  isClientCommand,
  isCommandLineOnly,
  isRepeatable,
} from "./options.ts";
import {
  environmentVariableName,
  isKubernetesServiceVariable,
} from "./environment.ts";
import {
  checkLiteral,
  configEntries,
  formatShellProblem,
  formatUnknownKey,
  isUsableLiteralPath,
  type ParseResult,
  parseSwitch,
  parseTexts,
  readFromFile,
  type Setting,
  type SettingText,
  toTexts,
} from "../../net/settings/setting.ts";

/** The inputs of {@link applySettings}. */
export interface SettingsSources {
  readonly env: Environment;
  /**
   * The option names of all commands, since one config file may serve several
   * commands.
   */
  readonly knownKeys: ReadonlySet<string>;
}

/**
 * A command that may have --config-file and --context. A context is a named
 * section of the config file.
 */
type ConfigurableCommand = CommandWith<
  Pick<ClientValues, "configFile" | "context">
>;

/** Maximum number of errors to report for a config file. Each searches for a suggestion. */
const CONFIG_ERRORS_MAX = 100;

/** Options that cannot be set in the environment or a config file. */
const NON_CONFIGURABLE_OPTIONS = ["help", "version"];

/**
 * Sets the options that the command line left unset. Exits with a usage error
 * (code 2) if a value or a config key is invalid.
 */
export function applySettings(
  command: AnyCommand,
  sources: SettingsSources,
): void {
  const options = configurableOptions(command);
  const { env } = sources;
  rejectShellSyntax(command, env);
  for (const option of options) {
    const setting = readFromEnvironment(command, { option, env });
    applySetting(command, { option, setting, env });
  }
  const file = loadConfigFile(command, sources.env);
  if (file) rejectUnknownKeys(command, { file, knownKeys: sources.knownKeys });
  const context = readContext(command, { file, env });
  if (file !== undefined) {
    const loaded: LoadedConfig = { topLevel: file.values, context };
    Object.assign(command, { loadedConfig: loaded });
    for (const option of options) {
      const setting = readFromFile(option.name(), file, context);
      applySetting(command, { option, setting, env });
    }
  }
  if (!isClientCommand(command)) return;
  const hasFlag = (name: string): boolean =>
    options.some((option) =>
      option.name() === name &&
      command.getOptionValueSource(option.attributeName()) === "cli"
    );
  const value = selectToken(command.opts().tokenFile, {
    hasFlag,
    env,
    context,
  });
  if (value !== undefined) setOption(command, "bearer", { value });
}

/** The unparsed values of a config file and of its selected context. */
interface LoadedConfig {
  readonly topLevel: ConfigValues;
  readonly context: ConfigValues;
}

/**
 * Returns the config that {@link applySettings} has loaded for a command, if any. The
 * file may be a pipe, which cannot be read again.
 */
export function getLoadedConfig(
  command: AnyCommand & { readonly loadedConfig?: LoadedConfig },
): LoadedConfig | undefined {
  return command.loadedConfig;
}

/**
 * Returns the options of a command that the environment or a config file may
 * set.
 */
export function configurableOptions(command: AnyCommand): Option[] {
  return command.options.filter((option) =>
    isConfigurable(option) && isActiveOption(command, option)
  );
}

/** Reports whether an option can be configured in some mode of its command. */
function isConfigurable(option: Option): boolean {
  return !NON_CONFIGURABLE_OPTIONS.includes(option.name()) &&
    !isCommandLineOnly(option);
}

/**
 * Reads the file given by --config-file, or else the default config file if it
 * exists and the command supports one.
 */
export function loadConfigFile(
  command: ConfigurableCommand,
  env: Environment,
): ConfigFile | undefined {
  const path = command.opts().configFile;
  if (path !== undefined) return readConfigFile(path);
  const supportsConfigFile = configurableOptions(command).some((option) =>
    option.name() === "config-file"
  );
  return supportsConfigFile && hasDefaultConfigFile(env)
    ? readConfigFile(defaultConfigFile(env))
    : undefined;
}

/** Reports whether the config directory contains a config file. */
function hasDefaultConfigFile(env: Environment): boolean {
  return pathExists(defaultConfigFile(env));
}

/**
 * Returns the values of the selected context; empty if none is selected or the
 * command has no --context.
 */
function readContext(
  command: ConfigurableCommand,
  { file, env }: {
    readonly file: ConfigFile | undefined;
    readonly env: Environment;
  },
): ConfigValues {
  if (
    !configurableOptions(command).some((option) => option.name() === "context")
  ) {
    return new Map();
  }
  try {
    return selectContext(file, command.opts().context, env);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return command.error(error.message);
  }
}

/**
 * Returns the names of all configurable options of a command and its
 * subcommands.
 */
export function collectOptionNames(command: AnyCommand): Set<string> {
  return new Set(collectOptions(command).map((option) => option.name()));
}

/**
 * Reads an option from the environment. Exits with a usage error if the value
 * contains unprocessed shell syntax, such as the quotes or trailing comment of
 * an env file.
 */
function readFromEnvironment(
  command: AnyCommand,
  { option, env }: { readonly option: Option; readonly env: Environment },
): Setting | undefined {
  const name = environmentVariableName(option);
  const text = env(name) ?? "";
  const isSetByFlag =
    command.getOptionValueSource(option.attributeName()) === "cli";
  if (isSetByFlag || text === "" || isKubernetesServiceVariable(name, text)) {
    return undefined;
  }
  const origin = `environment variable ${name}`;
  const shellSyntax = isFreeText(option)
    ? undefined
    : findShellSyntax(text, { env, comments: "possible" });
  // If the option has a parser, let it decide whether spaces and "#" are valid.
  // Leading quotes are always a mistake.
  const isAlwaysInvalid = option.parseArg === undefined ||
    /^\s*["']/.test(text);
  const problem = shellSyntax &&
      !(isPathOption(option) && isUsableLiteralPath(text, shellSyntax))
    ? formatShellProblem(text, shellSyntax, `${name}=`)
    : undefined;
  if (problem !== undefined && isAlwaysInvalid) {
    command.error(`the ${origin} ${problem}`);
  }
  return { texts: [text], origin, source: "env", problem };
}

function isPathOption({ flags }: Option): boolean {
  return /<(path|dir)>/.test(flags);
}

/** Returns a warning for each unexpanded path that was accepted because it exists. */
export function literalPathWarnings(
  command: AnyCommand,
  env: Environment,
): string[] {
  return configurableOptions(command).filter(isPathOption).flatMap((option) => {
    const value = command.getOptionValue(option.attributeName());
    if (typeof value !== "string") return [];
    const shellSyntax = findShellSyntax(value, { env, comments: "impossible" });
    return shellSyntax === undefined ? [] : [
      `--${option.name()} ${shellSyntax.problem}; using the existing directory or file ${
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
function rejectShellSyntax(command: AnyCommand, env: Environment): void {
  for (const option of configurableOptions(command)) {
    const key = option.attributeName();
    const value = command.getOptionValue(key);
    if (command.getOptionValueSource(key) !== "cli") continue;
    const problem = checkPathOrName(option, value, env);
    if (problem !== undefined) {
      command.error(`--${option.name()} ${problem}`);
    }
  }
}

/**
 * Returns an error message if a path or node name is empty or contains
 * unexpanded shell syntax. Such a path would silently start the node with an
 * empty directory, and such a name could be identical on several nodes.
 */
function checkPathOrName(
  option: Option,
  value: unknown,
  env: Environment,
): string | undefined {
  const isPathOrName = isPathOption(option) || option.name() === "node-name";
  if (!isPathOrName || typeof value !== "string") return undefined;
  return checkLiteral(value, isPathOption(option) ? "path" : "name", env);
}

interface SettingInput {
  readonly option: Option;
  readonly setting: Setting | undefined;
  readonly env: Environment;
}

/**
 * Parses and stores a setting, unless the command line or the environment has
 * already set the option.
 */
function applySetting(
  command: AnyCommand,
  { option, setting, env }: SettingInput,
): void {
  const key = option.attributeName();
  const currentSource = command.getOptionValueSource(key);
  if (
    setting === undefined || currentSource === "cli" || currentSource === "env"
  ) return;
  const result = parseSetting(option, setting.texts, env);
  if (result.ok) {
    command.setOptionValueWithSource(key, result.value, setting.source);
  } else {
    command.error(`the ${setting.origin} ${setting.problem ?? result.problem}`);
  }
}

/** The text of an option, and the name of the setting that it is derived from. */
export type Fallback = { readonly text: string; readonly origin: string };

/** Parses and stores the value of an option that nothing has set. A reload keeps it. */
export function applyFallback(
  command: AnyCommand,
  name: string,
  { text, origin }: Fallback,
): void {
  const option = findOption(command, name)!;
  const key = option.attributeName();
  if ((command.getOptionValueSource(key) ?? "default") !== "default") return;
  const result = parseText(option, text, () => undefined);
  if (!result.ok) command.error(`${origin}, as --${name}, ${result.problem}`);
  command.setOptionValueWithSource(key, result.value, "cli");
}

/** Parses the value of an option. A list counts as the option given repeatedly. */
function parseSetting(
  option: Option,
  texts: readonly SettingText[],
  env: Environment,
): ParseResult {
  // The parser of a repeatable option returns all values so far.
  const result = parseTexts(
    texts,
    isRepeatable(option) ? "list" : "single",
    (text) => parseText(option, text, env),
  );
  return result.ok ? { ok: true, value: result.value.at(-1) } : result;
}

function parseText(
  option: Option,
  text: string,
  env: Environment,
): ParseResult {
  if (option.isBoolean() || option.negate) {
    const result = parseSwitch(text);
    return result.ok && option.negate
      ? { ok: true, value: !result.value }
      : result;
  }
  const { parseArg } = option;
  if (parseArg === undefined) {
    const problem = checkPathOrName(option, text, env);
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

function rejectUnknownKeys(
  command: AnyCommand,
  config: { file: ConfigFile; knownKeys: ReadonlySet<string> },
): void {
  for (const [key] of configEntries(config.file)) {
    if (!config.knownKeys.has(key)) {
      command.error(formatUnknownKey(key, config.file.path, config.knownKeys));
    }
  }
}

/**
 * Validates a config file against the options of all commands, and returns one
 * message per error, up to a limit. A value is valid if any command accepts it.
 */
export function validateConfigFile(
  program: AnyCommand,
  file: ConfigFile,
  env: Environment = () => undefined,
): string[] {
  const known = collectOptionNames(program);
  const options = collectOptions(program);
  return configEntries(file).values().flatMap(([name, value]) => {
    if (!known.has(name)) return [formatUnknownKey(name, file.path, known)];
    const texts = toTexts(value);
    if (texts.length === 0) return [];
    const results = options.filter((option) => option.name() === name)
      .map((option) => parseSetting(option, texts, env));
    const [first] = results;
    return first === undefined || first.ok || results.some(({ ok }) => ok)
      ? []
      : [`the key ${name} in ${file.path} ${first.problem}`];
  }).take(CONFIG_ERRORS_MAX).toArray();
}

/** Returns the configurable options of a command and its subcommands. */
export function collectOptions(command: AnyCommand): Option[] {
  return [
    ...command.options.filter(isConfigurable),
    ...command.commands.flatMap(collectOptions),
  ];
}
