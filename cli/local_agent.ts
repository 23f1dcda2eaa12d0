/**
 * How client verbs find the agent of this machine where no setting names one. Each
 * agent records where it listens and where its certificates are, in the directory
 * of the system or of its user for such files. `127.0.0.1:8400` counts first: what
 * listens there is used, recorded or not.
 */
import { optionSource, setOption } from "./commander.ts";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import {
  type Endpoint,
  formatEndpoint,
  parseEndpoint,
} from "../core/address.ts";
import { crc32 } from "../core/crc32.ts";
import { isProglogError } from "../core/errors.ts";
import { isLoopback } from "../net/auth/insecure.ts";
import {
  clientFiles,
  configDirectory,
  SECURITY_FILES,
} from "../net/auth/security_files.ts";
import {
  makeDirectory,
  namesIn,
  readText,
  removeFile,
  writeAtomically,
} from "../net/os/files.ts";
import { systemCodeOf } from "../net/os/system_error.ts";
import { stateDirectory } from "./data_directory.ts";
import type { ClientCommand, ClientValues } from "./options.ts";
import { printRemark } from "./output.ts";
import { unreachableAt } from "./reach.ts";

type Environment = (name: string) => string | undefined;

interface LocalAgent {
  readonly name: string;
  /** Where it listens; 0.0.0.0 and :: are all addresses of the machine. */
  readonly listensAt: Endpoint;
  /** Where others reach it: its certificate has this host. */
  readonly address: Endpoint;
  /** Of certificates and keys. */
  readonly configDirectory: string;
}

/** Of systems with systemd, and with its units. */
const SYSTEM_DIRECTORY = "/run/proglog";

/** Throws where no directory can be written. Answers how to remove the record. */
export function recordAgent(
  agent: Omit<LocalAgent, "configDirectory"> & {
    readonly dataDirectory: string;
  },
  env: Environment,
): () => void {
  const { name, dataDirectory } = agent;
  const ofService = env("RUNTIME_DIRECTORY");
  const directories = ofService ? [ofService] : directoriesOf(env);
  const id = crc32(new TextEncoder().encode(dataDirectory)).toString(16);
  const text = JSON.stringify({
    name,
    listens_at: formatEndpoint(agent.listensAt),
    address: formatEndpoint(agent.address),
    config_dir: configDirectory(env),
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
function directoriesOf(env: Environment): string[] {
  const named = env("PROGLOG_RUNTIME_DIR") ?? "";
  if (named !== "") return [named];
  const own = env("XDG_RUNTIME_DIR") ?? "";
  const others = [
    SYSTEM_DIRECTORY,
    join(stateDirectory(env), "proglog-agents"),
  ];
  return own === "" ? others : [join(own, "proglog"), ...others];
}

/**
 * Where nothing names an agent: the agent of this machine, with its
 * certificates. Ends with a usage error where several run and none is at the default.
 */
export async function useLocalAgent(
  command: ClientCommand,
  env: Environment,
): Promise<void> {
  if (optionSource(command, "addr") !== "default") return;
  const recorded = recordedAgents(env);
  if (recorded.length === 0) return;
  const [usual] = command.opts().addr;
  if (usual === undefined) return;
  if (await unreachableAt(usual) === undefined) {
    const agent = recorded.find(({ listensAt }) => covers(listensAt, usual));
    return agent && useCertificates(command, agent, env);
  }
  const running = await whichRun(recorded);
  const [agent, ...others] = running;
  if (agent === undefined) return;
  if (others.length > 0) {
    const places = running.map(({ address }) => formatEndpoint(address));
    command.error(
      `${running.length} agents run on this machine: name one with --addr, of ${
        places.join(", ")
      }`,
    );
  }
  setOption(command, "addr", { value: [agent.address], source: "agent" });
  useCertificates(command, agent, env);
}

function recordedAgents(env: Environment): LocalAgent[] {
  const agents = directoriesOf(env).flatMap((directory) =>
    (readableNamesIn(directory) ?? [])
      .filter((name) => /^agent-\w+\.json$/.test(name))
      .flatMap((name) => agentIn(textOf(join(directory, name)) ?? "") ?? [])
  );
  // A killed agent may have left a record of the same address in another directory.
  const byAddress = Map.groupBy(
    agents,
    ({ listensAt }) => formatEndpoint(listensAt),
  );
  return [...byAddress.values()].map(([first]) => first!);
}

/** An agent of another user may have made the directory for itself alone. */
function readableNamesIn(directory: string): string[] | undefined {
  try {
    return namesIn(directory);
  } catch (error) {
    if (systemCodeOf(error) !== "EACCES") throw error;
    return undefined;
  }
}

function agentIn(text: string): LocalAgent | undefined {
  const { name, listens_at, address, config_dir } = objectIn(text);
  const listensAt = parseEndpoint(`${listens_at}`);
  const reachedAt = parseEndpoint(`${address}`);
  return listensAt === undefined || reachedAt === undefined ? undefined : {
    name: `${name}`,
    listensAt,
    address: reachedAt,
    configDirectory: `${config_dir}`,
  };
}

function objectIn(text: string): Record<string, unknown> {
  try {
    return JSON.parse(text) ?? {};
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return {};
  }
}

/** A record outlives an agent that was killed, and a machine may lose an address. */
async function whichRun(agents: readonly LocalAgent[]): Promise<LocalAgent[]> {
  const own = Object.values(networkInterfaces()).flat()
    .map((one) => one?.address);
  const here = agents.filter(({ listensAt: { host } }) =>
    isAnyAddress(host) || isLoopback(host) || own.includes(host)
  );
  const failures = await Promise.all(
    here.map(({ listensAt: { host, port } }) =>
      unreachableAt({ host: isAnyAddress(host) ? "localhost" : host, port })
    ),
  );
  return here.filter((_, n) => failures[n] === undefined);
}

function covers(listensAt: Endpoint, { host, port }: Endpoint): boolean {
  return listensAt.port === port &&
    (listensAt.host === host || isAnyAddress(listensAt.host));
}

function isAnyAddress(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

/** The caller's own certificates count where the agent's authority made them. */
function useCertificates(
  command: ClientCommand,
  agent: LocalAgent,
  env: Environment,
): void {
  const keys: (keyof ClientValues)[] = [
    "tlsCertFile",
    "tlsKeyFile",
    "tlsCaFile",
  ];
  const isNamed = keys.some((key) => optionSource(command, key) !== "default");
  const own = configDirectory(env);
  const theirs = agent.configDirectory;
  if (isNamed || own === theirs) return;
  const authority = SECURITY_FILES.authority.certificate;
  const ownAuthority = textOf(join(own, authority));
  const { as: name } = command.opts();
  const { certificate, key } = name === undefined
    ? SECURITY_FILES.rootClient
    : clientFiles(name);
  const files = [certificate, key, authority].map((file) => join(theirs, file));
  const texts = files.map(textOf);
  if (texts[2] === undefined || texts[2] === ownAuthority) return;
  const isComplete = !texts.includes(undefined);
  if (!isComplete && ownAuthority !== undefined) return;
  // Of files that nobody named, `clientOptionsOf` says what their directory lacks.
  const source = isComplete ? "agent" : "default";
  keys.forEach((key, n) =>
    setOption(command, key, { value: files[n], source })
  );
  if (ownAuthority === undefined) return;
  printRemark(
    `using the agent ${agent.name} at ${
      formatEndpoint(agent.address)
    } and the certificates in ${theirs}: those in ${own} are of another authority`,
  );
}

/** Undefined where this user may not read it, or it is not there. */
function textOf(path: string): string | undefined {
  try {
    return readText(path, { what: "file", kind: "file" });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}
