/** Determines the member addresses that are advertised to clients. */
import type { Configuration, Member, NodeId } from "../raft/configuration.ts";
import { collectClaims } from "./identity_claims.ts";
import type { NodeView } from "./node_view.ts";

/** A member and the address at which clients can reach it. */
export interface AdvertisedMember {
  readonly member: Member;
  /** The "host:port" for clients. */
  readonly address: string;
}

/**
 * Returns the members to advertise. Each member's address is, in order of
 * preference, that of a working peer connection, the RPC address that it
 * announces in gossip while it is alive, or its configured address. A member
 * whose address now belongs to another node is omitted, because clients would
 * reach the wrong node.
 */
export function listAdvertisedMembers(
  configuration: Configuration,
  nodes: readonly NodeView[],
  { clusterId, getConnectedAddress }: {
    readonly clusterId: string;
    /**
     * Returns the address of a working connection to a node. It is more
     * reliable than gossip.
     */
    readonly getConnectedAddress: (id: NodeId) => string | undefined;
  },
): AdvertisedMember[] {
  const claims = collectClaims(nodes, { conflictedNames: new Set() });
  const isSameCluster = (node: NodeView) =>
    node.clusterId === "" || clusterId === "" || node.clusterId === clusterId;
  const alive = nodes.filter(({ status }) => status === "alive");
  return configuration.members.flatMap((member) => {
    const connectedAddress = getConnectedAddress(member.id);
    if (connectedAddress !== undefined) {
      return [{ member, address: connectedAddress }];
    }
    const node = claims.findNode(member.id);
    const address = node?.status === "alive" && isSameCluster(node)
      ? node.rpcAddress
      : member.address;
    const isAddressTaken = alive.some((other) =>
      other.rpcAddress === address &&
      (other.id !== member.id || !isSameCluster(other))
    );
    return isAddressTaken ? [] : [{ member, address }];
  });
}
