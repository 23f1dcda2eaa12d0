/**
 * Finds the agents on this machine for clients that are given no address. Each
 * agent writes a record, a small JSON file with its address, its cluster and its
 * config directory, to a runtime directory. If a server listens at the default
 * address, clients use its cluster and ignore the agents of other clusters.
 */
import { networkInterfaces } from "node:os";
import { join, resolve } from "node:path";
import {
  type Endpoint,
  formatEndpoint,
  parseEndpoint,
} from "../../core/address.ts";
import { crc32 } from "../../core/bytes/crc32.ts";
import { ProglogError, tryCall } from "../../core/errors.ts";
import { parseObject } from "../../core/text/json.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import { isLoopback } from "../auth/loopback.ts";
import { configDirectory } from "../auth/security_files.ts";
import {
  listNames,
  makeDirectory,
  readText,
  removeFile,
  writeAtomically,
} from "../os/files.ts";
import { getSystemCode } from "../os/system_error.ts";
import { clientCertificatePaths } from "./connection.ts";
import { probeAddress } from "./probe.ts";
import { type Environment, stateDirectory } from "./sources.ts";

/** The record of an agent on this machine. */
export interface LocalAgent {
  readonly name: string;
  /** The listen address. The hosts 0.0.0.0 and :: mean all interfaces. */
  readonly listenAddress: Endpoint;
  /** The advertised address, whose host appears in the agent's certificate. */
  readonly address: Endpoint;
  /** The directory with the agent's certificates and keys. */
  readonly configDirectory: string;
  /** The ID of its cluster. Empty before it has joined one, or if the record lacks it. */
  readonly clusterId: string;
  /** The config file that it reads when it starts. Empty if the record lacks it. */
  readonly configFile: string;
  /** Its name, data directory and addresses by config key, unless they are in that file. */
  readonly settings: Readonly<Record<string, string>>;
  /** When the record was written, in Unix milliseconds; 0 if it does not say. */
  readonly writtenMs: number;
}

/** The local agents that a client uses. */
export interface LocalTarget {
  /** The agent at the first address. */
  readonly agent: LocalAgent;
  readonly addresses: readonly Endpoint[];
}

/** The runtime directory of the systemd service. */
const SYSTEM_DIRECTORY = "/run/proglog";

/**
 * Writes the agent's record to the first writable runtime directory, and
 * returns a function that removes it. Throws if none is writable.
 */
export function writeAgentRecord(
  agent: Omit<LocalAgent, "configDirectory" | "writtenMs"> & {
    readonly dataDirectory: string;
    readonly configDirectory?: string | undefined;
  },
  env: Environment,
): () => void {
  const { name, dataDirectory } = agent;
  const serviceDirectory = env("RUNTIME_DIRECTORY");
  const directories = serviceDirectory
    ? [serviceDirectory]
    : listRuntimeDirectories(env);
  const id = crc32(new TextEncoder().encode(dataDirectory)).toString(16);
  const text = JSON.stringify({
    name,
    listens_at: formatEndpoint(agent.listenAddress),
    address: formatEndpoint(agent.address),
    config_dir: resolve(agent.configDirectory ?? configDirectory(env)),
    cluster_id: agent.clusterId,
    config_file: agent.configFile,
    settings: agent.settings,
    written_ms: Date.now(),
  });
  let failure: unknown;
  for (const directory of directories) {
    const path = join(directory, `agent-${id}.json`);
    try {
      makeDirectory(directory);
      writeAtomically({ path, text, mode: 0o644 });
      return () => removeFile(path);
    } catch (error) {
      failure = error;
    }
  }
  throw failure;
}

/**
 * Returns the directories for agent records, in order of preference. The last one is
 * for a user without a runtime directory, as after `su` or on macOS.
 */
function listRuntimeDirectories(env: Environment): string[] {
  const configuredDirectory = env("PROGLOG_RUNTIME_DIR") ?? "";
  if (configuredDirectory !== "") return [configuredDirectory];
  const userDirectory = env("XDG_RUNTIME_DIR") ?? "";
  const fallbackDirectories = [
    SYSTEM_DIRECTORY,
    join(stateDirectory(env), "proglog-agents"),
  ];
  return userDirectory === ""
    ? fallbackDirectories
    : [join(userDirectory, "proglog"), ...fallbackDirectories];
}

/**
 * Returns the local agents to use, or undefined if no record matches a running agent.
 * The agent at `defaultAddress` selects the target if that address accepts connections.
 * Otherwise, if there are several targets, it throws `invalid_argument` with a message
 * that suggests setting `settingName`.
 */
export async function findLocalTarget(
  defaultAddress: Endpoint,
  env: Environment,
  { settingName, scope }: {
    readonly settingName: string;
    /** Whether all agents of a cluster are one target, or each agent is its own. */
    readonly scope: "cluster" | "agent";
  },
): Promise<LocalTarget | undefined> {
  const recorded = readAgentRecords(env);
  if (recorded.length === 0) return undefined;
  const isSameTarget = (a: LocalAgent, b: LocalAgent): boolean =>
    scope === "cluster" && a.clusterId !== "" && a.clusterId === b.clusterId;
  if (await probeAddress(defaultAddress) === undefined) {
    const agent = recorded.find(({ listenAddress }) =>
      acceptsConnectionsTo(listenAddress, defaultAddress)
    );
    if (agent === undefined) return undefined;
    const peers = await filterRunning(
      recorded.filter((other) => other !== agent && isSameTarget(agent, other)),
    );
    const addresses = peers.map(({ address }) => address);
    return { agent, addresses: [defaultAddress, ...addresses] };
  }
  const running = await filterRunning(recorded);
  const addresses = running.map(({ address }) => address);
  const [agent, ...others] = running;
  if (agent === undefined) return undefined;
  if (others.every((other) => isSameTarget(agent, other))) {
    return { agent, addresses };
  }
  throw new ProglogError(
    "invalid_argument",
    `${running.length} agents are running on this machine: use ${settingName} to choose one of ${
      addresses.map(formatEndpoint).join(", ")
    }`,
  );
}

/** Returns the running agents of this machine. */
export function listLocalAgents(env: Environment): Promise<LocalAgent[]> {
  return filterRunning(readAgentRecords(env));
}

function readAgentRecords(env: Environment): LocalAgent[] {
  const agents = listRuntimeDirectories(env).flatMap((directory) =>
    (tryListNames(directory) ?? [])
      .filter((name) => /^agent-\w+\.json$/.test(name))
      .flatMap((name) =>
        parseRecord(tryReadText(join(directory, name)) ?? "") ?? []
      )
  ).sort((a, b) => b.writtenMs - a.writtenMs);
  // Keep the newest record of each address: a killed agent leaves a stale one.
  const addresses = agents.map(({ listenAddress }) =>
    formatEndpoint(listenAddress)
  );
  return agents.filter((_, index) =>
    addresses.indexOf(addresses[index]!) === index
  );
}

/**
 * Lists a directory. Returns undefined if it is missing, or is private to
 * another user.
 */
function tryListNames(directory: string): string[] | undefined {
  try {
    return listNames(directory);
  } catch (error) {
    if (getSystemCode(error) !== "EACCES") throw error;
    return undefined;
  }
}

function parseRecord(text: string): LocalAgent | undefined {
  const record = parseObject(text);
  const { name, listens_at, address, config_dir, cluster_id, written_ms } =
    record;
  const listenAddress = parseEndpoint(`${listens_at}`);
  const advertisedAddress = parseEndpoint(`${address}`);
  return listenAddress === undefined || advertisedAddress === undefined
    ? undefined
    : {
      name: `${name}`,
      listenAddress,
      address: advertisedAddress,
      configDirectory: `${config_dir}`,
      clusterId: `${cluster_id ?? ""}`,
      configFile: `${record["config_file"] ?? ""}`,
      settings: Object.fromEntries(
        Object.entries(record["settings"] ?? {}).map((
          [key, value],
        ) => [key, `${value}`]),
      ),
      writtenMs: Number(written_ms) || 0,
    };
}

/**
 * Returns the agents that accept connections, sorted by name. A record is stale if
 * its agent was killed or the machine no longer has its address.
 */
async function filterRunning(
  agents: readonly LocalAgent[],
): Promise<LocalAgent[]> {
  const localAddresses = Object.values(networkInterfaces()).flat()
    .map((entry) => entry?.address);
  const localAgents = agents.filter(({ listenAddress: { host } }) =>
    isWildcardAddress(host) || isLoopback(host) || localAddresses.includes(host)
  );
  const failures = await Promise.all(
    localAgents.map(({ listenAddress: { host, port } }) =>
      probeAddress({ host: isWildcardAddress(host) ? "localhost" : host, port })
    ),
  );
  return localAgents.filter((_, index) => failures[index] === undefined)
    .sort((a, b) => a.name < b.name ? -1 : 1);
}

/**
 * Reports whether a socket that listens on `listenAddress` accepts connections to
 * an endpoint.
 */
function acceptsConnectionsTo(
  listenAddress: Endpoint,
  { host, port }: Endpoint,
): boolean {
  return listenAddress.port === port &&
    (listenAddress.host === host || isWildcardAddress(listenAddress.host));
}

function isWildcardAddress(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

/** Client certificates in the config directory of a local agent. */
export interface AgentCertificates {
  readonly files: CertificateFiles;
  /** Whether the user can read all three files. */
  readonly isComplete: boolean;
  /**
   * Whether these files take precedence over a different CA in the user's own
   * config directory.
   */
  readonly overridesUserCa: boolean;
}

/**
 * Returns the paths of a client's certificate files in the agent's config
 * directory. `name` defaults to root. Returns undefined if the user's own files
 * should be used instead, for example because they have the same CA.
 */
export function findAgentCertificates(
  agent: LocalAgent,
  name: string | undefined,
  env: Environment,
): AgentCertificates | undefined {
  const userCa = tryReadText(
    clientCertificatePaths(configDirectory(env)).caFile,
  );
  const files = clientCertificatePaths(agent.configDirectory, name);
  const agentCa = tryReadText(files.caFile);
  if (agentCa === undefined || agentCa === userCa) return undefined;
  const isComplete = [files.certFile, files.keyFile].every((path) =>
    tryReadText(path) !== undefined
  );
  const overridesUserCa = userCa !== undefined;
  if (!isComplete && overridesUserCa) return undefined;
  return { files, isComplete, overridesUserCa };
}

/** Returns the text of a file, or undefined if it is missing or unreadable. */
function tryReadText(path: string): string | undefined {
  return tryCall(() => readText(path, { noun: "file", kind: "file" }));
}
