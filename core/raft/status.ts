/** The status of a Raft node, for monitoring. */
import type { LogIndex, Term } from "../ids.ts";
import {
  type BlockedElection,
  findBlockedElection,
} from "./blocked_election.ts";
import type { Configuration, NodeId } from "./configuration.ts";
import { getForcedElections } from "./forced_elections.ts";
import type { ForcedElection } from "./messages.ts";
import type { Progress } from "./progress.ts";
import type { LogIntegrity, RoleName } from "./ready.ts";
import type { RaftState } from "./state.ts";

/** The leader's view of one follower. */
export interface PeerStatus {
  readonly id: NodeId;
  readonly state: Progress["state"];
  readonly matchIndex: LogIndex;
  /** `matchIndex`, or the last entry that the peer probably has if it has acknowledged none. */
  readonly presumedIndex: LogIndex;
  /**
   * The time since the last message from the peer, or since this leader's term
   * began.
   */
  readonly silentMs: number;
  /**
   * Whether the peer has contacted this leader. If not, the state of its log is
   * unknown. The field name is fixed by the released API.
   */
  readonly isHeard: boolean;
  /**
   * The highest index that the peer acknowledged and then lost, until it
   * catches up.
   */
  readonly lostIndex?: LogIndex | undefined;
}

/** The state of a Raft node at one point in time. */
export interface RaftStatus {
  readonly id: NodeId;
  readonly role: RoleName;
  readonly term: Term;
  readonly leaderId: NodeId | undefined;
  readonly firstIndex: number;
  readonly lastIndex: LogIndex;
  /** The index of the last entry that is durable on this node. */
  readonly durableIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  /**
   * The integrity of the log: whether this node may have lost acknowledged
   * entries. The field name is fixed by the released API.
   */
  readonly memory: LogIntegrity;
  readonly configuration: Configuration;
  readonly configurationIndex: LogIndex;
  /** The target of the leadership transfer in progress, if any. */
  readonly transferTo: NodeId | undefined;
  /** The progress of each follower. Empty unless this node is the leader. */
  readonly peers: readonly PeerStatus[];
  /** The election that waits for absent voters, if any. See `Raft.forceElection`. */
  readonly blockedElection?: BlockedElection;
  /** The absent members, if this node leads as the winner of a forced election. */
  readonly forcedWithout?: readonly NodeId[];
  /** The latest forced elections, oldest first, if there are any. */
  readonly forcedElections?: readonly ForcedElection[];
}

/** Returns the current status of the node. */
export function getStatus(state: RaftState): RaftStatus {
  const { latest } = state.configurations;
  const blockedElection = findBlockedElection(state);
  const forcedWithout = state.role.kind === "leader" &&
    state.role.forcedWithout;
  return {
    id: state.id,
    role: state.role.kind,
    term: state.term,
    leaderId: state.leaderId,
    firstIndex: state.entries.start.index + 1,
    lastIndex: state.entries.lastIndex,
    durableIndex: state.entries.durableIndex,
    commitIndex: state.commitIndex,
    appliedIndex: state.appliedIndex,
    memory: state.integrity,
    configuration: latest.configuration,
    configurationIndex: latest.index,
    transferTo: state.role.kind === "leader"
      ? state.role.transfer?.to
      : undefined,
    peers: getPeerStatuses(state),
    ...(blockedElection && { blockedElection }),
    ...(forcedWithout && { forcedWithout }),
    ...getForcedElections(state),
  };
}

function getPeerStatuses(state: RaftState): PeerStatus[] {
  if (state.role.kind !== "leader") return [];
  return [...state.role.progress].map(([id, progress]) => ({
    id,
    state: progress.state,
    matchIndex: progress.matchIndex,
    presumedIndex: progress.matchIndex || progress.presumedIndex,
    silentMs: state.nowMs - progress.lastContactAtMs,
    isHeard: progress.hasResponded,
    lostIndex: progress.lostIndex,
  }));
}
