/**
 * The node as the handlers of calls know it: who may do what, its logs, the group
 * that has them, and the cluster. net/agent/node_service.ts is that of an agent.
 */
import type { Plan } from "../../core/cluster/plan.ts";
import type { RemovalPlan } from "../../core/cluster/removal.ts";
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type {
  KeyOperation,
  KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { ConsumerState } from "./consumers/consumer_state.ts";
import type { Forwarder } from "./forward.ts";
import type { GroupReplica, ServedLog } from "./replica.ts";
import type { Guard } from "./guard.ts";
import type { AutoCreator } from "./logs/auto_create.ts";

export interface Node {
  readonly guard: Guard;
  /** Largest record, with tag and length; RECORD_BYTES_DEFAULT if not given. */
  readonly recordBytesMax?: number | undefined;
  /** A log by its name; undefined when there is none. */
  log(name: string): ServedLog | undefined;
  readonly group: GroupReplica;
  /** Undefined: a log is there only once somebody has made it. */
  readonly autoCreate?: AutoCreator | undefined;
  /** The readers of cursors and workers of queues, at the leader. */
  readonly consumers: ConsumerState;
  /** Takes to the leader what only the leader can do. */
  readonly forwarder: Forwarder;
  servers(): readonly ServerInfo[];
  readonly nodeId: string;
  /** Empty while it is not known. */
  readonly clusterId: string;
  /** All that gossip knows, some from long ago; `nowMs` is on the clock of `sinceMs`. */
  members(): {
    readonly nowMs: number;
    readonly members: readonly MemberView[];
  };
  /** Undefined for an unknown log. */
  raft(log: string): GroupStatus | undefined;
  /**
   * Resolves with the new leader once it is known. `to` is a name or an id,
   * undefined for the follower that is furthest. Rejects with `not_leader`,
   * `not_found`, `invalid_argument` or `unavailable` (it did not work).
   */
  transferLeader(
    request: { log: string; to: string | undefined },
  ): Promise<{ id: string; name: string }>;
  /**
   * The plan, and with `mode` "do" its execution: resolves when the change
   * is committed. Rejects with `not_leader`, `not_found`, or `invalid_argument`
   * with the plan's refusal.
   */
  removeNode(request: RemovalRequest): Promise<RemovalPlan>;
  /** What it does to the cluster that this node is stopped for a while. */
  planStop(): Plan;
  /** Another node leads when it resolves, if this one did; or it rejects. */
  standDown(): Promise<void>;
  /** This node is a member no more, by its own wish: it ends soon. */
  resigned(): void;
  /** Rejects with `invalid_argument` when gossip is not encrypted. */
  gossipKey(
    request: { operation: KeyOperation; key: string },
  ): Promise<KeyReport>;
}

/** The object of permissions, and of calls to a leader, that concern no one log. */
export const ANY_LOG = "*";

export interface ServerInfo {
  readonly id: string;
  readonly rpcAddress: string;
  readonly isLeader: boolean;
}

/** One log's Raft group as one node sees it. */
export interface GroupStatus extends ReplicaStatus {
  /**
   * How many more voters may fail before writes stop, negative when they have
   * stopped; only the leader knows.
   */
  readonly faultToleranceLeft: number | undefined;
}

export interface RemovalRequest {
  /** Name or id. */
  readonly node: string;
  readonly mode: "do" | "dry_run";
  /** What becomes of a node that is alive. */
  readonly living: "refused" | "removed";
}
