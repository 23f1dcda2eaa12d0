/**
 * The interface between the service and the node that it runs on: the Raft
 * group, and the operations on the cluster. net/agent/agent_node.ts implements
 * it.
 */
import type { Plan } from "../../core/cluster/retention/plan.ts";
import type { RemovalPlan } from "../../core/membership/removal.ts";
import type { ReplicaStatus } from "../../core/cluster/replica_status.ts";
import type { ProglogError } from "../../core/errors.ts";
import type { MemberView } from "../../core/swim/serf/events.ts";
import type {
  KeyOperation,
  KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { RaftGroup } from "./raft_group.ts";
import type { Guard } from "./access/guard.ts";
import type { Confirmation } from "../../core/cluster/retention/plan_scope.ts";

export { ANY_LOG } from "./access/guard.ts";

/** One node of a cluster. */
export interface Node {
  readonly nodeId: string;
  /** The ID of the node's cluster. Empty until it has joined one. */
  readonly clusterId: string;
  /**
   * The error to reject requests with if the node is fenced, that is, barred
   * from serving records. Undefined otherwise.
   */
  readonly fencedError: ProglogError | undefined;
  readonly guard: Guard;
  /** The Raft group, which holds all logs and the cluster's own state. */
  readonly raftGroup: RaftGroup;
  /** Returns the nodes that serve clients. */
  servers(): readonly ServerInfo[];
  /**
   * Returns the gossip members, and the current time on the monotonic clock
   * that their timestamps use.
   */
  members(): {
    readonly nowMs: number;
    readonly members: readonly MemberView[];
  };
  /** Returns the Raft status of a log's group, or undefined for an unknown log. */
  raftStatus(log: string): GroupStatus | undefined;
  /**
   * Transfers leadership and returns the new leader. `to` is a node name or ID, or
   * undefined for the most up-to-date follower. Rejects with `not_leader`,
   * `not_found`, `invalid_argument`, or `unavailable` if the transfer fails.
   */
  transferLeader(
    request: { log: string; to: string | undefined },
  ): Promise<{ id: string; name: string }>;
  /**
   * Removes a member and returns the plan once the change is committed. A dry run only
   * returns the plan. Rejects with `not_leader`, `not_found`, or `invalid_argument` if
   * the removal is unsafe.
   */
  removeNode(request: RemovalRequest): Promise<RemovalPlan>;
  /**
   * Forces the blocked election, and returns the plan once a leader is known. Rejects
   * with `invalid_argument` if none is blocked, or with `unavailable`.
   */
  forceElection(
    request: Confirmation & { readonly dryRun: boolean },
  ): Promise<Plan>;
  /** Dismisses the report of a possible loss. Rejects with `not_leader` on a follower. */
  dismissLoss(request: { readonly dryRun: boolean }): Promise<Plan>;
  /** Returns the effect on the cluster of stopping this node temporarily. */
  planStop(): Plan;
  /** Transfers leadership to another node if this node is the leader. */
  stepDown(): Promise<void>;
  /**
   * Schedules the shutdown of the node. Called after it has left the cluster.
   */
  shutDownAfterLeave(): void;
  /**
   * Runs an operation on the gossip keyring. Rejects with `invalid_argument` if
   * gossip is not encrypted.
   */
  runKeyOperation(
    request: { operation: KeyOperation; key: string },
  ): Promise<KeyReport>;
}

/** A node as clients discover it. */
export interface ServerInfo {
  readonly id: string;
  readonly rpcAddress: string;
  readonly isLeader: boolean;
}

/** The status of a Raft group on one node. */
export interface GroupStatus extends ReplicaStatus {
  /**
   * How many more voters may fail before the quorum is lost. Negative if it is
   * already lost, and undefined on a follower.
   */
  readonly faultToleranceLeft: number | undefined;
}

/** A request to remove a member. */
export interface RemovalRequest extends Confirmation {
  /** The name or ID of the node. */
  readonly node: string;
  /** "do" applies the removal, and "dry_run" only returns its plan. */
  readonly mode: "do" | "dry_run";
  /**
   * The policy for a node that is still alive: "removed" removes it anyway, and
   * "refused" rejects the request.
   */
  readonly living: "refused" | "removed";
}
