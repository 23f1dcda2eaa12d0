/**
 * Decides which replicas serve a Kafka consumer. If its rack has voters that are in sync,
 * which may include the leader, its partitions are spread over them. Any other consumer
 * is served by the leader, or by one follower during an offload (kafka_offload.ts).
 */
import type { FollowerStatus } from "../../core/cluster/replica_status.ts";
import type { Clock } from "../../core/env.ts";
import { TAG_NODE_ID } from "../../core/membership/node_view.ts";
import type { Broker, ConsumerPlacement } from "../gateway/kafka/route.ts";
import type { ReadReplicas } from "../service/kafka/partitions/read_replicas.ts";
import { TAG_DISK } from "./unfit_leader.ts";
import {
  type BrokerSources,
  isCutOff,
  toBrokerId,
  toClusterView,
} from "./kafka_brokers.ts";
import { listOffloadNodes, type Offload } from "./kafka_offload.ts";
import { TAG_STALE } from "./readiness.ts";

/** The time for which the state of the cluster is cached, since every fetch needs it. */
const CACHE_DURATION_MS = 100;
/** The lag or silence beyond which a follower is not in sync. */
const LAG_MAX_MS = 2_000;

/** The state of the cluster, with the health of its replicas. */
export interface ReplicaSources extends BrokerSources {
  /** The progress of the followers. Empty unless this node leads. */
  readonly followers: readonly Pick<
    FollowerStatus,
    "id" | "isHeard" | "silentMs" | "lagMs"
  >[];
  /** The followers that lack records or disk space. */
  readonly impairedIds: readonly string[];
  /** Whether this node is ready, has caught up, and has all records. */
  readonly isInSync: boolean;
}

/** The dependencies of a `ReplicaDirectory`. */
export interface ReplicaDirectoryOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly offload: Pick<Offload, "isActive" | "isRedirecting">;
  readonly read: () => ReplicaSources;
}

/** The decisions that follow from one reading of the state. */
interface Placement {
  /** Whether this node is fit to serve as a follower. */
  readonly isFit: boolean;
  readonly ownRack: string | undefined;
  /** The broker IDs of each rack's replicas, with undefined for the leader. */
  readonly replicas: ReadonlyMap<string, readonly (number | undefined)[]>;
  /** The broker IDs of the followers that take part in the leader's offload. */
  readonly offloadIds: readonly number[];
  readonly isLeader: boolean;
}

/** Provides the replicas that may serve a consumer to the fetches of one listener. */
export class ReplicaDirectory {
  readonly #options: ReplicaDirectoryOptions;
  /** The position of each offloaded connection in the round robin over the followers. */
  readonly #turns = new WeakMap<object, number>();
  #nextTurn = 0;
  #cached:
    | { readonly placement: Placement; readonly untilMs: number }
    | undefined;

  constructor(options: ReplicaDirectoryOptions) {
    this.#options = options;
  }

  /** Implements `KafkaContext.viewReplicas`. */
  view(
    connection: object,
    { rack, mayOffload }: ConsumerPlacement,
  ): ReadReplicas | undefined {
    const { offload } = this.#options;
    if (offload.isActive && !this.#servesByRack(rack) && mayOffload()) {
      return this.#viewOffload(connection);
    }
    return rack === "" ? undefined : this.#viewRack(rack);
  }

  /** Reports whether the leader has a replica in a rack, or this follower is in it. */
  #servesByRack(rack: string): boolean {
    const { isLeader, replicas, ownRack } = this.#placement;
    return isLeader ? replicas.has(rack) : ownRack === rack;
  }

  #viewRack(rack: string): ReadReplicas {
    // One fetch may ask about thousands of partitions.
    const replicas = this.#placement.replicas.get(rack);
    return {
      reason: "rack",
      mayServeAsFollower: () => {
        const { isFit, ownRack } = this.#placement;
        return isFit && ownRack === rack;
      },
      chooseFollower: (logId) => replicas?.[logId % replicas.length],
    };
  }

  /** Gives all partitions of a connection to one follower, so that one fetch covers them. */
  #viewOffload(connection: object): ReadReplicas {
    const { offload } = this.#options;
    const ids = offload.isRedirecting ? this.#placement.offloadIds : [];
    const followerId = ids.length === 0
      ? undefined
      : ids[this.#getTurn(connection) % ids.length];
    return {
      reason: "offload",
      mayServeAsFollower: () => offload.isActive && this.#placement.isFit,
      chooseFollower: () => followerId,
    };
  }

  #getTurn(connection: object): number {
    const turn = this.#turns.get(connection) ?? this.#nextTurn++;
    this.#turns.set(connection, turn);
    return turn;
  }

  get #placement(): Placement {
    const nowMs = this.#options.clock.monotonicMs();
    if (this.#cached === undefined || nowMs >= this.#cached.untilMs) {
      const placement = computePlacement(this.#options.read());
      this.#cached = { placement, untilMs: nowMs + CACHE_DURATION_MS };
    }
    return this.#cached.placement;
  }
}

function computePlacement(sources: ReplicaSources): Placement {
  const { brokers, voterIds } = toClusterView(sources);
  const ownId = toBrokerId(sources.nodeId);
  const usableIds = [ownId, ...listUsableFollowers(sources).map(toBrokerId)];
  // Clients accept only the replicas that Metadata lists, which are the voters.
  const usable = brokers.filter(({ id }) =>
    usableIds.includes(id) && voterIds.includes(id)
  );
  const replicas = new Map<string, (number | undefined)[]>();
  for (const { id, rack } of usable) {
    if (!rack) continue;
    const others = replicas.get(rack) ?? [];
    replicas.set(rack, [...others, id === ownId ? undefined : id]);
  }
  const willingIds = listOffloadNodes(sources.gossipMembers).map(toBrokerId);
  const offloadIds = usable
    .filter((broker) => hasOwnAddress(broker, brokers))
    .map(({ id }) => id)
    .filter((id) => id !== ownId && willingIds.includes(id));
  return {
    isLeader: sources.leaderId === sources.nodeId,
    isFit: sources.isInSync && !isCutOff(sources),
    ownRack: sources.rack,
    replicas,
    offloadIds,
  };
}

/** Reports whether clients can address a broker, which they cannot behind a shared load balancer. */
function hasOwnAddress(broker: Broker, brokers: readonly Broker[]): boolean {
  return !brokers.some(({ id, host, port }) =>
    id !== broker.id && host === broker.host && port === broker.port
  );
}

/** Returns the node IDs of the followers that the leader considers in sync. */
function listUsableFollowers(
  { followers, impairedIds, gossipMembers }: ReplicaSources,
): string[] {
  const unhealthyIds = gossipMembers
    .filter(({ status, tags }) =>
      status === "alive" && (tags[TAG_STALE] || tags[TAG_DISK])
    )
    .map(({ tags }) => tags[TAG_NODE_ID]);
  return followers
    .filter(({ isHeard, silentMs, lagMs }) =>
      isHeard && Math.max(silentMs, lagMs) <= LAG_MAX_MS
    )
    .map(({ id }) => id)
    .filter((id) => !impairedIds.includes(id) && !unhealthyIds.includes(id));
}
