/**
 * Describes the nodes of the cluster as Kafka brokers. The Raft configuration
 * says which nodes there are, and gossip carries their Kafka addresses. A node that
 * is cut off from the leader describes nothing, so that clients ask another node.
 *
 * A broker ID is the low 24 bits of the CRC-32 of the node ID, which is stable without
 * replicated state. librdkafka misreads the cluster ID before a larger ID.
 */
import {
  findListenerAddress,
  type KafkaListener,
} from "../../core/membership/kafka_tags.ts";
import {
  TAG_KAFKA_RACK,
  TAG_NODE_ID,
} from "../../core/membership/node_view.ts";
import { crc32 } from "../../core/bytes/crc32.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { Member } from "../../core/raft/configuration.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import { sleep } from "../../core/timing/time.ts";
import type { Broker, ClusterView } from "../gateway/kafka/route.ts";

/** How long a request waits for a leader. Clients back off if there is none. */
const LEADER_WAIT_MS = 2_000;
/** How long requests fail without that wait, after one has found the node cut off. */
const CUT_OFF_MEMORY_MS = 10_000;
const POLL_INTERVAL_MS = 20;
/**
 * The first byte of a broker ID must be zero. librdkafka reads the cluster ID in
 * Metadata up to a zero byte, and the next field is the controller's ID.
 */
const BROKER_ID_MASK = 2 ** 24 - 1;

/** The state of the cluster as this node knows it. */
export interface BrokerSources {
  readonly nodeId: string;
  /** This node's listener, by which brokers are named. */
  readonly listener: KafkaListener;
  /** The rack of this node, if it has one. */
  readonly rack?: string | undefined;
  /** Empty until the node has joined a cluster. */
  readonly clusterId: string;
  readonly leaderId: string | undefined;
  readonly raftMembers: readonly Pick<Member, "id" | "name" | "role">[];
  readonly gossipMembers: readonly Pick<MemberView, "tags" | "status">[];
  /** Reports whether a node is stopping or has exited, whatever gossip says. */
  readonly hasStopped?: (nodeId: string) => boolean;
  /**
   * Whether this node leads, or has a connection to the leader and has heard from
   * it recently.
   */
  readonly isLeaderReachable: boolean;
}

/** The dependencies of a `BrokerDirectory`. */
export interface BrokerDirectoryOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  /** Returns the current state. Throws if this node must not serve clients. */
  readonly read: () => BrokerSources;
  /**
   * Called with the leader's name if a request cannot be served because the
   * leader lacks the listener.
   */
  readonly onLeaderWithoutAddress: (name: string) => void;
}

/** Provides the view of the cluster to the requests of one listener. */
export class BrokerDirectory {
  readonly #options: BrokerDirectoryOptions;
  /** The next reading of the state, which all waiting requests share. */
  #poll: Promise<Reading> | undefined;
  /** When a client was last turned away, if this node has been cut off since. */
  #cutOffAtMs: number | undefined;

  constructor(options: BrokerDirectoryOptions) {
    this.#options = options;
  }

  /** Implements `KafkaContext.viewCluster`. */
  async view(signal: AbortSignal): Promise<ClusterView> {
    const { clock, onLeaderWithoutAddress } = this.#options;
    const deadlineMs = clock.monotonicMs() + LEADER_WAIT_MS;
    let reading = this.#read();
    while (!reading.isSettled && this.#mayWait(deadlineMs)) {
      reading = await (this.#poll ??= this.#readLater());
      signal.throwIfAborted();
    }
    if (isCutOff(reading.sources)) {
      this.#cutOffAtMs = clock.monotonicMs();
      throw new ProglogError(
        "unavailable",
        "Cannot describe the cluster: this node has no contact with a leader",
        { outcome: "not_done" },
      );
    }
    if (reading.view.leader === undefined) {
      const name = findLeaderWithoutAddress(reading.sources);
      if (name !== undefined) onLeaderWithoutAddress(name);
    }
    if (reading.view.clusterId !== "") return reading.view;
    throw new ProglogError(
      "unavailable",
      "Cannot describe the cluster: this node has not joined one yet",
      { outcome: "not_done" },
    );
  }

  /**
   * Reports whether new connections are refused, because a request has found this
   * node cut off and it still is. KafkaJS tries its next bootstrap address only if
   * it cannot connect.
   */
  refusesConnections(): boolean {
    if (!this.#wasCutOffRecently) return false;
    try {
      if (!isCutOff(this.#read().sources)) return false;
    } catch (error) {
      // The node must not serve clients for another reason.
      if (!isProglogError(error)) throw error;
    }
    this.#cutOffAtMs = this.#options.clock.monotonicMs();
    return true;
  }

  get #wasCutOffRecently(): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    return nowMs - (this.#cutOffAtMs ?? -Infinity) <= CUT_OFF_MEMORY_MS;
  }

  /** Reports whether a request keeps waiting for a leader. */
  #mayWait(deadlineMs: number): boolean {
    return this.#options.clock.monotonicMs() < deadlineMs &&
      !this.#wasCutOffRecently;
  }

  async #readLater(): Promise<Reading> {
    await sleep(this.#options.scheduler, POLL_INTERVAL_MS);
    this.#poll = undefined;
    return this.#read();
  }

  #read(): Reading {
    const sources = this.#options.read();
    if (!isCutOff(sources)) this.#cutOffAtMs = undefined;
    const view = toClusterView(sources);
    // An unreachable leader has probably failed, and its successor is near.
    const isSettled = view.clusterId !== "" && view.leader !== undefined &&
      sources.isLeaderReachable;
    return { sources, view, isSettled };
  }
}

interface Reading {
  readonly sources: BrokerSources;
  readonly view: ClusterView;
  /** Whether the view is worth sending without waiting for a better one. */
  readonly isSettled: boolean;
}

/** Returns the broker ID of a node. The function is permanent. */
export function toBrokerId(nodeId: string): number {
  return crc32(nodeId) & BROKER_ID_MASK;
}

/**
 * Reports whether this node has no contact with a leader, while other members may
 * have. A leader that has lost its majority steps down, so that includes it.
 */
export function isCutOff(sources: BrokerSources): boolean {
  const { nodeId, leaderId, isLeaderReachable, raftMembers } = sources;
  return (leaderId === undefined || !isLeaderReachable) &&
    raftMembers.some(({ id }) => id !== nodeId);
}

/** Returns the brokers of the cluster. */
export function toClusterView(sources: BrokerSources): ClusterView {
  const { clusterId, raftMembers, leaderId, nodeId, listener } = sources;
  const brokers = new Map<string, Broker>();
  const ids = new Set([...raftMembers.map(({ id }) => id), nodeId]);
  // A node whose log lags may follow a leader that its configuration lacks.
  if (leaderId !== undefined) ids.add(leaderId);
  for (const id of ids) {
    // Clients back off from a listed broker that is down, even after it has returned.
    if (id !== leaderId && sources.hasStopped?.(id)) continue;
    const tags = findTags(sources, id);
    const isLocal = id === nodeId;
    const rack = isLocal ? sources.rack : tags[TAG_KAFKA_RACK];
    const address = isLocal
      ? listener.address
      : findListenerAddress(tags, listener);
    if (address === undefined) continue;
    const { host, port } = address;
    brokers.set(id, { id: toBrokerId(id), host, port, ...(rack && { rack }) });
  }
  return {
    clusterId,
    brokers: [...brokers.values()],
    voterIds: raftMembers.filter(({ role }) => role === "voter")
      .map(({ id }) => toBrokerId(id)),
    leader: leaderId === undefined ? undefined : brokers.get(leaderId),
  };
}

/** Returns the gossip tags of a node, or none if it is not running. */
function findTags(
  { gossipMembers, leaderId, isLeaderReachable }: BrokerSources,
  nodeId: string,
): MemberView["tags"] {
  const claims = gossipMembers.filter(({ tags }) =>
    tags[TAG_NODE_ID] === nodeId
  );
  // Gossip may wrongly report a leader as failed that Raft still reaches.
  const member = claims.find(({ status }) => status === "alive") ??
    (nodeId === leaderId && isLeaderReachable ? claims[0] : undefined);
  return member?.tags ?? {};
}

/** Returns the leader's name if gossip shows that it runs without the listener. */
function findLeaderWithoutAddress(
  { leaderId, raftMembers, gossipMembers, listener }: BrokerSources,
): string | undefined {
  const lacksAddress = gossipMembers.some(({ tags, status }) =>
    status === "alive" && tags[TAG_NODE_ID] === leaderId &&
    !findListenerAddress(tags, listener)
  );
  if (!lacksAddress) return undefined;
  return raftMembers.find(({ id }) => id === leaderId)?.name;
}
