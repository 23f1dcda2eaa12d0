/**
 * Dynamic completion candidates from the cluster and the config directory:
 * names of logs, topics, groups, transactions, cursors, contexts and users.
 */
import { type AnyCommand, Command } from "../../options/commander.ts";
import { isProglogError } from "../../../core/errors.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { getEnv } from "../../../net/os/process.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientCommand,
  readClientOptions,
} from "../../options/options.ts";
import {
  applySettings,
  collectOptionNames,
  loadConfigFile,
} from "../../options/settings.ts";

/** Maximum time that a completion waits for the cluster. */
const TIMEOUT_MS = 1_000;
const NAMES_MAX = 1_000;
/**
 * Matches client certificate files, except hidden ones such as macOS's
 * "._alice-client.pem".
 */
const CLIENT_CERTIFICATE_PATTERN = /^([^.].*)-client\.pem$/;

/** The functions that list candidates, by the name of an option or argument. */
const CANDIDATE_LISTERS: Readonly<
  Record<string, (program: AnyCommand) => Promise<string[]>>
> = {
  log: (program) =>
    listFromCluster(program, ({ logs }) => logs.list(), ({ name }) => name),
  topic: (program) =>
    listFromCluster(program, ({ topics }) => topics.list(), ({ name }) => name),
  group: (program) =>
    listFromCluster(program, ({ groups }) => groups.list(), ({ name }) => name),
  transaction: (program) =>
    listFromCluster(
      program,
      ({ transactions }) => transactions.list(),
      ({ id }) => id,
    ),
  from: (program) => listCopyLocations(program),
  to: (program) => listCopyLocations(program),
  cursor: (program) =>
    listFromCluster(
      program,
      ({ cursors }) => cursors.list(),
      ({ cursor }) => cursor,
    ),
  context: (program) => Promise.resolve(listContexts(program)),
  as: () => Promise.resolve(listUsers()),
};

/**
 * Reports whether the candidates for an option or argument are looked up at completion
 * time.
 */
export function hasDynamicValues(option: string): boolean {
  return Object.hasOwn(CANDIDATE_LISTERS, option);
}

/** Returns the candidates for an option, or none if the lookup fails. */
export async function listValues(
  option: string,
  program: AnyCommand,
): Promise<string[]> {
  try {
    return filterShellSafe(await CANDIDATE_LISTERS[option]?.(program) ?? []);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [];
  }
}

/**
 * Returns the names that contain no shell metacharacters. Shells expand
 * candidates, so a name from a server could otherwise run a command.
 */
export function filterShellSafe(names: readonly string[]): string[] {
  return names.filter((name) => /^[\w./@-]+$/.test(name));
}

async function listFromCluster<T>(
  program: AnyCommand,
  list: (client: ProglogClient) => AsyncIterable<T>,
  getName: (item: T) => string,
): Promise<string[]> {
  const command = createConfiguredCommand(program);
  const options = { ...readClientOptions(command), timeoutMs: TIMEOUT_MS };
  return await withClient({ ...options, isQuiet: true }, async (client) => {
    const names = new Set<string>();
    for await (const item of list(client)) {
      names.add(getName(item));
      if (names.size === NAMES_MAX) break;
    }
    return [...names];
  });
}

/**
 * Returns the candidates for `proglog copy`: context prefixes and log names.
 */
async function listCopyLocations(program: AnyCommand): Promise<string[]> {
  const prefixes = listContexts(program).map((name) => `${name}/`);
  return [...prefixes, ...await listValues("log", program)];
}

function listContexts(program: AnyCommand): string[] {
  const file = loadConfigFile(createConfiguredCommand(program), getEnv);
  return [...file?.contexts.keys() ?? []];
}

function listUsers(): string[] {
  return createDisk().list(configDirectory(getEnv))
    .flatMap(({ name }) => CLIENT_CERTIFICATE_PATTERN.exec(name)?.[1] ?? []);
}

/**
 * Returns a client command without flags, configured from the environment and
 * the config file.
 */
function createConfiguredCommand(program: AnyCommand): ClientCommand {
  const command = addClientOptions(new Command("completion"));
  command.exitOverride().configureOutput({ writeErr: () => undefined });
  const knownKeys = collectOptionNames(program);
  applySettings(command, { env: getEnv, knownKeys });
  return command;
}
