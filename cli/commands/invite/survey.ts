/**
 * Collects what an invitation must say about the cluster: from a running agent, or from
 * the data directory if the agent of this machine is stopped. To reach the agent, it may
 * first add this machine's address to the agent's certificate.
 */
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Endpoint, parseEndpoint } from "../../../core/address.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { hasListenerTags } from "../../../core/membership/kafka_tags.ts";
import {
  TAG_KAFKA_ADDRESS,
  TAG_RPC_ADDRESS,
} from "../../../core/membership/node_view.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import { KNOWN_PEERS_FILE } from "../../../net/agent/cluster/known_peers.ts";
import {
  KEYRING_FILE,
  readGossipKeys,
} from "../../../net/auth/gossip_key_file.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { pathExists } from "../../../net/os/files.ts";
import { getEnv, getHostName } from "../../../net/os/process.ts";
import { findSourceAddress } from "../../../net/os/routes.ts";
import { KeyOperation } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { DEFAULT_ADDRESS } from "../../../net/settings/connection.ts";
import {
  findLocalTarget,
  listLocalAgents,
} from "../../../net/settings/local_agent.ts";
import { defaultConfigFile } from "../../../net/settings/sources.ts";
import { probeAddress } from "../../../net/settings/probe.ts";
import {
  certificateHosts,
  checkCertificateHost,
} from "../../../net/transport/certificate_hosts.ts";
import { optionSource } from "../../options/commander.ts";
import { chooseDataDirectory } from "../../options/data_directory.ts";
import {
  type ClientCommand,
  type ClientOptions,
  readClientOptions,
} from "../../options/options.ts";
import { getLoadedConfig } from "../../options/settings.ts";
import { withClient } from "../../shared/connection.ts";
import { printNotice } from "../../terminal/output.ts";
import { isSignedBy, readInstalled } from "./certificates.ts";
import type { UnsavedSettings } from "./node_settings.ts";

const RELOAD_POLL_MS = 250;

/** A node and the addresses that it advertises. */
export interface SurveyedNode {
  readonly name: string;
  readonly isAlive: boolean;
  readonly gossip: Endpoint;
  readonly rpc: Endpoint;
  readonly kafka: Endpoint | undefined;
  /** Whether --kafka-addr has more than the address in `kafka`. */
  readonly hasKafkaList?: boolean;
}

/** The state of the cluster that issues an invitation. */
export interface Survey {
  readonly clusterId: string;
  /** The nodes, with those that are alive first. */
  readonly nodes: readonly SurveyedNode[];
  /** The node of this machine, if it has one with a config file of its own. */
  readonly local: (UnsavedSettings & { readonly name: string }) | undefined;
  /** The options for further requests, or undefined if the agent is stopped. */
  readonly connection: ClientOptions | undefined;
  /** Returns the gossip keys with the primary first, or undefined if gossip.key applies. */
  readGossipKeys(): Promise<readonly string[] | undefined>;
}

/** Surveys the cluster of a command. It must use the CA of the config directory. */
export async function surveyCluster(command: ClientCommand): Promise<Survey> {
  const options = readClientOptions(command);
  const tls = options.tls ??
    command.error("an invitation needs a cluster with TLS: omit --insecure");
  const address = command.opts().addr[0] ?? DEFAULT_ADDRESS;
  const isDefault = optionSource(command, "addr") === "default";
  if (isDefault && await probeAddress(address) !== undefined) {
    return surveyStoppedAgent(command);
  }
  const connection = { ...options, tls: { ...tls, caFile: findCaFile() } };
  const isReloading = await coverAddress(command, address.host);
  const deadlineMs = performance.now() + (isReloading ? options.timeoutMs : 0);
  for (;;) {
    try {
      return await withClient(connection, async (client) => ({
        nodes: await listNodes(client),
        clusterId: requireCluster(client.clusterId),
        local: await findLocalNode(client.clusterId),
        connection,
        readGossipKeys: () => withClient(connection, listGossipKeys),
      }));
    } catch (error) {
      const isMismatch = isProglogError(error) &&
        error.details["kind"] === "certificate_host";
      if (!isMismatch || performance.now() >= deadlineMs) throw error;
      await sleep(RELOAD_POLL_MS);
    }
  }
}

/**
 * Adds an address of this machine to the server certificate of its agent, if it is
 * missing. Reports whether the certificate has changed.
 */
export async function coverAddress(
  command: ClientCommand,
  host: string,
): Promise<boolean> {
  if (isLoopback(host) || findSourceAddress(host) !== host) return false;
  const address = command.opts().addr[0] ?? DEFAULT_ADDRESS;
  const directory = configDirectory(getEnv);
  const local = await findLocalTarget(address, getEnv, {
    settingName: "--addr",
    scope: "agent",
  });
  const out = local?.agent.configDirectory ?? directory;
  const path = join(out, SECURITY_FILES.server.certificate);
  const [certificate] = readInstalled(path);
  if (!certificate || !isSignedBy(certificate, findCaFile())) return false;
  const { raw, validTo } = certificate;
  const { subject } = certificate.toLegacyObject();
  if (checkCertificateHost(host, { subject, raw }) === undefined) return false;
  const { reissueServer } = await import("../../../net/auth/pki.ts");
  const hosts = [...certificateHosts(raw), host];
  reissueServer({ directory, out, hosts, notAfterMs: Date.parse(validTo) });
  printNotice(`added this machine's address ${host} to ${path}`);
  return true;
}

async function findLocalNode(
  clusterId: string | undefined,
): Promise<Survey["local"]> {
  const agents = await listLocalAgents(getEnv);
  const node = agents.find((agent) => agent.clusterId === clusterId);
  const isShared = agents.some((other) =>
    other !== node && other.configFile === node?.configFile
  );
  return isShared ? undefined : node;
}

function findCaFile(): string {
  return join(configDirectory(getEnv), SECURITY_FILES.ca.certificate);
}

async function listNodes(client: ProglogClient): Promise<SurveyedNode[]> {
  return (await client.members()).flatMap(({ name, address, status, tags }) => {
    const gossip = parseEndpoint(address);
    const rpc = parseEndpoint(tags[TAG_RPC_ADDRESS] ?? "");
    const kafka = parseEndpoint(tags[TAG_KAFKA_ADDRESS] ?? "");
    const hasKafkaList = hasListenerTags(tags);
    const isAlive = status === "alive";
    return gossip && rpc
      ? [{ name, isAlive, gossip, rpc, kafka, hasKafkaList }]
      : [];
  }).sort((left, right) => Number(right.isAlive) - Number(left.isAlive));
}

async function listGossipKeys(client: ProglogClient): Promise<string[]> {
  const request = { operation: KeyOperation.LIST, key: "" };
  const { keys } = await client.gossipKey(request).catch((cause) => {
    if (!isProglogError(cause, "invalid_argument")) throw cause;
    throw inviteError(
      "the cluster does not encrypt its gossip. On this machine, use `proglog certs bundle` instead",
    );
  });
  return keys.toSorted((left, right) => right.primaryCount - left.primaryCount)
    .map(({ key }) => key);
}

function requireCluster(clusterId: string | undefined): string {
  if (clusterId) return clusterId;
  throw inviteError(
    "the agent is not in a cluster yet. If it is the first one, restart it once on its machine with --bootstrap",
  );
}

function surveyStoppedAgent(command: ClientCommand): Survey {
  const config = getLoadedConfig(command)?.topLevel;
  const read = (key: string): string => `${config?.get(key) ?? ""}`;
  const directory = getEnv("PROGLOG_DATA_DIR") || read("data-dir") ||
    chooseDataDirectory(getEnv).directory;
  const clusterId = readIdentity({ disk: createDisk(), directory })?.clusterId;
  const hasAddresses =
    [...config?.keys() ?? []].some((key) => /^(rpc|advertise)-/.test(key)) ||
    /[=,/]/.test(read("kafka-addr"));
  const hasPeers = pathExists(join(directory, KNOWN_PEERS_FILE));
  // Without the agent, only the addresses of a single node with simple settings are known.
  if (!clusterId || hasAddresses || hasPeers) {
    throw inviteError(
      "no agent is running on this machine. Start it with `proglog agent`, or select another machine's agent with --addr",
    );
  }
  const gossip = parseEndpoint(read("bind-addr")) ??
    { ...DEFAULT_ADDRESS, port: DEFAULT_ADDRESS.port + 1 };
  const kafka = parseEndpoint(read("kafka-addr"));
  const node: SurveyedNode = {
    name: read("node-name") || getHostName(),
    isAlive: true,
    gossip,
    rpc: { ...DEFAULT_ADDRESS, host: gossip.host },
    kafka: kafka && /^(0\.0\.0\.0|::)$/.test(kafka.host)
      ? { ...kafka, host: gossip.host }
      : kafka,
  };
  const configFile = resolve(
    command.opts().configFile ?? defaultConfigFile(getEnv),
  );
  return {
    clusterId,
    nodes: [node],
    local: { name: node.name, configFile, settings: {} },
    connection: undefined,
    readGossipKeys: () =>
      Promise.resolve(readGossipKeys(join(directory, KEYRING_FILE))?.keys),
  };
}

/** Returns the error for an invitation that cannot be created. */
export function inviteError(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot create the invitation: ${reason}`,
  );
}
