/**
 * What gossip says of the nodes of a log cluster, reduced to what membership
 * needs. Nodes without our tags (a plain gossip agent, say) are not in it.
 */
import { isDialable } from "../address.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { MemberStatus, MemberView } from "../swim/serf/events.ts";
import type { Tags } from "../swim/wire/tags.ts";
import { FEATURES } from "./feature_levels.ts";

/** Tags that each node gives itself; `rpc_addr` is the reference's. */
export const TAG_RPC_ADDRESS = "rpc_addr";
export const TAG_NODE_ID = "node_id";
export const TAG_CLUSTER_ID = "cluster_id";
/** Of the program; agents up to version 0.1.0 may say none. */
export const TAG_VERSION = "version";
/** The highest feature level that the node supports; since version 0.3.0. */
export const TAG_FEATURE_LEVEL = "feature_level";

export interface NodeView {
  /** Unique in gossip: the newest claim to it counts. */
  readonly name: string;
  /** Not unique where a data directory was copied. */
  readonly id: NodeId;
  /** "host:port" of clients and peers. */
  readonly rpcAddress: string;
  /** Empty while the node has not joined a cluster. */
  readonly clusterId: string;
  readonly status: MemberStatus;
  /** When the status began, on the clock of gossip. */
  readonly sinceMs: number;
  /** The highest feature level that it supports. */
  readonly supportedLevel: number;
}

/** Returns the highest feature level that a node with these tags supports. */
export function parseSupportedLevel(tags: Tags): number {
  const level = tags[TAG_FEATURE_LEVEL] ?? "";
  if (/^[1-9]\d{0,8}$/.test(level)) return Number(level);
  // Version 0.2.0 announces only its version, and 0.1.0 neither.
  return (TAG_VERSION in tags ? FEATURES.queues : FEATURES.logs).level;
}

export function nodeTags(
  node: Pick<NodeView, "id" | "rpcAddress" | "clusterId">,
): Tags {
  return {
    [TAG_RPC_ADDRESS]: node.rpcAddress,
    [TAG_NODE_ID]: node.id,
    [TAG_CLUSTER_ID]: node.clusterId,
  };
}

/** What gossip says of identities: who lives, who has said that it goes. */
export interface GossipWord {
  readonly alive: ReadonlySet<NodeId>;
  /** Leaving or left, and not alive under another name. */
  readonly leaving: ReadonlySet<NodeId>;
}

export function gossipWord(nodes: readonly NodeView[]): GossipWord {
  const alive = new Set<NodeId>();
  const leaving = new Set<NodeId>();
  for (const { id, status } of nodes) {
    if (status === "alive") alive.add(id);
    if (status === "leaving" || status === "left") leaving.add(id);
  }
  return { alive, leaving: leaving.difference(alive) };
}

/**
 * Removes the former names of renamed nodes. Gossip identifies a node by its name, so
 * it keeps the old name as a member that has left or failed. Two live names with one
 * ID both stay: that is a copied data directory.
 */
export function withoutFormerNames(
  members: readonly MemberView[],
): MemberView[] {
  const byId = Map.groupBy(members, ({ tags }) => tags[TAG_NODE_ID]);
  return members.filter(({ tags, status, sinceMs }) => {
    const id = tags[TAG_NODE_ID];
    if (id === undefined || status === "alive") return true;
    return !byId.get(id)!.some((other) =>
      other.status === "alive" || other.sinceMs > sinceMs
    );
  });
}

/** What a configuration and a greeting between peers have room for. */
const TEXT_BYTES_MAX = 255;

/**
 * Sorted by name. Gossip carries whatever anybody says: what cannot be a member
 * of a configuration, or be dialled, is left out.
 */
export function nodesOf(members: readonly MemberView[]): NodeView[] {
  const nodes = members.flatMap((member) => {
    const { name, tags, status, sinceMs } = member;
    const id = tags[TAG_NODE_ID] ?? "";
    const rpcAddress = tags[TAG_RPC_ADDRESS] ?? "";
    if (!isShort(name) || !isShort(id) || !isAddress(rpcAddress)) return [];
    const clusterId = tags[TAG_CLUSTER_ID] ?? "";
    const supportedLevel = parseSupportedLevel(tags);
    return [{
      name,
      id,
      rpcAddress,
      clusterId,
      status,
      sinceMs,
      supportedLevel,
    }];
  });
  return nodes.sort((left, right) => left.name < right.name ? -1 : 1);
}

function isShort(text: string): boolean {
  const { length } = new TextEncoder().encode(text);
  return length > 0 && length <= TEXT_BYTES_MAX;
}

function isAddress(text: string): boolean {
  return isShort(text) && isDialable(text);
}
