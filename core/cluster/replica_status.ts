/** Defines the status of a replica as reported to operators. */
import type { PeerStatus, RaftStatus } from "../raft/status.ts";
import { getMemberNames } from "../raft/configuration.ts";
import type { BlockingMembers } from "../text/elections.ts";
import type { PossibleLoss } from "./possible_loss.ts";

/** The replication progress of a follower, as seen by the leader. */
export interface FollowerStatus extends PeerStatus {
  /** Number of records that the follower is missing, in all logs. */
  readonly lagRecords: number;
  /**
   * Whether `lagRecords` is an estimate, because the follower lacks entries that are older
   * than those whose records the leader has counted.
   */
  readonly isLagEstimated: boolean;
  /** Approximate size of all entries that the follower is missing. */
  readonly lagBytes: number;
  /** Age of the oldest missing entry, or 0 if the follower is up to date. */
  readonly lagMs: number;
  /**
   * A description of the unrepaired damage in the leader's Raft log that blocks
   * replication to the follower, if any.
   */
  readonly blockedBy: string | undefined;
}

/** The Raft status of a replica, with replication lag and sync latency. */
export interface ReplicaStatus extends Omit<RaftStatus, "peers"> {
  /** The status of each follower. Empty unless this node is the leader. */
  readonly followers: readonly FollowerStatus[];
  /** Duration of the most recent sync of the Raft log. */
  readonly lastSyncMs: number;
  /** The forced elections that no operator has dismissed, if any. */
  readonly possibleLoss?: PossibleLoss | undefined;
}

/** Returns the blocked election with the names of its members, if there is one. */
export function nameBlockingMembers(
  { configuration, blockedElection }: Pick<
    RaftStatus,
    "configuration" | "blockedElection"
  >,
): BlockingMembers & { readonly lastIndex: number } | undefined {
  return blockedElection && {
    absent: getMemberNames(configuration, blockedElection.absent),
    doubtful: getMemberNames(configuration, blockedElection.doubtful),
    lastIndex: blockedElection.last.index,
  };
}
