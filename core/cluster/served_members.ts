/** Determines the member addresses that are advertised to clients. */
import type { Configuration, Member, NodeId } from "../raft/configuration.ts";
import { claimsOf } from "./identity_claims.ts";
import type { NodeView } from "./node_view.ts";

/** A member and the address at which clients can reach it. */
export interface ServedMember {
  readonly member: Member;
  /** The "host:port" for clients. */
  readonly address: string;
}

/**
 * Returns the members to advertise. A member's address is that of a working
 * peer connection, or else its gossip address if it is alive, or else its
 * configured address. A member whose address now belongs to another node is
 * omitted, because clients would reach the wrong node.
 */
export function servedMembers(
  configuration: Configuration,
  nodes: readonly NodeView[],
  { clusterId, linkedAt }: {
    readonly clusterId: string;
    /**
     * Returns the address of a working connection to a node. It is more
     * reliable than gossip.
     */
    readonly linkedAt: (id: NodeId) => string | undefined;
  },
): ServedMember[] {
  const claims = claimsOf(nodes, { conflictedNames: new Set() });
  const isOurs = (node: NodeView) =>
    node.clusterId === "" || clusterId === "" || node.clusterId === clusterId;
  const alive = nodes.filter(({ status }) => status === "alive");
  return configuration.members.flatMap((member) => {
    const linked = linkedAt(member.id);
    if (linked !== undefined) return [{ member, address: linked }];
    const node = claims.nodeOf(member.id);
    const address = node?.status === "alive" && isOurs(node)
      ? node.rpcAddress
      : member.address;
    const isTaken = alive.some((other) =>
      other.rpcAddress === address &&
      (other.id !== member.id || !isOurs(other))
    );
    return isTaken ? [] : [{ member, address }];
  });
}
