/**
 * Takes a snapshot of a cluster by querying the status of every node: the Raft
 * members, and the nodes known to gossip that are still joining.
 */
import type { ProglogClient } from "../../net/client/mod.ts";
import type {
  FeatureLevel,
  GetStatusResponse,
  LogStatus,
  Member,
  ReplicaStatus,
} from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { parseSupportedLevel } from "../../core/membership/node_view.ts";
import {
  CERTIFICATE_ERROR_KINDS,
  type ErrorKind,
} from "../../core/error_kinds.ts";
import {
  type ErrorCode,
  isProglogError,
  ProglogError,
} from "../../core/errors.ts";
import { majority } from "../../core/raft/quorum.ts";
import { pause } from "../terminal/lines.ts";
import { withClient } from "./connection.ts";
import { findCurrentLeader } from "./current_leader.ts";
import type { ClientOptions } from "../options/options.ts";
import { compareVersions } from "../../core/text/versions.ts";

/** How long to wait for a node before treating it as unreachable. */
const NODE_TIMEOUT_MS = 2_000;
/** How long to wait for a request that needs the leader. */
const LEADER_TIMEOUT_MS = 5_000;
const POLL_INTERVAL_MS = 100;
/** The codes with which a read fails if no leader serves it. */
const UNANSWERED_CODES: readonly ErrorCode[] = [
  "deadline_exceeded",
  "not_leader",
  "overloaded",
  "unavailable",
  "wrong_cluster",
];

/** The reason why this client rejects the certificate of a node. */
export interface CertificateError {
  readonly kind: ErrorKind;
  readonly message: string;
}

/** Returns the reason if `error` is this client's rejection of a server's certificate. */
export function toCertificateError(
  error: unknown,
): CertificateError | undefined {
  if (!isProglogError(error)) return undefined;
  const { details, message } = error;
  const kind = CERTIFICATE_ERROR_KINDS.find((kind) => kind === details["kind"]);
  return kind && { kind, message };
}

/** The state of one node at the time of a snapshot. */
export interface NodeSnapshot {
  readonly name: string;
  readonly id: string;
  /** The RPC address, as "host:port". */
  readonly address: string;
  readonly role: "leader" | "voter" | "learner" | "joining";
  /** The gossip state: "alive", "leaving", "left", "failed" or "unknown". */
  readonly state: string;
  /** How long the node has been in that state, in milliseconds. */
  readonly sinceMs: number;
  /**
   * The highest feature level that the node supports; undefined if gossip has
   * no record of the node.
   */
  readonly supportedLevel: number | undefined;
  /**
   * The replication progress reported by the leader; undefined for the leader
   * itself, or if there is no leader.
   */
  readonly progress: ReplicaStatus | undefined;
  /** The node's own status; undefined if it is unreachable. */
  readonly status: GetStatusResponse | undefined;
  /** Set if the node is running, and is unreachable only because of its certificate. */
  readonly certificateError?: CertificateError | undefined;
  /** Whether the node accepts connections, but closes them during the TLS handshake. */
  readonly closesHandshake?: boolean | undefined;
  /** The cluster of the agent that responds at the node's address, if that is another one. */
  readonly otherClusterId?: string | undefined;
}

/** The state of a cluster at one point in time. */
export interface ClusterSnapshot {
  readonly clusterId: string;
  /** The first of `logs`, which carries the Raft status. */
  readonly log: LogStatus | undefined;
  /**
   * The logs as reported by the leader, or by the first agent contacted if
   * there is no leader.
   */
  readonly logs: readonly LogStatus[];
  /** The name of the leader; undefined if there is none that this client can reach. */
  readonly leader: string | undefined;
  /** The name of a node with a `certificateError` that another node follows. */
  readonly unreachableLeader?: string | undefined;
  readonly nodes: readonly NodeSnapshot[];
  /** The members of the gossip pool, as reported by the first agent contacted. */
  readonly members: readonly Member[];
  /** The feature level; undefined if no node has reported it. */
  readonly featureLevel: FeatureLevel | undefined;
}

/**
 * Returns `options` extended with the addresses of all reachable nodes, so that
 * later requests succeed even if the configured agent stops.
 */
export function withNodeAddresses(
  options: ClientOptions,
  { nodes }: ClusterSnapshot,
): ClientOptions {
  const addrs = nodes.filter(({ status }) => status !== undefined)
    .map(({ address }) => address);
  return { ...options, addrs: [...new Set([...addrs, ...options.addrs])] };
}

/**
 * Describes mixed versions, such as "1.2.0 on log1, 1.3.0 on log2, log3".
 * Returns undefined if all nodes run the same version.
 */
export function formatVersions({ nodes }: ClusterSnapshot): string | undefined {
  const reachable = nodes.flatMap(({ name, status }) =>
    status === undefined ? [] : [{ name, version: status.version }]
  );
  const versions = Map.groupBy(reachable, ({ version }) => version);
  if (versions.size < 2) return undefined;
  return [...versions].sort(([a], [b]) => compareVersions(a, b))
    .map(([version, nodes]) =>
      `${version} on ${nodes.map(({ name }) => name).join(", ")}`
    ).join(", ");
}

/**
 * Queries all nodes and returns a snapshot. Throws if none of the agents in
 * `options` responds.
 */
export async function takeClusterSnapshot(
  options: ClientOptions,
): Promise<ClusterSnapshot> {
  const { contacted, members, addrs } = await contactAnyNode(options);
  const knownNodes = listKnownNodes(contacted, members);
  const contacts = await Promise.all(
    knownNodes.map((node): NodeContact | Promise<NodeContact> =>
      node.id === contacted.nodeId
        ? { status: contacted }
        : contactNode(options, node, contacted.clusterId)
    ),
  );
  const statuses = await confirmLeaders({ ...options, addrs }, knownNodes, {
    statuses: contacts.map(({ status }) => status),
    contacted,
  });
  const leaderStatus = findCurrentLeader(statuses);
  const { logs } = leaderStatus ??
    statuses.find((status) => status?.nodeId === contacted.nodeId) ?? contacted;
  const replicas = logs[0]?.raft?.replicas ?? [];
  const unreachableLeader = leaderStatus === undefined
    ? knownNodes.find(({ id }, n) =>
      contacts[n]?.certificateError !== undefined && isFollowed(id, statuses)
    )
    : undefined;
  return {
    clusterId: contacted.clusterId,
    log: logs[0],
    logs,
    members,
    leader: leaderStatus?.nodeName,
    unreachableLeader: unreachableLeader?.name,
    featureLevel: leaderStatus?.featureLevel ??
      findLatestFeatureLevel(statuses),
    nodes: knownNodes.map((node, n) => {
      const replica = replicas.find(({ id }) => id === node.id);
      const isLeader = leaderStatus !== undefined &&
        node.id === leaderStatus.nodeId;
      return {
        ...node,
        role: isLeader || node === unreachableLeader
          ? "leader"
          : toNodeRole(replica),
        progress: leaderStatus === undefined || isLeader ? undefined : replica,
        status: statuses[n],
        certificateError: contacts[n]?.certificateError,
        closesHandshake: contacts[n]?.closesHandshake,
        otherClusterId: contacts[n]?.otherClusterId,
      };
    }),
  };
}

/** The first responses of a snapshot, and the addresses that led to them. */
interface FirstContact extends Pick<ClientOptions, "addrs"> {
  readonly contacted: GetStatusResponse;
  readonly members: readonly Member[];
}

/**
 * Contacts one of the agents in `options`, preferably a member of a cluster. In an outage,
 * a node that has lost its data knows neither the cluster nor its grants, so its response
 * or rejection does not speak for the other nodes. Neither does a timeout: a client of
 * several addresses waits for the silent ones while it has found no leader.
 */
async function contactAnyNode(options: ClientOptions): Promise<FirstContact> {
  try {
    const first = await contactAgent(options);
    return isMember(first) ? first : await contactMember(options) ?? first;
  } catch (error) {
    const other = mayOtherNodeRespond(error)
      ? await contactMember(options)
      : undefined;
    if (other === undefined) throw toOutageError(error, options.addrs);
    return other;
  }
}

/** Reports whether an error is a rejection or a timeout, which may concern only some nodes. */
function mayOtherNodeRespond(error: unknown): boolean {
  if (!isProglogError(error)) return false;
  const { code, details: { kind } } = error;
  return code === "permission_denied" || kind === "access_unconfirmed" ||
    code === "deadline_exceeded" || kind === "silent";
}

/**
 * Returns an error that names all addresses if `error` is a failure to connect. The client
 * has then tried each of them, but reports only one. Other errors are returned unchanged.
 */
function toOutageError(error: unknown, addrs: readonly string[]): unknown {
  if (addrs.length < 2 || !isProglogError(error, "unavailable")) return error;
  const { message, details } = error;
  const { kind } = details;
  // Other kinds, such as a failed handshake, come from a server that is running.
  const isDown = kind === "refused" || kind === "silent" ||
    (kind === undefined && "host" in details);
  if (!isDown) return error;
  const addresses = addrs.join(", ");
  return new ProglogError(
    "unavailable",
    `The cluster is down or unreachable: no node responds at ${addresses}. ${message}`,
    { details: { ...details, addresses }, cause: error },
  );
}

/** Tries each of several addresses, and returns the first contact with a member. */
async function contactMember(
  options: ClientOptions,
): Promise<FirstContact | undefined> {
  if (options.addrs.length < 2) return undefined;
  const timeoutMs = Math.min(options.timeoutMs, NODE_TIMEOUT_MS);
  const contacts = await Promise.all(
    options.addrs.map((addr) =>
      contactAgent({ ...options, addrs: [addr], timeoutMs }).catch((error) => {
        if (isProglogError(error)) return undefined;
        throw error;
      })
    ),
  );
  return contacts.find((contact) => contact !== undefined && isMember(contact));
}

function contactAgent(options: ClientOptions): Promise<FirstContact> {
  return withClient(options, async (client) => ({
    contacted: await client.status(),
    members: await client.members(),
    addrs: options.addrs,
  }));
}

function isMember({ contacted }: FirstContact): boolean {
  return contacted.clusterId !== "";
}

/** Reports whether a node votes. The leader does. */
export function isVoter({ role }: NodeSnapshot): boolean {
  return role === "voter" || role === "leader";
}

/**
 * Returns the number of further voters that may fail. A voter with an expired certificate
 * does not count: it keeps its link to the leader, but no other node can connect to it.
 */
export function countToleratedFailures(
  { log, nodes }: ClusterSnapshot,
): number {
  const voters = nodes.filter(isVoter);
  const usable = voters.filter(({ certificateError }) =>
    certificateError?.kind !== "server_certificate"
  );
  const spareCount = Math.max(0, usable.length - majority(voters.length));
  return Math.min(log?.raft?.faultToleranceLeft ?? 0, spareCount);
}

/** Reports whether any node names the node with this ID as its leader. */
function isFollowed(
  id: string,
  statuses: readonly (GetStatusResponse | undefined)[],
): boolean {
  return statuses.some((status) =>
    status?.logs[0]?.raft?.replicas.some((replica) =>
      replica.id === id && replica.isLeader
    )
  );
}

/** Returns the statuses of the nodes, after querying a leader without a majority again. */
async function confirmLeaders(
  options: ClientOptions,
  nodes: readonly KnownNode[],
  { statuses, contacted }: {
    readonly statuses: readonly (GetStatusResponse | undefined)[];
    readonly contacted: GetStatusResponse;
  },
): Promise<(GetStatusResponse | undefined)[]> {
  return await Promise.all(nodes.map(async ({ id, address }, n) => {
    const status = statuses[n];
    if (!status?.logs[0]?.raft?.isLeader) return status;
    const isReachable = (replica: ReplicaStatus): boolean =>
      statuses.some((other) => other?.nodeId === replica.id);
    if (isMajority(status, isReachable)) return status;
    // The contacted node may advertise an address that this client cannot reach.
    const addrs = status === contacted ? options.addrs : [address];
    return await queryAddresses(options, { id, addrs }, confirmLeadership) ??
      status;
  }));
}

/**
 * Returns the status of a leader once it has heard from a majority or has stepped down.
 * A leader that has just lost its majority needs an election timeout to notice it.
 */
async function confirmLeadership(
  client: ProglogClient,
): Promise<GetStatusResponse> {
  const startedMs = performance.now();
  for (;;) {
    await pause(POLL_INTERVAL_MS);
    const elapsedMs = performance.now() - startedMs;
    const status = await client.status();
    const hasResponded = (
      { isLeader, isHeard, silentMs }: ReplicaStatus,
    ): boolean => isLeader || (isHeard && Number(silentMs) < elapsedMs);
    if (
      !status.logs[0]?.raft?.isLeader || isMajority(status, hasResponded) ||
      elapsedMs >= LEADER_TIMEOUT_MS
    ) return status;
  }
}

/** Reports whether a majority of the voters in a node's status satisfy a predicate. */
function isMajority(
  { logs }: GetStatusResponse,
  predicate: (replica: ReplicaStatus) => boolean,
): boolean {
  const voters =
    logs[0]?.raft?.replicas.filter(({ role }) => role !== "learner") ?? [];
  return voters.filter(predicate).length >= majority(voters.length);
}

/** The result of `queryLeader`. */
export interface LeaderResult<T> {
  /** The query's result; undefined if there is no leader, or it did not respond. */
  readonly value?: T;
  /** The error message, if the snapshot has a leader but the query failed. */
  readonly failure?: string;
}

/**
 * Runs a query that needs the leader. It does not throw during an outage, because a
 * command that diagnoses the cluster must still show what the nodes report.
 */
export async function queryLeader<T>(
  options: ClientOptions,
  { leader, clusterId }: Pick<ClusterSnapshot, "leader" | "clusterId">,
  query: (client: ProglogClient) => Promise<T>,
): Promise<LeaderResult<T>> {
  if (leader === undefined) return {};
  const timeoutMs = Math.min(options.timeoutMs, LEADER_TIMEOUT_MS);
  // After a restore, the addresses may lead to two clusters.
  const bound = { ...options, timeoutMs, clusterId: clusterId || undefined };
  try {
    return { value: await withClient(bound, query) };
  } catch (error) {
    if (!isProglogError(error) || !UNANSWERED_CODES.includes(error.code)) {
      throw error;
    }
    return { failure: error.message };
  }
}

/**
 * Returns the feature level reported by the node that has applied the most
 * entries.
 */
function findLatestFeatureLevel(
  statuses: readonly (GetStatusResponse | undefined)[],
): FeatureLevel | undefined {
  const getAppliedIndex = (status: GetStatusResponse | undefined) =>
    Number(status?.logs[0]?.raft?.appliedIndex ?? 0);
  return statuses.toSorted((a, b) => getAppliedIndex(b) - getAppliedIndex(a))
    .find((status) => status?.featureLevel !== undefined)?.featureLevel;
}

/**
 * Runs a query against one specific node. Returns undefined if the node is
 * unreachable, but rethrows `permission_denied`.
 */
export function queryNode<T>(
  options: ClientOptions,
  { id, address }: Pick<NodeSnapshot, "id" | "address">,
  query: (client: ProglogClient, status: GetStatusResponse) => Promise<T>,
): Promise<T | undefined> {
  return queryAddresses(options, { id, addrs: [address] }, query);
}

async function queryAddresses<T>(
  options: ClientOptions,
  { id, addrs }: Pick<NodeSnapshot, "id"> & Pick<ClientOptions, "addrs">,
  query: (client: ProglogClient, status: GetStatusResponse) => Promise<T>,
  { onError, onStatus }: {
    readonly onError?: (error: ProglogError) => void;
    /** Called with the status of whichever node has responded. */
    readonly onStatus?: (status: GetStatusResponse) => void;
  } = {},
): Promise<T | undefined> {
  const timeoutMs = Math.min(options.timeoutMs, NODE_TIMEOUT_MS);
  try {
    return await withClient(
      { ...options, addrs, timeoutMs },
      async (client) => {
        const status = await client.status();
        onStatus?.(status);
        // The client fails over to other nodes, so check which one responded.
        return status.nodeId === id ? await query(client, status) : undefined;
      },
    );
  } catch (error) {
    if (!isProglogError(error)) throw error;
    if (error.code === "permission_denied") throw error;
    onError?.(error);
    return undefined;
  }
}

/** The result of requesting the status of a node. */
type NodeContact = Pick<
  NodeSnapshot,
  "status" | "certificateError" | "closesHandshake" | "otherClusterId"
>;

async function contactNode(
  options: ClientOptions,
  { id, address, state }: KnownNode,
  clusterId: string,
): Promise<NodeContact> {
  let foundClusterId = "";
  let certificateError: CertificateError | undefined;
  let closesHandshake = false;
  const status = await queryAddresses(
    options,
    { id, addrs: [address] },
    (_, status) => Promise.resolve(status),
    {
      onStatus: (status) => foundClusterId = status.clusterId,
      onError(error) {
        certificateError = toCertificateError(error) ?? certificateError;
        closesHandshake = error.details["kind"] === "handshake_closed";
        if (error.code !== "wrong_cluster") return;
        foundClusterId = String(error.details["ours"] ?? "");
      },
    },
  ).catch((error) => {
    // Another node has permitted the same request, so a new node without grants has
    // taken over the address of this one.
    if (isProglogError(error, "permission_denied") && state !== "alive") {
      return undefined;
    }
    throw error;
  });
  // A node that has not joined a cluster has no ID.
  const isOther = status === undefined && clusterId !== "" &&
    ![clusterId, ""].includes(foundClusterId);
  const otherClusterId = isOther ? foundClusterId : undefined;
  return { status, certificateError, closesHandshake, otherClusterId };
}

type KnownNode = Pick<
  NodeSnapshot,
  "name" | "id" | "address" | "state" | "sinceMs" | "supportedLevel"
>;

/**
 * Returns the Raft members and the joining nodes, sorted by name. Addresses
 * come from gossip where possible, because they are more recent than those in
 * the Raft configuration.
 */
function listKnownNodes(
  { clusterId, nodeId, nodeName, logs }: GetStatusResponse,
  members: readonly Member[],
): KnownNode[] {
  const replicas = logs[0]?.raft?.replicas ?? [];
  const membersById = new Map(
    members.map((member) => [member.tags["node_id"] ?? "", member]),
  );
  const raftNodes = replicas.map(({ id, name, address }) => {
    const member = membersById.get(id);
    return {
      id,
      name,
      address: member?.tags["rpc_addr"] ?? address,
      state: member?.status ?? "unknown",
      sinceMs: Number(member?.sinceMs ?? 0),
      supportedLevel: member && parseSupportedLevel(member.tags),
    };
  });
  const raftNodeIds = new Set(replicas.map(({ id }) => id));
  const joiningNodes = [...membersById].filter(([id, { status, tags }]) =>
    id !== "" && !raftNodeIds.has(id) && status === "alive" &&
    (id === nodeId || tags["cluster_id"] === clusterId ||
      tags["cluster_id"] === "")
  ).map(([id, { name, tags, status, sinceMs }]) => ({
    id,
    name: id === nodeId ? nodeName : name,
    address: tags["rpc_addr"] ?? "",
    state: status,
    sinceMs: Number(sinceMs),
    supportedLevel: parseSupportedLevel(tags),
  }));
  return [...raftNodes, ...joiningNodes].sort((a, b) =>
    a.name < b.name ? -1 : 1
  );
}

function toNodeRole(replica: ReplicaStatus | undefined) {
  if (replica === undefined) return "joining";
  return replica.role === "learner" ? "learner" : "voter";
}

/**
 * Returns the nodes with one entry for each agent. An agent that has lost its data
 * directory joins with a new ID, while its former ID is still a member. That member is omitted.
 */
export function listDistinctNodes({ nodes }: ClusterSnapshot): NodeSnapshot[] {
  const joining = nodes.filter(({ role, state }) =>
    role === "joining" && state === "alive"
  );
  return nodes.filter(({ name, address, role, status }) =>
    role === "joining" || status !== undefined ||
    !joining.some((other) => other.name === name && other.address === address)
  );
}

/** Returns the node with a name or an ID. Throws `not_found` or `unavailable`. */
export function findReachableNode(
  { nodes }: ClusterSnapshot,
  nameOrId: string,
): NodeSnapshot & { readonly status: GetStatusResponse } {
  const matches = nodes.filter(({ name, id }) =>
    name === nameOrId || id === nameOrId
  );
  // A reinstalled node shares its name with the member that it replaces.
  const node = matches.find(({ status }) => status !== undefined) ?? matches[0];
  if (node === undefined) {
    throw new ProglogError(
      "not_found",
      `There is no node with the name or ID "${nameOrId}" in the cluster`,
    );
  }
  const { name, address, status } = node;
  if (status !== undefined) return { ...node, status };
  throw new ProglogError(
    "unavailable",
    `The node ${name} is unreachable at ${address}`,
    { details: { unreachable_node: name } },
  );
}
