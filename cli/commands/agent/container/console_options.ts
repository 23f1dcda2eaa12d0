/** The options with which `proglog agent --kafka-env` also serves the console. */
import type { Endpoint } from "../../../../core/address.ts";
import {
  type Command,
  type CommandWith,
  optionSource,
  setOption,
} from "../../../options/commander.ts";
import { limitActiveOptions, valueOption } from "../../../options/options.ts";
import {
  addRegistryOptions,
  readRegistryOptions,
  type RegistryCommand,
  type RegistryValues,
} from "../../../options/registry_options.ts";
import type { RegistryOptions } from "../../../schemas/types.ts";
import { type Parsed, parseHostPort } from "../../../text/units.ts";

/** The timeout of the console's requests to the node and to the registry. */
export const CONSOLE_TIMEOUT_MS = 10_000;
/** The value of --console-addr that turns off a console from another source. */
const NONE = "none";

/** The values of the options that addConsoleOptions adds, and of --kafka-env. */
export type ConsoleValues = RegistryValues & {
  consoleAddr?: Endpoint | typeof NONE;
  kafkaEnv?: true;
};

/** The console that an agent is asked to serve. */
export interface ConsoleRequest {
  readonly address: Endpoint;
  readonly registry: RegistryOptions | undefined;
}

/** Adds --console-addr, and the options of the console's schema registry. */
export function addConsoleOptions<
  Values extends Pick<ConsoleValues, "kafkaEnv">,
>(
  command: Command<[], Values>,
) {
  const withAddress = command.addOption(
    valueOption(
      "--console-addr <host:port>",
      "with --kafka-env, serve the console here without TLS or a login, with the rights of *anonymous; an empty host, as in :8500, means all addresses; none disables it",
      parseConsoleAddress,
    ).helpGroup("Kafka:"),
  );
  // Other agents ignore a registry that the environment or the config file has for commands.
  limitActiveOptions(
    command,
    (name) =>
      !name.startsWith("schema-registry") ||
      command.opts().kafkaEnv === true,
  );
  return addRegistryOptions(withAddress);
}

/**
 * Returns the requested console, or undefined if there is none. Exits with a usage error
 * if an option lacks the one that it depends on.
 */
export function readConsoleRequest(
  command: CommandWith<ConsoleValues>,
): ConsoleRequest | undefined {
  const { consoleAddr: address = NONE, kafkaEnv } = command.opts();
  if (address === NONE) {
    const keys = [
      "schemaRegistry",
      "schemaRegistryLoginFile",
      "schemaRegistryCaFile",
    ] as const;
    if (keys.some((key) => optionSource(command, key) === "cli")) {
      command.error("a schema registry requires --console-addr");
    }
    return undefined;
  }
  if (!kafkaEnv) {
    command.error(
      "--console-addr (PROGLOG_CONSOLE_ADDR) requires --kafka-env, the image's default command. For a console with logins, run `proglog console --login`",
    );
  }
  // An agent has no --timeout.
  const withTimeout = command as RegistryCommand;
  setOption(withTimeout, "timeout", { value: CONSOLE_TIMEOUT_MS });
  return { address, registry: readRegistryOptions(withTimeout) };
}

/** Parses an address in which an empty host means all addresses, as in KAFKA_LISTENERS. */
function parseConsoleAddress(text: string): Parsed<Endpoint | typeof NONE> {
  if (text === NONE) return { ok: true, value: NONE };
  const parsed = parseHostPort(text.startsWith(":") ? `0.0.0.0${text}` : text);
  return parsed.ok ? parsed : {
    ok: false,
    message:
      `Invalid address "${text}": use :PORT or HOST:PORT, as in :8500 or 127.0.0.1:8500`,
  };
}
