/**
 * Prepares invitations, and the steps that remain. Importing this file loads node-forge.
 */
import { isIP } from "node:net";
import { basename, join } from "node:path";
import { issueLeaf } from "../../../certs/issue.ts";
import { checkClientName } from "../../../certs/validation.ts";
import { formatEndpoint } from "../../../core/address.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import { planBundle, readCa } from "../../../net/auth/pki.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import { readPem } from "../../../net/auth/pem_file.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { getEnv, getHostName } from "../../../net/os/process.ts";
import { findSourceAddress } from "../../../net/os/routes.ts";
import type { ClientCommand, ClientOptions } from "../../options/options.ts";
import { formatCommand, quoteForShell } from "../../text/command_line.ts";
import { warnOfIssuerClock } from "../../shared/issuer_clock.ts";
import {
  formatWildcard,
  planRestarts,
  resolveMachine,
  type Step,
} from "./addresses.ts";
import {
  type ClientInvitation,
  type Invitation,
  INVITED_NAME,
  isInvitationPath,
  type NodeInvitation,
} from "./invitation.ts";
import type { UnsavedSettings } from "./node_settings.ts";
import { SERVICE_PATHS, START_SERVICE } from "./service.ts";
import {
  coverAddress,
  inviteError,
  surveyCluster,
  type SurveyedNode,
} from "./survey.ts";

const KAFKA_PORT = 9092;

/** The options that both kinds of invitations take. */
interface InviteOptions {
  readonly out?: string | undefined;
  readonly via?: string | undefined;
  readonly validityDays: number;
}

/** An invitation that has not been written yet, with its instructions. */
export interface Prepared<Contents extends Invitation = Invitation> {
  readonly invitation: Contents;
  readonly path: string;
  readonly steps: readonly Step[];
  readonly notes: readonly string[];
  /** The settings to save for this machine's agent once the invitation is written. */
  readonly unsaved: UnsavedSettings | undefined;
}

/** Prepares the invitation of a machine. For a member, it renews the certificates. */
export async function prepareNode(
  command: ClientCommand,
  options: InviteOptions & {
    readonly hosts: readonly string[];
    readonly name?: string | undefined;
  },
): Promise<Prepared<NodeInvitation>> {
  const directory = configDirectory(getEnv);
  readCa(directory);
  const hosts = options.hosts.map((host) => host.replace(/^\[|[\].]$/g, ""));
  const addresses = await resolveMachine(hosts);
  const survey = await surveyCluster(command);
  if (survey.connection) {
    await warnOfIssuerClock(survey.connection, options.validityDays);
  }
  const member = survey.nodes.find(({ gossip: { host } }) =>
    addresses.includes(host) && !isLoopback(host)
  );
  const others = survey.nodes.filter((node) => node !== member);
  const { nodes, steps, unsaved } = planRestarts(
    survey,
    { via: options.via, destinations: addresses },
  );
  const address = chooseNodeAddress(addresses, nodes);
  const name = chooseName(options.name ?? member?.name, { hosts, others });
  const memberHosts = [member?.rpc, member?.kafka].flatMap((endpoint) =>
    endpoint?.host ?? []
  );
  const files = planBundle({
    directory,
    out: "",
    hosts: [...hosts, ...addresses, ...memberHosts],
    validityDays: options.validityDays,
    gossipKeys: await survey.readGossipKeys(),
  });
  for (const { rpc } of nodes) await coverAddress(command, rpc.host);
  const port = nodes.find(({ kafka }) => kafka)?.kafka?.port;
  const invitation: NodeInvitation = {
    kind: "node",
    name,
    clusterId: survey.clusterId,
    addresses,
    seeds: nodes.map(({ gossip }) => formatEndpoint(gossip)),
    kafkaAddress: port === undefined
      ? undefined
      : (isLoopback(address) ? formatEndpoint : formatWildcard)(
        { host: address, port },
      ),
    files: Object.fromEntries(files.map(({ path, text }) => [path, text])),
  };
  const path = options.out ?? `${name}.invite`;
  const machine = hosts.find((host) => isIP(host) !== 0) ?? hosts[0]!;
  const isRunning = member?.isAlive === true;
  const isService = survey.local?.configFile === SERVICE_PATHS.configFile;
  steps.push(
    ...planNodeSteps({ path, machine, isRunning, isService }),
    planCheck(nodes),
  );
  const notes = isRunning
    ? []
    : [...listNodeNotes(nodes.length + 1), describeCaKey(directory)];
  return { invitation, path, steps, notes, unsaved };
}

/** Returns the first address of a machine that can exchange gossip with the nodes. */
function chooseNodeAddress(
  addresses: readonly string[],
  nodes: readonly SurveyedNode[],
): string {
  const versions = nodes.map(({ gossip }) => isIP(gossip.host));
  const address = addresses.find((host) => versions.includes(isIP(host)));
  if (address === undefined) {
    throw inviteError(
      `the cluster uses IPv${
        versions[0]
      }. Specify such an address of the new machine`,
    );
  }
  if (!isLoopback(address) && findSourceAddress(address) === address) {
    throw inviteError(
      `${address} is this machine. Specify the new machine, or renew the certificates of this one with \`proglog certs renew\``,
    );
  }
  return address;
}

/**
 * Returns a name that no live node has. The default comes from the invited host, because
 * machines that were cloned from one image may have the same host name.
 */
function chooseName(
  given: string | undefined,
  { hosts, others }: {
    readonly hosts: readonly string[];
    readonly others: readonly SurveyedNode[];
  },
): string {
  const candidates = given !== undefined
    ? [given]
    : hosts.flatMap((host) =>
      isIP(host) === 0
        ? [host.split(".")[0]!, host]
        : [`node-${host.replace(/\W+/g, "-")}`]
    );
  const name = candidates.find((candidate) =>
    !others.some(({ name, isAlive }) => isAlive && name === candidate)
  );
  if (name !== undefined && INVITED_NAME.test(name)) return name;
  const problem = name === undefined ? "belongs to another node" : "is invalid";
  throw inviteError(
    `the name "${name ?? candidates[0]}" ${problem}. Choose one with --name`,
  );
}

function planNodeSteps(
  { path, machine, isRunning, isService }: {
    readonly path: string;
    readonly machine: string;
    readonly isRunning: boolean;
    /** Whether this machine runs the systemd service, which the other should do too. */
    readonly isService: boolean;
  },
): Step[] {
  const file = basename(path);
  // scp would take a leading "-" for an option, and a ":" for a host.
  const source = quoteForShell(/^-|^[^/]*:/.test(path) ? `./${path}` : path);
  const target = isIP(machine) === 6 ? `'[${machine}]:'` : `${machine}:`;
  const seed = isInvitationPath(file) ? file : `./${file}`;
  const move = {
    machine: getHostName(),
    action: "move the file to the invited machine",
    command: `scp ${source} ${target} && rm ${source}`,
  };
  if (isRunning) {
    const action = `${
      isService ? "as root, " : ""
    }renew the certificates of the running agent`;
    return [move, { machine, action, command: formatAccept(path) }];
  }
  if (isService) {
    const action =
      "as root, after you have installed the unit, start the service";
    return [move, {
      machine,
      action,
      command: `${formatAccept(path)} && ${START_SERVICE}`,
    }];
  }
  const action = "start the agent, and then delete the file";
  const command = formatCommand("agent", [], { join: seed });
  return [move, { machine, action, command }];
}

function planCheck(nodes: readonly SurveyedNode[]): Step {
  // Without --addr, a command finds an agent only if one runs on its machine.
  const local = nodes.filter(({ gossip: { host } }) =>
    findSourceAddress(host) === host
  );
  const flags = local.length > 0 ? {} : { addr: formatEndpoint(nodes[0]!.rpc) };
  return {
    machine: getHostName(),
    action: "check the cluster",
    command: formatCommand("status", [], flags),
  };
}

function formatAccept(path: string): string {
  const file = basename(path).replace(/^-/, "./-");
  return `${formatCommand("invite accept", [file])} && rm ${
    quoteForShell(file)
  }`;
}

function describeCaKey(directory: string): string {
  const path = join(directory, SECURITY_FILES.ca.key);
  return `The CA's key exists only on this machine, in ${path}. Keep a copy offline: invitations and renewals need it.`;
}

function listNodeNotes(nodeCount: number): string[] {
  return [
    "The machines must reach each other's ports, by default 8400 (TCP) and 8401 (TCP and UDP).",
    "If you start the other agents with --tokens-file or --limit, do the same on the new node.",
    ...nodeCount === 2
      ? [
        "Two nodes tolerate no failure: writes stop if either is down. Invite a third.",
      ]
      : [],
  ];
}

/** Prepares the invitation of an application or a person. */
export async function prepareClient(
  command: ClientCommand,
  { name, via, out, validityDays }: InviteOptions & { readonly name: string },
): Promise<
  Prepared<ClientInvitation> & {
    readonly connection: ClientOptions | undefined;
  }
> {
  checkClientName(name);
  const directory = configDirectory(getEnv);
  const issuer = readCa(directory);
  const survey = await surveyCluster(command);
  if (survey.connection) {
    await warnOfIssuerClock(survey.connection, validityDays);
  }
  const { nodes, steps, unsaved } = planRestarts(
    survey,
    { via, destinations: [] },
  );
  for (const { rpc } of nodes) await coverAddress(command, rpc.host);
  const nowMs = Date.now();
  const { certificatePem, keyPem } = issueLeaf(
    { name, role: "client", nowMs, notAfterMs: nowMs + validityDays * DAY_MS },
    issuer,
  );
  const brokers = nodes.flatMap(({ kafka }) => kafka ?? []);
  const notes: string[] = [];
  if (brokers.length === 0) {
    brokers.push(...nodes.map(({ rpc }) => ({ ...rpc, port: KAFKA_PORT })));
    notes.push(
      `For Kafka clients, add \`kafka-addr: ${
        formatWildcard(brokers[0]!)
      }\` to the config file of every node, and restart its agent.`,
    );
  }
  notes.push(describeCaKey(directory));
  const caFile = join(directory, SECURITY_FILES.ca.certificate);
  const invitation: ClientInvitation = {
    kind: "client",
    name,
    rpcAddresses: nodes.map(({ rpc }) => formatEndpoint(rpc)),
    kafkaAddresses: brokers.map(formatEndpoint),
    ca: readPem(caFile, { noun: "file", kind: "certificate" }).text,
    cert: certificatePem,
    key: keyPem,
  };
  const path = out ?? `${name}.invite`;
  steps.push({
    machine: "the client's machine",
    action: "after you have moved the file there, create the context",
    command: formatAccept(path),
  });
  const { connection } = survey;
  return { invitation, path, steps, notes, unsaved, connection };
}
