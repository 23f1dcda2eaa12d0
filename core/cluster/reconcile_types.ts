/** What reconcile.ts takes and gives, and the figures of its rules. */
import type { ConfigurationChange, NodeId } from "../raft/configuration.ts";
import type { RaftStatus } from "../raft/status.ts";
import type { LevelVersion } from "./feature_levels.ts";
import type { NodeView } from "./node_view.ts";

export interface ReconcileConfig {
  /** How long a node must be alive before it is added or readdressed. */
  readonly aliveStableMs: number;
  /** A member that said so long ago that it left is removed; before, it may just restart. */
  readonly leftGraceMs: number;
  /** A member that is gone this long is removed. */
  readonly failedReapMs: number;
  /** Raft must have missed a member for this long, too, before it is removed. */
  readonly absentMinMs: number;
  /**
   * A member that was removed after it had lived for this time was put out of the
   * cluster, until it has left gossip, or has been gone from it for this time.
   */
  readonly expelledMinMs: number;
  /** The wait before the second addition of one node; it doubles with each. */
  readonly dampingFirstMs: number;
  readonly dampingMaxMs: number;
}

export const RECONCILE_CONFIG_DEFAULT: ReconcileConfig = {
  aliveStableMs: 1_000,
  leftGraceMs: 10 * 60 * 1000,
  failedReapMs: 72 * 3600 * 1000,
  absentMinMs: 10_000,
  expelledMinMs: 5_000,
  dampingFirstMs: 5_000,
  dampingMaxMs: 600_000,
};

/** What the links between peers know: the word of certificates, not of gossip. */
export interface PeerFacts {
  /** It has shown a peer's certificate, or nobody has to. */
  isAuthenticated(id: NodeId): boolean;
  /** "host:port" where a link to it works now. */
  linkedAt(id: NodeId): string | undefined;
  /**
   * When it said itself that it was about to stop; undefined where it did not, or
   * has been back since.
   */
  leftMs(id: NodeId): number | undefined;
}

export interface ReconcileInput {
  readonly nodes: readonly NodeView[];
  /** Names that two living nodes claim, as gossip has told lately. */
  readonly conflictedNames: ReadonlySet<string>;
  /** Our cluster; nodes of another one are not taken in. */
  readonly clusterId: string;
  /** The feature level of the cluster; a node that does not support it is not added. */
  readonly featureLevel: LevelVersion;
  readonly peers: PeerFacts;
  readonly raft: Pick<
    RaftStatus,
    | "id"
    | "role"
    | "configuration"
    | "configurationIndex"
    | "commitIndex"
    | "peers"
  >;
  /** On the clock of `NodeView.sinceMs`. */
  readonly nowMs: number;
  readonly memory: ReconcileMemory;
  readonly config: ReconcileConfig;
}

/** What has to be remembered between two calls. */
export interface ReconcileMemory {
  /** Members that are not alive, and since when. */
  readonly goneSinceMs: ReadonlyMap<NodeId, number>;
  /** Additions and moves of a node: how many lately, and when the last was. */
  readonly changes: ReadonlyMap<NodeId, { count: number; lastMs: number }>;
  /** Of the largest configuration that was committed while this node ran. */
  readonly largestVoterCount: number;
  /** Of the newest configuration that was committed. */
  readonly memberIds: ReadonlySet<NodeId>;
  /** Removed while they lived: not taken in again until they leave gossip. */
  readonly expelled: ReadonlySet<NodeId>;
}

/** Something that an operator should know; it ends when the cause ends. */
export interface Finding {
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
  /** Name of the node. */
  readonly node: string;
  readonly text: string;
  /** The ID of a node that is not a member, if `text` must be sent to that node. */
  readonly rejectedId?: NodeId;
}

export interface ReconcileResult {
  readonly change: ConfigurationChange | undefined;
  /** Why, for the log line; undefined without a change. */
  readonly reason: string | undefined;
  readonly findings: readonly Finding[];
  readonly memory: ReconcileMemory;
}
