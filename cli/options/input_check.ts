/**
 * Finds input that a command accepts but ignores or probably misreads: empty values,
 * repeated options, options that consumed the next flag, and unused environment
 * variables. The checks are derived from the declarations of every command.
 *
 * Such input keeps its meaning and causes a warning. It is a usage error only if the
 * command would delete from a log or a cluster that the user did not name.
 */
import { formatEndpoint } from "../../core/address.ts";
import { parseAgentAddress } from "../../net/settings/connection.ts";
import { toVariableName } from "../../net/settings/sources.ts";
import { hideUrlCredentials } from "../text/url_credentials.ts";
import { type AnyCommand, type Option, optionSource } from "./commander.ts";
import { environmentVariableName, type UnusedVariable } from "./environment.ts";
import { findIneffectiveOptions, isDestructive } from "./option_effects.ts";
import {
  findOption,
  isClientCommand,
  isCommandLineOnly,
  isRepeatable,
} from "./options.ts";
import { getLoadedConfig } from "./settings.ts";
import { findMisreadSubcommand } from "./subcommands.ts";

/** A part of the input that is ignored or probably misread. */
interface Problem {
  readonly message: string;
  /** Whether the command may act on something that the user did not name. */
  readonly affectsTarget: boolean;
}

/** One occurrence of an option on the command line. */
interface Occurrence {
  readonly command: AnyCommand;
  readonly option: Option;
  /** The unparsed value; undefined for a switch. */
  readonly text: string | undefined;
}

/** The environment of a command. */
interface Variables {
  readonly values: Readonly<Record<string, string>>;
  readonly unused: readonly UnusedVariable[];
}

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
  ["partition", ["log"]],
  ["prefix", []],
  ["owner", []],
]);

/** The options and arguments for which the empty string is an ordinary value. */
const MAY_BE_EMPTY = [
  "--kafka-rack",
  "--key",
  "--reason",
  "<key>",
  "<value>",
  "<prefix>",
];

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
   * Returns the warnings for a parsed command whose settings have been applied. Exits
   * with a usage error if the command deletes data and its target is in doubt.
   */
  run(command: AnyCommand, variables: Variables): string[] {
    this.#hasRun = true;
    const problems = [
      ...this.#findConsumedFlags(),
      ...findEmptyValues(command, this.#occurrences),
      ...findVariableProblems(command, variables),
      ...findEmptyAddress(command, variables),
      ...findOverriddenContext(command),
    ];
    const unsafe = problems.find(({ affectsTarget }) => affectsTarget);
    if (unsafe !== undefined && isDestructive(command)) {
      command.error(`nothing was changed, because ${unsafe.message}`);
    }
    return [
      ...problems.map(({ message }) => message),
      ...findOverriddenOptions(this.#occurrences),
      ...findIneffectiveOptions(command),
      ...findEmptyToken(command, variables),
      ...findMisreadSubcommand(command),
    ].map(hideUrlCredentials);
  }

  /** Returns the warnings that may explain an error of the parser. */
  explainParseError(): string[] {
    if (this.#hasRun) return [];
    return this.#findConsumedFlags().map(({ message }) => message);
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
  #findConsumedFlags(): Problem[] {
    return this.#occurrences.flatMap(({ command, option, text }) => {
      const consumed = command.options.find((other) =>
        hasFlag(other, text?.split("=")[0])
      )?.name();
      const isSeparateWord = this.#args.some((word, index) =>
        word === text && hasFlag(option, this.#args[index - 1])
      );
      if (!isSeparateWord || (consumed === undefined && text !== "--help")) {
        return [];
      }
      return [{
        message:
          `${option.long} takes the flag ${text} as its value: add the missing value, or write ${option.long}=${text}`,
        // With --help or --dry-run, the user has named nothing for deletion.
        affectsTarget: consumed === undefined || consumed === "dry-run" ||
          TARGET_OPTIONS.has(consumed) || TARGET_OPTIONS.has(option.name()),
      }];
    });
  }
}

function hasFlag({ long, short }: Option, word: string | undefined): boolean {
  return word !== undefined && (word === long || word === short);
}

/** Finds the empty options and arguments, which unset shell variables produce. */
function findEmptyValues(
  command: AnyCommand,
  occurrences: readonly Occurrence[],
): Problem[] {
  const options = command.options.map((option) => ({
    label: `--${option.name()}`,
    // A parser may hide an empty value: that of --addr returns the default address.
    value: readTexts(option, occurrences) ??
      command.getOptionValue(option.attributeName()),
    source: command.getOptionValueSource(option.attributeName()),
    affectsTarget: TARGET_OPTIONS.has(option.name()),
  }));
  const operands = command.registeredArguments.map((argument, index) => ({
    label: `<${argument.name()}>`,
    value: command.args.slice(index, argument.variadic ? undefined : index + 1),
    source: "cli",
    affectsTarget: true,
  }));
  return [...options, ...operands].filter(({ label, value, source }) =>
    source !== "default" && [value].flat().includes("") &&
    !MAY_BE_EMPTY.includes(label)
  ).map(({ label, source, affectsTarget }) => ({
    message: source === "config"
      ? `${label} is empty in the config file`
      : `${label} is empty: check for an unset shell variable`,
    affectsTarget,
  }));
}

/** Returns the unparsed values in effect; undefined if the option was not a flag. */
function readTexts(
  option: Option,
  occurrences: readonly Occurrence[],
): string[] | undefined {
  const texts = occurrences.filter((other) =>
    other.option.flags === option.flags
  ).flatMap((
    { text },
  ) => text ?? []);
  if (texts.length === 0) return undefined;
  if (!isRepeatable(option)) return texts.slice(-1);
  return TARGET_OPTIONS.has(option.name()) ? splitList(texts) : texts;
}

/** Finds the occurrences that a later one replaces with a different value. */
function findOverriddenOptions(occurrences: readonly Occurrence[]): string[] {
  const format = ({ option, text }: Occurrence): string =>
    `--${option.name()}${text === undefined ? "" : ` "${text}"`}`;
  const isKeyed = ({ flags }: Option): boolean => /<(key|log)=/.test(flags);
  const groups = Map.groupBy(
    occurrences.filter(({ option }) =>
      !isRepeatable(option) || isKeyed(option)
    ),
    ({ option, text }) =>
      `${option.attributeName()} ${isKeyed(option) ? text?.split("=")[0] : ""}`,
  );
  return [...groups.values()].flatMap((group) => {
    const [last, ...ignored] = new Set(group.map(format).reverse());
    return ignored.map((text) => `${text} is ignored: ${last} overrides it`);
  });
}

/** Finds the unused variables, and the empty ones that would select the target. */
function findVariableProblems(
  command: AnyCommand,
  { values, unused }: Variables,
): Problem[] {
  const implicitTargets = command.options.filter((option) =>
    isImplicitTarget(command, option.name())
  );
  const empty = implicitTargets.filter((option) => !isCommandLineOnly(option))
    .map((option) => option.name())
    .filter((name) => values[toVariableName(name)] === "");
  return [
    ...unused.map(({ name, intended, advice }) => ({
      message: `the environment variable ${name} has no effect: ${advice}`,
      affectsTarget: implicitTargets.map(environmentVariableName)
        .includes(intended),
    })),
    ...empty.map((name) => ({
      message: `the environment variable ${
        toVariableName(name)
      } is empty: unset it to use the default, or pass --${name}`,
      affectsTarget: true,
    })),
  ];
}

/** Reports whether an option selects a target that no flag, argument or variable names. */
function isImplicitTarget(command: AnyCommand, name: string): boolean {
  const alternatives = TARGET_OPTIONS.get(name);
  if (alternatives === undefined || !isClientCommand(command)) return false;
  return ![name, ...alternatives].some((candidate) => {
    const key = findOption(command, candidate)?.attributeName() ?? "";
    const source = command.getOptionValueSource(key);
    const isArgument = command.args.length > 0 &&
      command.registeredArguments[0]?.name() === candidate;
    return source === "cli" || source === "env" || isArgument;
  });
}

/** Finds an empty address in PROGLOG_ADDR or the config file, which selects a default. */
function findEmptyAddress(
  command: AnyCommand,
  variables: Variables,
): Problem[] {
  if (!isClientCommand(command)) return [];
  const check = (origin: string, value: unknown): Problem[] =>
    value !== undefined && splitList(value).includes("")
      ? [{ message: `${origin} has an empty address`, affectsTarget: true }]
      : [];
  const source = optionSource(command, "addr");
  if (source === "env") {
    return check("PROGLOG_ADDR", variables.values["PROGLOG_ADDR"]);
  }
  if (source === "cli") return [];
  const config = getLoadedConfig(command);
  return check(
    "the config file",
    config?.context.get("addr") ?? config?.topLevel.get("addr"),
  );
}

/** Finds an empty token, which makes a command fall back to the default certificate. */
function findEmptyToken(command: AnyCommand, { values }: Variables): string[] {
  if (!isClientCommand(command)) return [];
  const { bearer, insecure, as: name } = command.opts();
  if (bearer || insecure || name) return [];
  return ["auth-token", "token-file"].map(toVariableName).filter((variable) =>
    values[variable] === ""
  )
    .map((variable) =>
      `the environment variable ${variable} is empty, so the command uses a certificate`
    );
}

/** Returns the items of one or more comma-separated lists. */
function splitList(value: unknown): string[] {
  return [value].flat().join(",").split(",").map((text) => text.trim());
}

/** Finds a PROGLOG_ADDR that sends a command to an address outside its --context. */
function findOverriddenContext(command: AnyCommand): Problem[] {
  if (
    !isClientCommand(command) || optionSource(command, "context") !== "cli" ||
    optionSource(command, "addr") !== "env"
  ) return [];
  const { addr, context, clusterId } = command.opts();
  const configured = getLoadedConfig(command)?.context.get("addr");
  if (configured === undefined) return [];
  const addresses = splitList(configured)
    .flatMap((text) => parseAgentAddress(text) ?? [])
    .map(formatEndpoint);
  if (addr.every((one) => addresses.includes(formatEndpoint(one)))) return [];
  return [{
    message: `PROGLOG_ADDR overrides the address of the context "${context}"`,
    // With a cluster ID from the config file, the client rejects other clusters.
    affectsTarget: !clusterId || optionSource(command, "clusterId") === "env",
  }];
}
