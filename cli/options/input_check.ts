/**
 * Enforces one rule for every command: input is applied or refused. It refuses empty
 * values, repeated options, options that consumed the next flag or have no effect, and
 * environment variables that were meant for the command but would not reach it.
 *
 * All commands share the environment and the config file, so a setting there that does
 * not concern this command is no error. An empty variable counts as unset, unless a
 * default would then choose the cluster, the topic or the identity.
 */
import { formatEndpoint } from "../../core/address.ts";
import { parseAgentAddress } from "../../net/settings/connection.ts";
import { toVariableName } from "../../net/settings/sources.ts";
import { type AnyCommand, type Option, optionSource } from "./commander.ts";
import {
  environmentVariableName,
  findMisspelledVariables,
  isKubernetesServiceVariable,
} from "./environment.ts";
import { findIneffectiveOptions } from "./option_effects.ts";
import {
  allowsEmpty,
  findOption,
  isActiveOption,
  isClientCommand,
  isCommandLineOnly,
  isRepeatable,
} from "./options.ts";
import { SETTING_NAMES } from "./setting_names.ts";
import { getLoadedConfig } from "./settings.ts";
import { findMisreadSubcommand } from "./subcommands.ts";

/** One occurrence of an option on the command line. */
interface Occurrence {
  readonly command: AnyCommand;
  readonly option: Option;
  /** The unparsed value; undefined for a switch. */
  readonly text: string | undefined;
}

/** The environment of a command. */
type Variables = Readonly<Record<string, string>>;

/**
 * The options that select what a command acts on. Each maps to the other options that
 * can make the same selection.
 */
const TARGET_OPTIONS: ReadonlyMap<string, readonly string[]> = new Map([
  ["addr", ["context", "config-file"]],
  ["context", ["addr"]],
  ["config-file", ["addr", "context"]],
  ["cluster-id", ["addr", "context"]],
  ["log", ["topic"]],
  ["topic", ["log"]],
  ["cursor", ["group"]],
]);

/** The check of one command line. Create it before the program parses `args`. */
export class InputCheck {
  readonly #args: readonly string[];
  readonly #occurrences: Occurrence[] = [];
  #hasRun = false;

  constructor(program: AnyCommand, args: readonly string[]) {
    this.#args = args;
    this.#observe(program);
  }

  /**
   * Exits with a usage error if a parsed command would not apply all of its input. Call
   * it after the settings have been applied.
   */
  run(command: AnyCommand, variables: Variables): void {
    this.#hasRun = true;
    const [problem] = [
      ...this.#findConsumedFlags(),
      ...findEmptyValues(command, this.#occurrences),
      ...findRepeatedOptions(this.#occurrences),
      ...findIneffectiveOptions(command),
      ...findMisreadSubcommand(command),
      ...findUnreadVariables(command, variables),
      ...findEmptyTargets(command, variables),
      ...findEmptyAddress(command, variables),
      ...findEmptyIdentity(command, variables),
      ...findOverriddenContext(command),
    ];
    if (problem !== undefined) command.error(problem);
  }

  /** Returns the problems that may explain an error of the parser. */
  explainParseError(): string[] {
    return this.#hasRun ? [] : this.#findConsumedFlags();
  }

  #observe(command: AnyCommand): void {
    for (const option of command.options) {
      command.on(`option:${option.name()}`, (text?: string) => {
        this.#occurrences.push({ command, option, text });
      });
    }
    for (const child of command.commands) this.#observe(child);
  }

  /** Finds the options whose value is the next flag, as in `--key $UNSET --json`. */
  #findConsumedFlags(): string[] {
    return this.#occurrences.filter(({ command, option, text }) => {
      const isFlag = text === "--help" ||
        command.options.some((other) => hasFlag(other, text?.split("=")[0]));
      return isFlag &&
        this.#args.some((word, index) =>
          word === text && hasFlag(option, this.#args[index - 1])
        );
    }).map(({ option: { long }, text }) =>
      `${long} takes the flag ${text} as its value: add the missing value, or write ${long}=${text}`
    );
  }
}

function hasFlag({ long, short }: Option, word: string | undefined): boolean {
  return word !== undefined && (word === long || word === short);
}

/** Finds the empty options and arguments, which unset shell variables produce. */
function findEmptyValues(
  command: AnyCommand,
  occurrences: readonly Occurrence[],
): string[] {
  const options = command.options.map((option) => ({
    input: option,
    label: `--${option.name()}`,
    // A parser may hide an empty value: that of --addr returns the default address.
    value: readTexts(option, occurrences) ??
      command.getOptionValue(option.attributeName()),
    source: command.getOptionValueSource(option.attributeName()),
  }));
  const operands = command.registeredArguments.map((argument, index) => ({
    input: argument,
    label: `<${argument.name()}>`,
    value: command.args.slice(index, argument.variadic ? undefined : index + 1),
    source: "cli",
  }));
  return [...options, ...operands].filter(({ input, value, source }) =>
    source !== "default" && [value].flat().includes("") && !allowsEmpty(input)
  ).map(({ label, source }) =>
    source === "config"
      ? `${label} is empty in the config file: give the key a value, or remove it`
      : `${label} is empty: check for an unset shell variable`
  );
}

/** Returns the unparsed values of an option; undefined if it was not a flag. */
function readTexts(
  option: Option,
  occurrences: readonly Occurrence[],
): string[] | undefined {
  const texts = occurrences
    .filter((other) => other.option.flags === option.flags)
    .flatMap(({ text }) => text ?? []);
  if (texts.length === 0) return undefined;
  const isTargetList = isRepeatable(option) &&
    TARGET_OPTIONS.has(option.name());
  return isTargetList ? splitList(texts) : texts;
}

/** Finds the options that have several different values, of which only one could apply. */
function findRepeatedOptions(occurrences: readonly Occurrence[]): string[] {
  const format = ({ option, text }: Occurrence): string =>
    `--${option.name()}${text === undefined ? "" : ` "${text}"`}`;
  // A record may have several headers with one name, but a key has one value.
  const isKeyed = ({ flags }: Option): boolean => /<(?!name)\S+=/.test(flags);
  const groups = Map.groupBy(
    occurrences.filter(({ option }) =>
      !isRepeatable(option) || isKeyed(option)
    ),
    ({ option, text }) =>
      `${option.attributeName()} ${isKeyed(option) ? text?.split("=")[0] : ""}`,
  );
  return [...groups.values()].flatMap((group) => {
    const [first, second] = new Set(group.map(format));
    if (second === undefined) return [];
    return [`${first} conflicts with ${second}: pass only one of them`];
  });
}

/**
 * Finds the variables that would set an option of this command if they were spelled
 * correctly, or if the option were not only a flag.
 */
function findUnreadVariables(
  command: AnyCommand,
  variables: Variables,
): string[] {
  const unset = command.options.filter((option) =>
    isActiveOption(command, option) && !isChosen(command, option.name())
  );
  const flagOnly = unset.filter((option) => {
    const name = environmentVariableName(option);
    const value = variables[name];
    return value && !SETTING_NAMES.has(option.name()) &&
      !isKubernetesServiceVariable(name, value);
  }).map((option) => ({
    name: environmentVariableName(option),
    advice: `unset it, or pass --${option.name()} on the command line`,
  }));
  const readable = [
    ...unset.filter((option) => !isCommandLineOnly(option))
      .map(environmentVariableName),
    ...findOption(command, "config-file") ? ["PROGLOG_CONFIG_DIR"] : [],
    ...isClientCommand(command) ? ["PROGLOG_AUTH_TOKEN"] : [],
  ];
  const misspelled = findMisspelledVariables(variables, SETTING_NAMES)
    .filter(({ intended }) =>
      readable.includes(intended) && !variables[intended]
    )
    .map(({ name, intended }) => ({
      name,
      advice: `did you mean ${intended}?`,
    }));
  return [...flagOnly, ...misspelled].map(({ name, advice }) =>
    `the environment variable ${name} has no effect: ${advice}`
  );
}

/** Finds the empty variables that would leave the choice of the target to a default. */
function findEmptyTargets(command: AnyCommand, variables: Variables): string[] {
  if (!isClientCommand(command)) return [];
  return command.options.filter((option) =>
    TARGET_OPTIONS.has(option.name()) &&
    variables[environmentVariableName(option)] === "" &&
    !isChosen(command, option.name())
  ).map((option) =>
    `the environment variable ${
      environmentVariableName(option)
    } is empty: unset it to use the default, or pass --${option.name()}`
  );
}

/** Reports whether a flag, an argument or a variable makes the choice of an option. */
function isChosen(command: AnyCommand, name: string): boolean {
  const argument = command.args.length > 0
    ? command.registeredArguments[0]?.name()
    : undefined;
  return [name, ...TARGET_OPTIONS.get(name) ?? []].some((candidate) => {
    const key = findOption(command, candidate)?.attributeName() ?? "";
    const source = command.getOptionValueSource(key);
    return source === "cli" || source === "env" ||
      argument?.endsWith(candidate);
  });
}

/** Finds an empty address in PROGLOG_ADDR or the config file, which selects a default. */
function findEmptyAddress(command: AnyCommand, variables: Variables): string[] {
  if (!isClientCommand(command)) return [];
  const check = (origin: string, value: unknown): string[] =>
    value !== undefined && splitList(value).includes("")
      ? [`${origin} has an empty address`]
      : [];
  const source = optionSource(command, "addr");
  if (source === "env") return check("PROGLOG_ADDR", variables["PROGLOG_ADDR"]);
  if (source === "cli") return [];
  const config = getLoadedConfig(command);
  return check(
    "the config file",
    config?.context.get("addr") ?? config?.topLevel.get("addr"),
  );
}

/** Finds an empty credential, which would make a command use the default certificate. */
function findEmptyIdentity(
  command: AnyCommand,
  variables: Variables,
): string[] {
  if (!isClientCommand(command)) return [];
  const { bearer, insecure, as: name } = command.opts();
  const hasCertificate = optionSource(command, "tlsCertFile") !== "default";
  if (bearer || insecure || name || hasCertificate) return [];
  return ["auth-token", "token-file", "as", "tls-cert-file"].map(toVariableName)
    .filter((variable) => variables[variable] === "")
    .map((variable) =>
      `the environment variable ${variable} is empty: unset it to use the default certificate`
    );
}

/** Returns the items of one or more comma-separated lists. */
function splitList(value: unknown): string[] {
  return [value].flat().join(",").split(",").map((text) => text.trim());
}

/** Finds a PROGLOG_ADDR that may send a command to another cluster than its --context. */
function findOverriddenContext(command: AnyCommand): string[] {
  if (
    !isClientCommand(command) || optionSource(command, "context") !== "cli" ||
    optionSource(command, "addr") !== "env"
  ) return [];
  const { addr, context, clusterId } = command.opts();
  // With a cluster ID from a flag or the config file, the client rejects other clusters.
  if (clusterId && optionSource(command, "clusterId") !== "env") return [];
  const configured = getLoadedConfig(command)?.context.get("addr");
  if (configured === undefined) return [];
  const addresses = splitList(configured)
    .flatMap((text) => parseAgentAddress(text) ?? [])
    .map(formatEndpoint);
  if (addr.every((one) => addresses.includes(formatEndpoint(one)))) return [];
  return [
    `PROGLOG_ADDR overrides the address of the context "${context}": unset it, or pass --addr`,
  ];
}
