/**
 * Wires together the parts (subsystems with a start and stop method) that make
 * up a cluster node: its identity, its Raft groups, gossip and the RPC server.
 */
import type { Clock } from "../../core/env.ts";
import { encodeMessage } from "../../core/raft/codec.ts";
import type { Outgoing } from "../../core/raft/messages.ts";
import type { GossipEnvironment } from "../gossip/options.ts";
import type { ReplicaNetwork } from "../../core/replica/types.ts";
import type { Lane } from "../transport/peer/link_limits.ts";
import type { PeerLinks } from "../transport/peer/peer_links.ts";
import { createLeadershipTransferPart } from "./cluster/leadership_transfer.ts";
import { ClusterPart, type ClusterPartOptions } from "./cluster_part.ts";
import type { AgentOptions } from "./agent_config.ts";
import { GossipPart } from "./gossip_part.ts";
import { GroupPart, type GroupPartOptions } from "./group_part.ts";
import type { Host } from "./host.ts";
import { IdentityPart } from "./identity_part.ts";
import type { Part } from "./parts.ts";

/** The part that serves client calls. */
export interface RpcServerPart extends Part {
  /** The "host:port" address at which clients and peers reach this node. */
  readonly address: string;
  /**
   * Notifies the part that a Raft group has a new leader or has lost its
   * leader.
   */
  leaderChanged(): void;
}

/** The parts of a node on which the RPC server depends. */
export interface NodeParts {
  readonly identity: IdentityPart;
  readonly groups: GroupPart;
  readonly cluster: ClusterPart;
  readonly gossip: GossipPart;
}

/** The network, the storage and the RPC server of a node. */
export interface NodeEnvironment<Rpc extends RpcServerPart>
  extends Pick<ClusterPartOptions, "security" | "openLinks"> {
  readonly isInsecure: GroupPartOptions["isInsecure"];
  readonly gossipNetwork: Pick<GossipEnvironment, "resolver" | "listen">;
  readonly openRpc: (parts: NodeParts) => Rpc;
  readonly appendGate?: GroupPartOptions["appendGate"];
  readonly isMemoryExhausted: GroupPartOptions["isMemoryExhausted"];
  readonly reserve: GroupPartOptions["reserve"];
  readonly packs?: GroupPartOptions["packs"];
}

/** An assembled node that has not been started. */
export interface AssembledNode<Rpc extends RpcServerPart> extends NodeParts {
  readonly rpc: Rpc;
  /** All parts, in start order. */
  readonly parts: readonly Part[];
}

/** Creates the parts of a node and connects them, without starting them. */
export function assembleNode<Rpc extends RpcServerPart>(
  options: AgentOptions,
  host: Host,
  environment: NodeEnvironment<Rpc>,
): AssembledNode<Rpc> {
  const identity = new IdentityPart(options, host);
  const groups: GroupPart = new GroupPart({
    options,
    host,
    identity,
    reserve: environment.reserve,
    isMemoryExhausted: environment.isMemoryExhausted,
    packs: environment.packs,
    isInsecure: environment.isInsecure,
    ...(environment.appendGate && { appendGate: environment.appendGate }),
    network: createRaftNetwork({
      ...host,
      links: () => cluster.links,
      onEntriesDropped: (to) => groups.set.reportPeerLost(to, "unreachable"),
      onControlMessageDropped: () => host.events.countDroppedControlMessage(),
    }),
    members: () => gossip.members(),
    hasStopped: (id) => cluster.hasStopped(id),
    onChange: () => {
      cluster.refresh();
      rpc.leaderChanged();
    },
  });
  const cluster: ClusterPart = new ClusterPart({
    ...environment,
    options,
    host,
    identity,
    groups,
    gossip: () => gossip,
    rpcAddress: () => rpc.address,
  });
  const gossip: GossipPart = new GossipPart({
    options,
    host,
    network: environment.gossipNetwork,
    tags: () => cluster.tags(),
    missingAddresses: () => cluster.missingAddresses(),
    isWaiting: () => identity.clusterId === "",
    onSeedRound: () => cluster.refresh(),
    onEvent: (event) => cluster.onGossip(event),
  });
  const rpc = environment.openRpc({ identity, groups, cluster, gossip });
  const leadership = createLeadershipTransferPart({
    host,
    replicas: () => groups.set.replicas,
    members: () => gossip.members(),
  });
  const parts = [
    identity,
    groups,
    cluster.peerLinksPart,
    rpc,
    gossip,
    cluster,
    leadership,
  ];
  return { identity, groups, cluster, gossip, rpc, parts };
}

/**
 * Minimum interval between duplicates of one kind of message to one peer.
 * Without it, frequent acknowledgements would flood the spare connection.
 */
const DUPLICATE_INTERVAL_MS = 100;
/** Maximum number of send times that `DuplicateThrottle` remembers. */
const THROTTLE_KEYS_MAX = 1_024;

/**
 * Returns a transport that sends Raft messages over the peer links.
 *
 * Each link has several lanes, which are separate connections. Urgent messages
 * use the control lane; entries and snapshots use the bulk lane. A lost packet
 * can block either lane, so messages that maintain leadership are duplicated on
 * the spare lane.
 */
function createRaftNetwork(options: {
  readonly links: () => Pick<PeerLinks, "send"> | undefined;
  readonly clock: Clock;
  /**
   * Called when entries for a peer were dropped because its queue was full.
   * They must be sent again.
   */
  readonly onEntriesDropped: (to: string) => void;
  /**
   * Called when a heartbeat, vote or response was dropped because there is no
   * link to the peer.
   */
  readonly onControlMessageDropped: () => void;
}): ReplicaNetwork {
  const duplicateThrottle = new DuplicateThrottle(options.clock);
  return {
    send(message, attachment) {
      const chunks = encodeMessage(message, attachment);
      const lane = chooseLane(message);
      const links = options.links();
      const outcome = links?.send(message.to, chunks, lane);
      if (outcome === "dropped") {
        if (lane === "bulk") options.onEntriesDropped(message.to);
        else if (lane === "control") options.onControlMessageDropped();
      } else if (duplicateThrottle.shouldDuplicate(message)) {
        links?.send(message.to, chunks, "spare");
      }
    },
    sendRepair(to, chunks) {
      options.links()?.send(to, chunks, "bulk");
    },
  };
}

function chooseLane(message: Outgoing): Lane {
  // Appends and snapshots share a lane so that they arrive in order.
  const isBulk = message.kind === "snapshot" ||
    (message.kind === "append" && message.way === "in_order");
  if (isBulk) return "bulk";
  return message.kind === "append" ? "spare" : "control";
}

/**
 * Decides which messages are duplicated on the spare lane. Raft tolerates
 * duplicates of any message.
 */
class DuplicateThrottle {
  readonly #clock: Clock;
  /** The time of the last duplicate, keyed by message kind, peer and group. */
  readonly #lastDuplicateMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  shouldDuplicate({ kind, group, to }: Outgoing): boolean {
    switch (kind) {
      case "append":
      case "snapshot":
      case "snapshot_response":
      case "read_request":
      case "read_response":
        return false;
      default: {
        const key = `${kind} ${to} ${group}`;
        const nowMs = this.#clock.monotonicMs();
        if (
          nowMs - (this.#lastDuplicateMs.get(key) ?? -Infinity) <
          DUPLICATE_INTERVAL_MS
        ) {
          return false;
        }
        if (this.#lastDuplicateMs.size >= THROTTLE_KEYS_MAX) {
          this.#lastDuplicateMs.clear();
        }
        this.#lastDuplicateMs.set(key, nowMs);
        return true;
      }
    }
  }
}
