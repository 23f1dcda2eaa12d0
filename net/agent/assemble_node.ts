/**
 * The parts of a node, wired to each other on whatever world they are given: the
 * agent gives them the machine (agent.ts), the simulator its own.
 */
import type { Clock } from "../../core/env.ts";
import { encodeMessage } from "../../core/raft/codec.ts";
import type { Outgoing } from "../../core/raft/messages.ts";
import type { GossipEnvironment } from "../gossip/options.ts";
import type { ReplicaNetwork } from "../../core/replica/types.ts";
import type { Lane } from "../transport/peer/link_limits.ts";
import type { PeerLinks } from "../transport/peer/peer_links.ts";
import { leadershipTransferPart } from "./cluster/leadership_transfer.ts";
import { ClusterPart, type ClusterPartOptions } from "./cluster_part.ts";
import type { AgentOptions } from "./agent_config.ts";
import { GossipPart } from "./gossip_part.ts";
import { GroupPart, type GroupPartOptions } from "./group_part.ts";
import type { Host } from "./host.ts";
import { IdentityPart } from "./identity_part.ts";
import type { Part } from "./parts.ts";

/** The port for clients. */
export interface RpcDoor extends Part {
  /** "host:port" */
  readonly address: string;
  /** A log has another leader, or none. */
  leaderChanged(): void;
}

export interface NodeParts {
  readonly identity: IdentityPart;
  readonly groups: GroupPart;
  readonly cluster: ClusterPart;
  readonly gossip: GossipPart;
}

/** What differs between the machine and a simulated world. */
export interface NodeWorld<Rpc extends RpcDoor>
  extends Pick<ClusterPartOptions, "security" | "openLinks"> {
  readonly gossipNetwork: Pick<GossipEnvironment, "resolver" | "listen">;
  readonly openRpc: (parts: NodeParts) => Rpc;
  readonly keptRoom?: GroupPartOptions["keptRoom"];
  readonly reserve: GroupPartOptions["reserve"];
}

export interface Node<Rpc extends RpcDoor> extends NodeParts {
  readonly rpc: Rpc;
  /** In the order in which they start. */
  readonly all: readonly Part[];
}

export function assembleNode<Rpc extends RpcDoor>(
  options: AgentOptions,
  host: Host,
  world: NodeWorld<Rpc>,
): Node<Rpc> {
  const identity = new IdentityPart(options, host);
  const groups: GroupPart = new GroupPart({
    options,
    host,
    identity,
    reserve: world.reserve,
    ...(world.keptRoom && { keptRoom: world.keptRoom }),
    network: raftNetwork({
      ...host,
      links: () => cluster.links,
      onDropped: (to) => groups.set.lost(to, "unreachable"),
      onLost: () => host.events.lostHeartbeat(),
    }),
    members: () => gossip.members(),
    onChange: () => {
      cluster.changed();
      rpc.leaderChanged();
    },
  });
  const cluster: ClusterPart = new ClusterPart({
    ...world,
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
    network: world.gossipNetwork,
    tags: () => cluster.tags(),
    missing: () => cluster.missing(),
    isWaiting: () => identity.clusterId === "",
    onSeedsCalled: () => cluster.changed(),
    onEvent: (event) => cluster.onGossip(event),
  });
  const rpc = world.openRpc({ identity, groups, cluster, gossip });
  const leadership = leadershipTransferPart({
    host,
    replicas: () => groups.set.all,
    members: () => gossip.members(),
  });
  const all = [
    identity,
    groups,
    cluster.peers,
    rpc,
    gossip,
    cluster,
    leadership,
  ];
  return { identity, groups, cluster, gossip, rpc, all };
}

/** A node gets no more copies of one kind: acknowledgements may be many. */
const COPY_EVERY_MS = 100;
const KEYS_MAX = 1_024;

/**
 * Raft messages over the peer links: what must not wait goes in the control
 * lane, entries and state in the bulk lane. Either may be stuck behind a lost
 * packet, so what keeps a leader in its place goes in the spare lane too.
 */
function raftNetwork(options: {
  readonly links: () => Pick<PeerLinks, "send"> | undefined;
  readonly clock: Clock;
  /** Entries had no room on the way to a node: they must be sent again. */
  readonly onDropped: (to: string) => void;
  /** A heartbeat, a vote or an answer did not leave: there is no link. */
  readonly onLost: () => void;
}): ReplicaNetwork {
  const copies = new Copies(options.clock);
  return {
    send(message, attachment) {
      const pieces = encodeMessage(message, attachment);
      const lane = laneOf(message);
      const links = options.links();
      const outcome = links?.send(message.to, pieces, lane);
      if (outcome === "dropped") {
        if (lane === "bulk") options.onDropped(message.to);
        else if (lane === "control") options.onLost();
      } else if (copies.isDue(message)) {
        links?.send(message.to, pieces, "spare");
      }
    },
    sendBeside(to, pieces) {
      options.links()?.send(to, pieces, "bulk");
    },
  };
}

function laneOf(message: Outgoing): Lane {
  // All appends and snapshots of one follower keep their order.
  const isBulk = message.kind === "snapshot" ||
    (message.kind === "append" && message.way === "in_order");
  if (isBulk) return "bulk";
  return message.kind === "append" ? "spare" : "control";
}

/** Which messages go a second time; Raft takes any twice. */
class Copies {
  readonly #clock: Clock;
  /** By group, node and kind. */
  readonly #lastMs = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isDue({ kind, group, to }: Outgoing): boolean {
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
        if (nowMs - (this.#lastMs.get(key) ?? -Infinity) < COPY_EVERY_MS) {
          return false;
        }
        if (this.#lastMs.size >= KEYS_MAX) this.#lastMs.clear();
        this.#lastMs.set(key, nowMs);
        return true;
      }
    }
  }
}
