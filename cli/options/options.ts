/**
 * Helpers for declaring commands and options, and the connection options that
 * all client commands share.
 */
import type { Trace } from "../../core/trace.ts";
import { getEnv } from "../../net/os/process.ts";
import {
  addOptions,
  type AnyCommand,
  Command,
  type CommandWith,
  Help,
  InvalidArgumentError,
  Option,
  type OptionsOf,
  optionSource,
  type OptionValues,
} from "./commander.ts";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import type { CertificateFiles } from "../../net/auth/certificate_files.ts";
import { configDirectory } from "../../net/auth/security_files.ts";
import {
  clientCertificatePaths,
  DEFAULT_ADDRESS,
  findRemoteAddress,
  parseAgentAddress,
  selectCertificate,
} from "../../net/settings/connection.ts";
import type { TokenSetting } from "../../net/settings/token.ts";
import { CONNECTION_HEADING } from "./help_format.ts";
import { type Parsed, parseDurationMs, parseHostPort } from "../text/units.ts";

/**
 * Creates a command with a one-line summary and runnable examples in its help.
 * `notes` is preformatted text that the help shows before the examples.
 */
export function defineCommand(
  name: string,
  help: { summary: string; notes?: string; examples: readonly string[] },
): Command {
  const examples = help.examples.map((example) => `  $ ${example}`).join("\n");
  const notes = help.notes === undefined ? "" : `${help.notes}\n`;
  return new Command(name)
    .description(help.summary)
    .addHelpText("after", `${notes}\nExamples:\n${examples}\n`);
}

/** Returns the root of the command tree that contains `command`. */
export function rootCommand(command: AnyCommand): AnyCommand {
  return command.parent === null ? command : rootCommand(command.parent);
}

/** Returns the words that select a command, such as "topics list". */
export function commandPath(command: AnyCommand): string {
  if (command.parent === null) return "";
  return `${commandPath(command.parent)} ${command.name()}`.trimStart();
}

/** Returns the option of a command that has this name, such as "dry-run". */
export function findOption(
  command: AnyCommand,
  name: string,
): Option | undefined {
  return command.options.find((option) => option.name() === name);
}

/** Returns the subcommands that the help lists. */
export function visibleCommands(command: AnyCommand): AnyCommand[] {
  const visible = new Help().visibleCommands(command);
  return command.commands.filter((child) => visible.includes(child));
}

/** A command with several modes, some of which use only a part of its options. */
type ModalCommand = AnyCommand & { isActive?: (option: string) => boolean };

/**
 * Declares which options a command uses, given its parsed command line. The others
 * are not read from the environment or a config file.
 */
export function limitActiveOptions(
  command: ModalCommand,
  isActive: (option: string) => boolean,
): void {
  command.isActive = isActive;
}

/** Reports whether a command uses one of its options: see {@link limitActiveOptions}. */
export function isActiveOption(command: ModalCommand, option: Option): boolean {
  return command.isActive?.(option.name()) ?? true;
}

/** An option whose parser returns a `T`. */
type ParsedOption<Flags extends string, T> = Option<
  Flags,
  undefined,
  undefined,
  T
>;

/**
 * Creates an option whose value is parsed by `parse`. A parse failure is a
 * usage error.
 */
export function valueOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string) => Parsed<T>,
): ParsedOption<Flags, T> {
  return new Option(flags, description).argParser((text) =>
    unwrapParsed(parse(text))
  );
}

/** Creates a repeatable option that also accepts a comma-separated list. */
export function listOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string) => Parsed<T>,
): ParsedOption<Flags, T[]> {
  return collectingOption(
    flags,
    description,
    (text) => text.split(",").map((part) => unwrapParsed(parse(part.trim()))),
  );
}

/** Creates a repeatable option whose values may contain commas. */
export function repeatableOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string) => Parsed<T>,
): ParsedOption<Flags, T[]> {
  return collectingOption(
    flags,
    description,
    (text) => [unwrapParsed(parse(text))],
  );
}

/**
 * Marks an option as settable only on the command line. The environment and the
 * config file are shared by all commands, and another command may use the same
 * option name with a different meaning.
 */
export function commandLineOnly<T extends Option>(option: T): T {
  return Object.assign(option, { isCommandLineOnly: true });
}

/** Reports whether an option can be set only on the command line. */
export function isCommandLineOnly(option: Option): boolean {
  return "isCommandLineOnly" in option;
}

/** Marks an option or an argument for which the empty string is an ordinary value. */
export function mayBeEmpty<T extends object>(input: T): T {
  return Object.assign(input, { mayBeEmpty: true });
}

/** Reports whether an option or an argument was marked with {@link mayBeEmpty}. */
export function allowsEmpty(input: object): boolean {
  return "mayBeEmpty" in input;
}

const REPEATABLE_SUFFIX = "(repeatable)";

/** Reports whether an option may be given more than once. */
export function isRepeatable({ description }: Option): boolean {
  return description.endsWith(REPEATABLE_SUFFIX);
}

function collectingOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parseValues: (text: string) => T[],
): ParsedOption<Flags, T[]> {
  // Collect the values here: Commander passes the default as `previous`, and it
  // must be replaced, not extended.
  const values: T[] = [];
  return new Option(flags, `${description} ${REPEATABLE_SUFFIX}`).argParser(
    (text) => {
      values.push(...parseValues(text));
      return [...values];
    },
  );
}

/** Returns a parsed value, or throws a usage error. */
export function unwrapParsed<T>(parsed: Parsed<T>): T {
  if (parsed.ok) return parsed.value;
  throw new InvalidArgumentError(parsed.message);
}

/** The connection and output settings of a client command. */
export interface ClientOptions {
  /** The "host:port" addresses of one or more agents. */
  readonly addrs: readonly string[];
  /** The TLS files: only the CA with a token, and undefined with --insecure. */
  readonly tls: CertificateFiles | Pick<CertificateFiles, "caFile"> | undefined;
  /** The token that replaces the client certificate, if any. */
  readonly bearer?: TokenSetting | undefined;
  /** Whether calls run as the anonymous subject. `tls` must be a node's certificate. */
  readonly isAnonymous?: boolean;
  readonly timeoutMs: number;
  /**
   * The expected cluster ID. If undefined, the ID of the first node that
   * responds is used.
   */
  readonly clusterId: string | undefined;
  /** Whether to print JSON instead of text. */
  readonly json: boolean;
  /** Whether to suppress the warnings about slow or unreachable agents. */
  readonly isQuiet?: boolean;
  /** Whether reads go to `addrs` first, as local reads do. */
  readonly readsFromAddrs?: boolean;
  /**
   * The span of the running command, if tracing is enabled (see
   * command_trace.ts).
   */
  readonly trace?: Trace | undefined;
}

const TIMEOUT_DEFAULT = "10s";

/** Parses the address of a node in any form that clients accept. */
export function parseAgentEndpoint(text: string): Parsed<Endpoint> {
  const value = parseAgentAddress(text);
  return value === undefined ? parseHostPort(text) : { ok: true, value };
}

/** Adds --addr, --tls-*, --insecure, --timeout, --json and --config-file. */
export function addClientOptions<
  Args extends unknown[],
  Values extends OptionValues,
>(command: Command<Args, Values>): Command<Args, Values & ClientValues> {
  return addOptions(command, connectionOptions());
}

function connectionOptions() {
  const defaults = clientCertificatePaths(configDirectory(getEnv));
  const group = new Command()
    .addOption(
      listOption(
        "--addr <host:port>",
        "address of a node in the cluster",
        parseAgentEndpoint,
      )
        .default([DEFAULT_ADDRESS], formatEndpoint(DEFAULT_ADDRESS)),
    )
    .option(
      "--as <name>",
      "use the client certificate NAME-client.pem in the config directory",
    )
    .option(
      "--token-file <path>",
      "file with a token to use instead of a client certificate; or set PROGLOG_AUTH_TOKEN to the token",
    )
    .option(
      "--context <name>",
      "use this context from the config file",
    )
    .option(
      "--tls-cert-file <path>",
      "client certificate",
      defaults.certFile,
    )
    .option(
      "--tls-key-file <path>",
      "private key of the client certificate",
      defaults.keyFile,
    )
    .option(
      "--tls-ca-file <path>",
      "CA certificate for verifying nodes",
      defaults.caFile,
    )
    .option(
      "--insecure",
      "connect without TLS to a local agent that runs with --insecure",
      false,
    )
    .addOption(
      valueOption(
        "--timeout <duration>",
        "how long to wait for a response",
        parseDurationMs,
      )
        .default(10_000, TIMEOUT_DEFAULT),
    )
    .option(
      "--cluster-id <id>",
      "expected cluster ID; nodes of other clusters are rejected (default: the ID of the first node that responds)",
    )
    .option(
      "--otlp-endpoint <url>",
      "send a trace of this command to an OTLP collector, such as http://127.0.0.1:4318",
    )
    .option("--json", "print JSON", false)
    .option(
      "--config-file <path>",
      "YAML or JSON config file",
    );
  for (const option of group.options) {
    if (option.name() !== "json") option.helpGroup(CONNECTION_HEADING);
  }
  return group;
}

/** The values of the options that addClientOptions adds. */
export type ClientValues = OptionsOf<typeof connectionOptions>;

/** A command with the client options. `trace` and `bearer` are set before the action runs. */
export type ClientCommand = CommandWith<
  ClientValues & {
    trace?: Trace | undefined;
    bearer?: TokenSetting | undefined;
  }
>;

/** Reports whether the command uses the options of addClientOptions. */
export function isClientCommand(command: AnyCommand): command is ClientCommand {
  const addr = findOption(command, "addr");
  return addr !== undefined && isActiveOption(command, addr);
}

/**
 * Returns the client options of a parsed command. Exits with a usage error if
 * --insecure is combined with a remote address. A command whose `identity` is "none"
 * needs no client certificate.
 */
export function readClientOptions(
  command: ClientCommand,
  identity: "own" | "none" = "own",
): ClientOptions {
  const values = command.opts();
  if (values.insecure) requireLoopback(command, values.addr);
  const isFlag = (key: keyof ClientValues): boolean =>
    optionSource(command, key) === "cli";
  if (isFlag("tokenFile") && (isFlag("as") || isFlag("tlsCertFile"))) {
    command.error("--token-file cannot be used with --as or --tls-cert-file");
  }
  return {
    addrs: values.addr.map(formatEndpoint),
    tls: values.insecure ? undefined : readCertificateFiles(command, identity),
    ...(!values.insecure && values.bearer && { bearer: values.bearer }),
    timeoutMs: values.timeout,
    clusterId: values.clusterId,
    json: values.json,
    trace: values.trace,
  };
}

/**
 * Returns how long a running command keeps trying to reconnect during an
 * outage: --timeout if it was set explicitly (by a flag, an environment
 * variable or a config file), and Infinity otherwise.
 */
export function readReconnectTimeoutMs(command: ClientCommand): number {
  const isDefault = optionSource(command, "timeout") === "default";
  return isDefault ? Infinity : command.opts().timeout;
}

function readCertificateFiles(
  command: ClientCommand,
  identity: "own" | "none",
): ClientOptions["tls"] {
  const { as: name, tlsCertFile, tlsKeyFile, tlsCaFile } = command.opts();
  if (identity === "none" || command.opts().bearer !== undefined) {
    return { caFile: tlsCaFile };
  }
  return selectCertificate({
    files: { certFile: tlsCertFile, keyFile: tlsKeyFile, caFile: tlsCaFile },
    isDefault: optionSource(command, "tlsCertFile") === "default",
    name,
    configDirectory: configDirectory(getEnv),
  });
}

/**
 * Exits with a usage error if an address is not a loopback address, because
 * plaintext traffic must not leave the machine.
 */
function requireLoopback(
  command: AnyCommand,
  addrs: readonly Endpoint[],
): void {
  const remote = findRemoteAddress(addrs);
  if (remote === undefined) return;
  command.error(
    `--insecure is for loopback addresses only, and --addr is ${remote.host}`,
  );
}

/** Returns a command-line-only option that accepts any text. */
export function textOption<Flags extends string>(
  flags: Flags,
  description: string,
) {
  const parse = (value: string): Parsed<string> => ({ ok: true, value });
  return commandLineOnly(valueOption(flags, description, parse));
}
