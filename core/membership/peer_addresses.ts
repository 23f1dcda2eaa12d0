/**
 * Decides which peers a node dials, and at which addresses. While gossip
 * reports a peer as alive, its gossip address is tried first, because the Raft
 * configuration may predate a restart. Otherwise the configured address comes
 * first, because the gossip address may be stale.
 *
 * A node dials all members. It also dials every live node that has
 * authenticated to it as a peer, because the leader may be a member that it
 * does not know yet. A node without a leader dials all live nodes of its
 * cluster, since one of them may be about to add it.
 */
import type { Configuration, NodeId } from "../raft/configuration.ts";
import { findMember } from "../raft/configuration.ts";
import { type Claims, collectClaims } from "./identity_claims.ts";
import type { NodeView } from "./node_view.ts";
import type { PeerConnections } from "./reconcile_types.ts";

/** The local node's view of Raft, gossip and its peer connections. */
export interface PeerAddressesInput {
  readonly configuration: Configuration;
  readonly leaderId: NodeId | undefined;
  readonly nodes: readonly NodeView[];
  readonly selfId: NodeId;
  readonly peers: Pick<PeerConnections, "isAuthenticated">;
}

/**
 * Returns the "host:port" addresses of each peer to dial, most likely first.
 * The local node is excluded.
 */
export function peerAddresses(
  input: PeerAddressesInput,
): Map<NodeId, readonly string[]> {
  const { configuration, nodes, selfId } = input;
  const claims = collectClaims(nodes, { conflictedNames: new Set() });
  const addresses = new Map<NodeId, readonly string[]>();
  const clusterId = findLocalClusterId(input);
  for (const member of configuration.members) {
    const memberCandidates = memberAddresses(claims, member);
    const foreignCandidates = foreignNodeAddresses(nodes, {
      ...member,
      clusterId,
    });
    addresses.set(member.id, [
      ...new Set([...memberCandidates, ...foreignCandidates]),
    ]);
  }
  for (const { id, rpcAddress } of nodes) {
    if (addresses.has(id) || claims.isConflicted(id)) continue;
    const node = claims.findNode(id);
    if (node?.status === "alive" && shouldDial(input, node)) {
      addresses.set(id, [rpcAddress]);
    }
  }
  addresses.delete(selfId);
  return addresses;
}

function memberAddresses(
  claims: Claims,
  member: { readonly id: NodeId; readonly address: string },
): readonly string[] {
  const node = claims.findNode(member.id);
  if (node === undefined) return [member.address];
  const ordered = node.status === "alive"
    ? [node.rpcAddress, member.address]
    : [member.address, node.rpcAddress];
  return [...new Set(ordered)];
}

/**
 * Returns the addresses of live nodes that have a member's name but belong to
 * another cluster. Such a node rejects the connection, but learns from the
 * handshake that its name belongs to a member of this cluster.
 */
function foreignNodeAddresses(
  nodes: readonly NodeView[],
  member: {
    readonly id: NodeId;
    readonly name: string;
    readonly clusterId: string;
  },
): readonly string[] {
  const { id, name, clusterId } = member;
  return nodes.filter((node) =>
    node.status === "alive" && node.name === name && node.id !== id &&
    clusterId !== "" && node.clusterId !== "" && node.clusterId !== clusterId
  ).map(({ rpcAddress }) => rpcAddress);
}

/** Returns the local node's cluster ID, or an empty string if it has none. */
function findLocalClusterId({ nodes, selfId }: PeerAddressesInput): string {
  return nodes.find(({ id }) => id === selfId)?.clusterId ?? "";
}

function shouldDial(input: PeerAddressesInput, node: NodeView): boolean {
  const { configuration, leaderId, selfId, peers } = input;
  const clusterId = findLocalClusterId(input);
  const isSameCluster = node.clusterId === "" || clusterId === "" ||
    node.clusterId === clusterId;
  const needsLeader = leaderId === undefined ||
    findMember(configuration, selfId) === undefined;
  return isSameCluster && (needsLeader || peers.isAuthenticated(node.id));
}
