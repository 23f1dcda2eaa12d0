/**
 * Converts gossip members to the node descriptions that membership management
 * needs. Members without proglog's tags, such as plain Serf agents, are
 * ignored.
 */
import { isDialable } from "../address.ts";
import type { NodeId } from "../raft/configuration.ts";
import type { MemberStatus, MemberView } from "../swim/serf/events.ts";
import type { Tags } from "../swim/wire/tags.ts";
import { parseLevel } from "../cluster/features/feature_levels.ts";
import { inferUnannouncedLevel } from "../migration/levels.ts";

/** Gossip tag with the address at which the node serves clients and peers. */
export const TAG_RPC_ADDRESS = "rpc_addr";
/** Gossip tag with the address of the node's primary Kafka listener, if it has one. */
export const TAG_KAFKA_ADDRESS = "kafka_addr";
/** Gossip tag with the node's --kafka-rack, if it has that flag. */
export const TAG_KAFKA_RACK = "kafka_rack";
/** Gossip tag of a leader that offloads Kafka consumers, and of the followers that take them. */
export const TAG_KAFKA_OFFLOAD = "kafka_offload";
/** Gossip tag with the node's ID. */
export const TAG_NODE_ID = "node_id";
/** Gossip tag with the ID of the node's cluster. */
export const TAG_CLUSTER_ID = "cluster_id";
/** Gossip tag with the program version. */
export const TAG_VERSION = "version";
/** Gossip tag with the highest feature level that the node supports. */
export const TAG_FEATURE_LEVEL = "feature_level";
/** Gossip tag with the node's --feature-level-pin, if it has that flag. */
export const TAG_FEATURE_LEVEL_PIN = "feature_level_pin";

/** A proglog node as seen through gossip. */
export interface NodeView {
  /**
   * The node's name, which is unique in gossip. If two nodes announce the same
   * name, gossip keeps the most recent one.
   */
  readonly name: string;
  /** The node's ID. It is not unique if a data directory was copied. */
  readonly id: NodeId;
  /** The "host:port" at which the node serves clients and peers. */
  readonly rpcAddress: string;
  /** The ID of the node's cluster, or empty if it has not joined one. */
  readonly clusterId: string;
  readonly status: MemberStatus;
  /** The time of the last status change, on the local monotonic clock. */
  readonly sinceMs: number;
  /** The highest feature level that the node supports. */
  readonly supportedLevel: number;
  /** The value of the node's --feature-level-pin, if it has that flag. */
  readonly pinnedLevel?: number;
}

/** Returns the highest feature level that a node with these tags supports. */
export function parseSupportedLevel(tags: Tags): number {
  return parseLevel(tags[TAG_FEATURE_LEVEL]) ??
    inferUnannouncedLevel(tags[TAG_VERSION]);
}

/** Returns the gossip tags that identify a node. */
export function createNodeTags(
  node: Pick<NodeView, "id" | "rpcAddress" | "clusterId">,
): Tags {
  return {
    [TAG_RPC_ADDRESS]: node.rpcAddress,
    [TAG_NODE_ID]: node.id,
    [TAG_CLUSTER_ID]: node.clusterId,
  };
}

/** The IDs of the nodes that gossip reports as alive or as leaving. */
export interface GossipLiveness {
  readonly alive: ReadonlySet<NodeId>;
  /**
   * The nodes that are leaving or have left, and are not alive under another
   * name.
   */
  readonly leaving: ReadonlySet<NodeId>;
}

/** Groups the IDs of `nodes` by their gossip status. */
export function summarizeLiveness(nodes: readonly NodeView[]): GossipLiveness {
  const alive = new Set<NodeId>();
  const leaving = new Set<NodeId>();
  for (const { id, status } of nodes) {
    if (status === "alive") alive.add(id);
    if (status === "leaving" || status === "left") leaving.add(id);
  }
  return { alive, leaving: leaving.difference(alive) };
}

/**
 * Filters out the former names of renamed nodes. Gossip identifies a node by
 * name, so it keeps the old name as a member that has left or failed. Two live
 * members with the same ID are both kept, because they indicate a copied data
 * directory.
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

/** Maximum size of a string in a Raft configuration or a peer handshake. */
const TEXT_BYTES_MAX = 255;

/**
 * Converts gossip members to node views, sorted by name. Tags are untrusted, so
 * members with an invalid name, ID or address are omitted.
 */
export function toNodeViews(members: readonly MemberView[]): NodeView[] {
  const nodes = members.flatMap((member) => {
    const { name, tags, status, sinceMs } = member;
    const id = tags[TAG_NODE_ID] ?? "";
    const rpcAddress = tags[TAG_RPC_ADDRESS] ?? "";
    if (
      !hasValidLength(name) || !hasValidLength(id) ||
      !isValidAddress(rpcAddress)
    ) return [];
    const clusterId = tags[TAG_CLUSTER_ID] ?? "";
    const supportedLevel = parseSupportedLevel(tags);
    const pinnedLevel = parseLevel(tags[TAG_FEATURE_LEVEL_PIN]);
    return [{
      name,
      id,
      rpcAddress,
      clusterId,
      status,
      sinceMs,
      supportedLevel,
      ...(pinnedLevel !== undefined && { pinnedLevel }),
    }];
  });
  return nodes.sort((left, right) => left.name < right.name ? -1 : 1);
}

function hasValidLength(text: string): boolean {
  const { length } = new TextEncoder().encode(text);
  return length > 0 && length <= TEXT_BYTES_MAX;
}

function isValidAddress(text: string): boolean {
  return hasValidLength(text) && isDialable(text);
}
