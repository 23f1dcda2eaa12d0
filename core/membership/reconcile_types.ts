/**
 * Defines the types of membership reconciliation, which keeps the Raft
 * configuration in line with the nodes that gossip reports.
 */
import type { ConfigurationChange, NodeId } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { LevelVersion } from "../cluster/features/feature_levels.ts";
import type { NodeView } from "./node_view.ts";
import type { ReplicaStatus } from "../cluster/replica_status.ts";

/** The timeouts of the reconciliation rules. */
export interface ReconcileConfig {
  /** How long a node must be alive before it is added or readdressed. */
  readonly stabilizationPeriodMs: number;
  /**
   * Time from a member's shutdown announcement to its removal, which allows for
   * a restart.
   */
  readonly leaveGracePeriodMs: number;
  /** Time after which a failed member is removed. */
  readonly failedMemberTimeoutMs: number;
  /** Minimum time without Raft contact before a member is removed. */
  readonly noContactThresholdMs: number;
  /**
   * Minimum time that a member must have been alive before its removal to count
   * as expelled. An expelled node is not added again until it leaves gossip or
   * has had the status "failed" for this long.
   */
  readonly expulsionThresholdMs: number;
  /**
   * Delay before a node is added or readdressed a second time. It doubles with
   * each change.
   */
  readonly initialDampingDelayMs: number;
  /** Maximum delay between two additions or address changes of a node. */
  readonly maxDampingDelayMs: number;
}

/** The default timeouts. */
export const RECONCILE_CONFIG_DEFAULT: ReconcileConfig = {
  stabilizationPeriodMs: 1_000,
  leaveGracePeriodMs: 10 * 60 * 1000,
  failedMemberTimeoutMs: 72 * 3600 * 1000,
  noContactThresholdMs: 10_000,
  expulsionThresholdMs: 5_000,
  initialDampingDelayMs: 5_000,
  maxDampingDelayMs: 600_000,
};

/**
 * Information from the peer connections. Unlike gossip, it is backed by
 * certificates.
 */
export interface PeerConnections {
  /**
   * Reports whether the node has presented a peer certificate, or none is
   * required.
   */
  isAuthenticated(id: NodeId): boolean;
  /** Returns the "host:port" of a working connection to the node, if any. */
  getConnectedAddress(id: NodeId): string | undefined;
  /**
   * Returns the time at which the node announced its shutdown, or undefined if
   * it has not or has since returned.
   */
  leftAtMs(id: NodeId): number | undefined;
}

/** The local node's view of gossip, Raft and its peer connections. */
export interface ReconcileInput {
  readonly nodes: readonly NodeView[];
  /** Names that gossip recently reported as claimed by two live nodes. */
  readonly conflictedNames: ReadonlySet<string>;
  /** The ID of the local cluster. Nodes of other clusters are not added. */
  readonly clusterId: string;
  /**
   * The feature level of the cluster. A node that does not support it is not
   * added.
   */
  readonly featureLevel: LevelVersion;
  readonly peers: PeerConnections;
  readonly raft:
    & Pick<
      RaftStatus,
      | "id"
      | "role"
      | "configuration"
      | "configurationIndex"
      | "commitIndex"
      | "peers"
    >
    & Pick<ReplicaStatus, "possibleLoss">;
  /** The current time, on the same clock as `NodeView.sinceMs`. */
  readonly nowMs: number;
  readonly state: ReconcileState;
  readonly config: ReconcileConfig;
}

/** The state that is carried from one call of `reconcile` to the next. */
export interface ReconcileState {
  /** The time at which each absent member stopped being alive in gossip. */
  readonly absentSinceMs: ReadonlyMap<NodeId, number>;
  /**
   * The number of recent additions and address changes of each node, and the
   * time of the last one.
   */
  readonly changes: ReadonlyMap<NodeId, { count: number; lastMs: number }>;
  /**
   * The highest number of voters in any configuration committed while this node
   * was running.
   */
  readonly largestVoterCount: number;
  /** The members of the latest committed configuration. */
  readonly memberIds: ReadonlySet<NodeId>;
  /**
   * Nodes that were removed while alive. They are not added again until they
   * leave gossip.
   */
  readonly expelled: ReadonlySet<NodeId>;
}

/**
 * A condition to report to the operator. It is returned for as long as its
 * cause persists.
 */
export interface Finding {
  /**
   * The type of condition. The values are logged and must not change. "kept"
   * means that an absent member is not removed because too few voters would
   * remain, or because it may have the only copy of some records.
   * "would_cost_quorum" means that a removal would leave no quorum.
   * "left" and "failed" describe an absent member that is not yet due for
   * removal. "expelled" means that a removed node is still running, and
   * "too_old" that a node does not support the feature level.
   */
  readonly kind:
    | "name_conflict"
    | "address_conflict"
    | "id_conflict"
    | "other_cluster"
    | "no_quorum"
    | "would_cost_quorum"
    | "kept"
    | "left"
    | "failed"
    | "expelled"
    | "not_authenticated"
    | "too_old";
  /**
   * Name of the affected node, or empty if the finding concerns the whole
   * cluster.
   */
  readonly node: string;
  /** The message for the operator. */
  readonly text: string;
  /**
   * The ID of the node that was denied membership, if it must be notified of
   * this finding.
   */
  readonly rejectedId?: NodeId;
}

/** The result of one call of `reconcile`. */
export interface ReconcileResult {
  readonly change: ConfigurationChange | undefined;
  /**
   * The reason for the change, for logging. Undefined if there is no change.
   */
  readonly reason: string | undefined;
  readonly findings: readonly Finding[];
  readonly state: ReconcileState;
}
