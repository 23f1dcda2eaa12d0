/**
 * Dynamic completion candidates from the cluster and the config directory:
 * names of logs, cursors, contexts and users.
 */
import { type AnyCommand, Command } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { environment } from "../../../net/os/process.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientCommand,
  clientOptionsOf,
} from "../../options/options.ts";
import {
  applySettings,
  configFileOf,
  optionNamesOf,
} from "../../options/settings.ts";

/** Maximum time that a completion waits for the cluster. */
const PATIENCE_MS = 1_000;
const NAMES_MAX = 1_000;
/**
 * Matches client certificate files, except hidden ones such as macOS's
 * "._alice-client.pem".
 */
const CLIENT_CERTIFICATE = /^([^.].*)-client\.pem$/;

/** The functions that list candidates, by option name. */
const SOURCES: Readonly<
  Record<string, (program: AnyCommand) => Promise<string[]>>
> = {
  log: (program) =>
    asked(program, ({ logs }) => logs.list(), ({ name }) => name),
  from: (program) => places(program),
  to: (program) => places(program),
  cursor: (program) =>
    asked(program, ({ cursors }) => cursors.list(), ({ cursor }) => cursor),
  context: (program) => Promise.resolve(contexts(program)),
  as: () => Promise.resolve(users()),
};

/**
 * Reports whether the candidates for an option are looked up at completion
 * time.
 */
export function isKnownByCluster(option: string): boolean {
  return Object.hasOwn(SOURCES, option);
}

/** Returns the candidates for an option, or none if the lookup fails. */
export async function valuesOf(
  option: string,
  program: AnyCommand,
): Promise<string[]> {
  try {
    return harmless(await SOURCES[option]?.(program) ?? []);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [];
  }
}

/**
 * Returns the names that contain no shell metacharacters. Shells expand
 * candidates, so a name from a server could otherwise run a command.
 */
export function harmless(names: readonly string[]): string[] {
  return names.filter((name) => /^[\w./@-]+$/.test(name));
}

async function asked<T>(
  program: AnyCommand,
  list: (client: ProglogClient) => AsyncIterable<T>,
  nameOf: (one: T) => string,
): Promise<string[]> {
  const verb = verbWithSettings(program);
  const options = { ...clientOptionsOf(verb), timeoutMs: PATIENCE_MS };
  return await withClient({ ...options, isQuiet: true }, async (client) => {
    const names = new Set<string>();
    for await (const one of list(client)) {
      names.add(nameOf(one));
      if (names.size === NAMES_MAX) break;
    }
    return [...names];
  });
}

/**
 * Returns the candidates for `proglog copy`: context prefixes and log names.
 */
async function places(program: AnyCommand): Promise<string[]> {
  const there = contexts(program).map((name) => `${name}/`);
  return [...there, ...await valuesOf("log", program)];
}

function contexts(program: AnyCommand): string[] {
  const file = configFileOf(verbWithSettings(program), environment);
  return [...file?.contexts.keys() ?? []];
}

function users(): string[] {
  return createDisk().list(configDirectory(environment))
    .flatMap(({ name }) => CLIENT_CERTIFICATE.exec(name)?.[1] ?? []);
}

/**
 * Returns a client command without flags, configured from the environment and
 * the config file.
 */
function verbWithSettings(program: AnyCommand): ClientCommand {
  const verb = addClientOptions(new Command("completion"));
  verb.exitOverride().configureOutput({ writeErr: () => undefined });
  const knownKeys = optionNamesOf(program);
  applySettings(verb, { env: environment, knownKeys });
  return verb;
}
