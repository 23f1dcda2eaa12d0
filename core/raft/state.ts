/**
 * The state shared by all Raft roles, and the operations that they all need:
 * queuing messages, resetting timers and changing role. The protocol logic is
 * in election.ts, follower.ts, candidate.ts and leader.ts.
 *
 * The runtime is the code that embeds Raft. It receives Raft's output in
 * batches called `Ready`.
 */
import { assert } from "../assert.ts";
import type { Random } from "../env.ts";
import { type LogIndex, logIndex, type LogPoint, type Term } from "../ids.ts";
import { RAFT_CONFIG_DEFAULT, type RaftConfig } from "./config.ts";
import {
  type ConfigurationHistory,
  findMember,
  type NodeId,
} from "./configuration.ts";
import type { EntryLog } from "./entry_log.ts";
import type {
  Envelope,
  ForcedElection,
  Outgoing,
  Snapshot,
  Vote,
  VoterReport,
} from "./messages.ts";
import type { Progress } from "./progress.ts";
import type { LogIntegrity, RaftEvent, ReadState } from "./ready.ts";

/** The state specific to a follower or learner. */
export interface FollowerRole {
  readonly kind: "follower";
  /** The snapshot being received, if any. */
  incomingSnapshot: IncomingSnapshot | undefined;
  /** The last heartbeat round that this node responded to. */
  acknowledgedRound: number | undefined;
}

/** A partially received snapshot. */
export interface IncomingSnapshot {
  readonly from: NodeId;
  readonly start: LogPoint;
  readonly stateSizeBytes: number;
  readonly stateChecksum: number;
  readonly chunks: Uint8Array[];
  /** The number of bytes received so far. */
  position: number;
  /** The CRC-32 of those bytes. */
  checksum: number;
}

/** The state specific to a candidate or pre-candidate. */
export interface CandidateRole {
  readonly kind: "pre_candidate" | "candidate";
  readonly votes: Map<NodeId, Vote>;
  /** The supporters that may have lost entries, even if their votes count. */
  readonly doubtfulVoters: Set<NodeId>;
}

/** The state specific to a leader. */
export interface LeaderRole {
  readonly kind: "leader";
  /**
   * The index of the first entry of this term. Reads and membership changes
   * wait until it is committed.
   */
  readonly termStartIndex: LogIndex;
  /** The members that were absent from the election, if it was forced. */
  readonly forcedWithout: readonly NodeId[] | undefined;
  readonly progress: Map<NodeId, Progress>;
  readonly reads: ReadQueue;
  /** The uncommitted proposals of this leader, in index order. */
  readonly uncommitted: UncommittedEntry[];
  uncommittedBytes: number;
  readonly throttle: CatchUpThrottle;
  heartbeatDueMs: number;
  /**
   * The most recent times at which the quorum responded late. A leader whose
   * quorum is often late steps down.
   */
  lateResponseTimesMs: readonly number[];
  /** The time at which this process last resumed after a pause. */
  resumedAtMs: number;
  /** The leadership transfer in progress, if any. */
  transfer: { readonly to: NodeId; readonly deadlineMs: number } | undefined;
}

/** The index, size and proposal time of an uncommitted entry. */
export interface UncommittedEntry {
  readonly index: LogIndex;
  readonly sizeBytes: number;
  readonly proposedAtMs: number;
}

/**
 * The state of the throttle that limits catch-up traffic while clients are
 * writing. See replication.ts.
 */
export interface CatchUpThrottle {
  /** The time of the last client write. */
  lastWriteAtMs: number;
  /** The bytes written by clients since the last catch-up append. */
  writtenBytes: number;
  /** The time of the last catch-up append. */
  lastSentAtMs: number;
  /**
   * The time at which a throttled append may be sent, or Infinity if none is
   * waiting.
   */
  dueMs: number;
}

/** The state of a node since it last knew a leader. */
export interface LeaderlessState {
  /** The latest report of each peer, and its time of arrival. */
  readonly reports: Map<NodeId, VoterReport & { readonly atMs: number }>;
  /** The time at which each peer last responded to a pre-vote request. */
  readonly respondedAtMs: Map<NodeId, number>;
  /** The latest report of this node, so that its status need not read the log. */
  own: VoterReport;
  /** The time since which the election has been blocked without interruption. */
  blockedSinceMs?: number | undefined;
  /** The authorization that an operator gave on this node, if any. */
  authorization?: { readonly last: LogPoint; readonly untilMs: number };
}

/** The current role and its state. */
export type Role = FollowerRole | CandidateRole | LeaderRole;

/** The output accumulated for the next `Ready`. */
export interface Output {
  sendNow: Outgoing[];
  sendAfterPersist: Outgoing[];
  events: RaftEvent[];
  readStates: ReadState[];
}

/**
 * Whether a node refrains from campaigning because damaged entries left its
 * state incomplete. With "unless_alone" it campaigns only if it is the sole
 * voter.
 */
export type Abstention = "none" | "unless_alone" | "always";

/**
 * The complete state of a Raft node. Invariants:
 * 1. `term` never decreases. `votedFor` changes only with it, or from
 *    undefined.
 * 2. `commitIndex` never exceeds the last index. It decreases only if the
 *    entries that it covers could not be written.
 * 3. On a leader, every entry from `termStartIndex` on has the current term.
 */
export interface RaftState {
  readonly id: NodeId;
  readonly group: string;
  readonly config: RaftConfig;
  readonly random: Random;
  readonly entries: EntryLog;
  readonly configurations: ConfigurationHistory;
  output: Output;
  readonly startedAtMs: number;
  nowMs: number;
  term: Term;
  votedFor: NodeId | undefined;
  /** Whether this node may have lost entries that it acknowledged. */
  integrity: LogIntegrity;
  /**
   * The leader's term and last index at first contact. A node that may have
   * lost entries must catch up to this index. See lost_entries.ts.
   */
  catchUpTarget: { readonly term: Term; readonly index: LogIndex } | undefined;
  /** The latest forced elections, by term. See forced_elections.ts. */
  forcedElections: readonly ForcedElection[];
  /** The state of the wait for a leader, if none is in contact. See blocked_election.ts. */
  leaderless: LeaderlessState | undefined;
  /** Whether the hard state has changed since the last `Ready`. */
  isHardStateDirty: boolean;
  /**
   * Whether the runtime cannot write to the log, in which case this node must
   * not be the leader.
   */
  isWriteBlocked: boolean;
  /** Whether this node is drained or shutting down, and so campaigns only as a last resort. */
  isRetired: boolean;
  abstention: Abstention;
  /**
   * Whether this node campaigns only after the other nodes have had time to
   * elect a leader.
   */
  isLastResort: boolean;
  /** The time at which this node last stopped being the leader. */
  leadershipEndedAtMs: number;
  leaderId: NodeId | undefined;
  /**
   * The time of the last message from a leader. Vote requests are ignored for
   * one election timeout after it.
   */
  leaderContactAtMs: number;
  /**
   * The time at which the leader's process was found to have exited. Cleared on
   * the next message from a leader.
   */
  leaderExitedAtMs: number | undefined;
  electionDeadlineMs: number;
  /**
   * The time until which this node lets others campaign first, after it
   * resigned because of network problems.
   */
  backoffUntilMs: number;
  /**
   * The end of the grace period after a process pause, if one has started. See
   * process_pause.ts.
   */
  graceUntilMs: number | undefined;
  commitIndex: LogIndex;
  /** The commit index reported in the last `Ready`. */
  reportedCommitIndex: LogIndex;
  appliedIndex: LogIndex;
  /** The last time at which a caller on this node was waiting for a commit. */
  lastCommitWaitAtMs: number;
  role: Role;
  /** Confirmed reads that are waiting for their index to be applied. */
  readonly readsAwaitingApply: { context: number; index: LogIndex }[];
  readonly isStateValid: SnapshotValidator;
}

/**
 * Reports whether a complete snapshot, given as ordered chunks, can be
 * installed. After "pending", Raft keeps the chunks and does not respond. The
 * caller must pass it `message` again once the result is known.
 */
export type SnapshotValidator = (
  state: readonly Uint8Array[],
  message: Snapshot,
) => boolean | "pending";

/** Returns the voters of the latest configuration. */
export function getVoters(state: RaftState): readonly NodeId[] {
  return state.configurations.voters;
}

/** Reports whether this node is a voter in the latest configuration. */
export function isVoter(state: RaftState): boolean {
  return findMember(state.configurations.latest.configuration, state.id)
    ?.role === "voter";
}

/** Reports whether this node is the sole voter in the latest configuration. */
export function isOnlyVoter(state: RaftState): boolean {
  return isVoter(state) && getVoters(state).length === 1;
}

/** Adds an event to the next `Ready`. */
export function emit(state: RaftState, event: RaftEvent): void {
  state.output.events.push(event);
}

/** Returns the common fields of a message to `to` in the current term. */
export function createEnvelope(state: RaftState, to: NodeId): Envelope {
  return { group: state.group, from: state.id, to, term: state.term };
}

/**
 * Queues a message that depends only on the hard state. It is sent immediately
 * if the hard state is durable.
 */
export function send(state: RaftState, message: Outgoing): void {
  const isTermDurable = !state.isHardStateDirty &&
    state.entries.isHardStateDurable;
  if (isTermDurable) state.output.sendNow.push(message);
  else state.output.sendAfterPersist.push(message);
}

/**
 * Queues a message, such as a vote or an acknowledgement, that must wait until
 * all writes are durable.
 */
export function sendAfterPersist(state: RaftState, message: Outgoing): void {
  state.output.sendAfterPersist.push(message);
}

/**
 * Records in the hard state whether this node may have lost acknowledged
 * entries.
 */
export function setIntegrity(state: RaftState, integrity: LogIntegrity): void {
  if (state.integrity === integrity) return;
  state.integrity = integrity;
  state.catchUpTarget = undefined;
  state.isHardStateDirty = true;
}

/** Sets the term and vote, to be persisted with the next `Ready`. */
export function setHardState(
  state: RaftState,
  hardState: { term: Term; votedFor: NodeId | undefined },
): void {
  if (state.term === hardState.term && state.votedFor === hardState.votedFor) {
    return;
  }
  assert(hardState.term >= state.term, "The term must not decrease");
  assert(
    hardState.term > state.term || state.votedFor === undefined,
    "A vote must not change within a term",
  );
  state.term = hardState.term;
  state.votedFor = hardState.votedFor;
  state.isHardStateDirty = true;
}

/** Sets the known leader, and emits an event if it changed. */
export function setLeader(state: RaftState, leaderId: NodeId | undefined) {
  if (leaderId !== undefined) state.leaderless = undefined;
  if (state.leaderId === leaderId) return;
  state.leaderId = leaderId;
  emit(state, { kind: "leader_changed", leaderId, term: state.term });
}

/** Restarts the election timer with a new random timeout. */
export function resetElectionTimer(state: RaftState): void {
  const { electionTimeoutMs } = state.config;
  randomizeDeadline(state, electionTimeoutMs);
  if (isBackingOff(state)) state.electionDeadlineMs += electionTimeoutMs;
}

/** Reports whether this node currently lets others campaign first. */
export function isBackingOff(state: RaftState): boolean {
  return state.nowMs < state.backoffUntilMs;
}

/**
 * Restarts the election timer of a candidate. The first election after a leader
 * failure may end in a split vote, so it is retried quickly. Later ones get a
 * full timeout, because votes may be slow to reach the disk.
 */
function resetCandidacyTimer(state: RaftState): void {
  const { electionTimeoutMs, heartbeatIntervalMs, takeOverTimeoutMs } =
    state.config;
  const sinceLeaderExitMs = state.nowMs - (state.leaderExitedAtMs ?? -Infinity);
  // A longer time without a leader suggests that no majority is available, so
  // fast retries would not help.
  const isTakingOver = sinceLeaderExitMs < electionTimeoutMs;
  const sinceContactMs = state.nowMs - state.leaderContactAtMs;
  const isFirstElection = state.role.kind === "candidate" &&
    sinceContactMs < 2 * electionTimeoutMs;
  const timeoutMs = isFirstElection ? heartbeatIntervalMs : electionTimeoutMs;
  // A blocked node must campaign before an authorization expires on a peer, whose
  // election timeout may be shorter. Pre-votes disrupt nothing.
  const isBlocked = state.role.kind === "pre_candidate" &&
    state.leaderless?.blockedSinceMs !== undefined;
  const limitMs = isBlocked ? RAFT_CONFIG_DEFAULT.electionTimeoutMs : Infinity;
  randomizeDeadline(
    state,
    isTakingOver ? takeOverTimeoutMs : Math.min(timeoutMs, limitMs),
  );
}

function randomizeDeadline(state: RaftState, timeoutMs: number): void {
  state.graceUntilMs = undefined;
  state.electionDeadlineMs = state.nowMs + timeoutMs +
    state.random.nextU32() % timeoutMs;
}

/**
 * Makes this node a follower in the given term. A former leader fails its
 * pending reads.
 */
export function becomeFollower(
  state: RaftState,
  target: { term: Term; leaderId: NodeId | undefined },
): void {
  const { role } = state;
  if (role.kind === "leader") {
    state.leadershipEndedAtMs = state.nowMs;
    if (target.term > state.term) {
      emit(state, { kind: "stepped_down", reason: "higher_term" });
    }
    for (const context of role.reads.abandon(state.id)) {
      state.output.readStates.push({
        ok: false,
        context,
        reason: "leader_lost",
      });
    }
  }
  if (target.term > state.term) {
    setHardState(state, { term: target.term, votedFor: undefined });
    // Heartbeat rounds restart at 0 in each term.
    if (role.kind === "follower") role.acknowledgedRound = undefined;
  }
  if (role.kind !== "follower") {
    changeRole(state, {
      kind: "follower",
      incomingSnapshot: undefined,
      acknowledgedRound: undefined,
    });
    resetElectionTimer(state);
  }
  setLeader(state, target.leaderId);
}

/** Makes this node a candidate or pre-candidate with no votes. */
export function becomeCandidate(
  state: RaftState,
  kind: CandidateRole["kind"],
): CandidateRole {
  const role: CandidateRole = {
    kind,
    votes: new Map(),
    doubtfulVoters: new Set(),
  };
  changeRole(state, role);
  setLeader(state, undefined);
  resetCandidacyTimer(state);
  return role;
}

/** Makes this node the leader of the current term. */
export function becomeLeader(
  state: RaftState,
  forcedWithout: readonly NodeId[] | undefined,
): LeaderRole {
  const role: LeaderRole = {
    kind: "leader",
    termStartIndex: logIndex(state.entries.lastIndex + 1),
    forcedWithout,
    progress: new Map(),
    reads: new ReadQueue(),
    uncommitted: [],
    uncommittedBytes: 0,
    throttle: {
      lastWriteAtMs: -Infinity,
      writtenBytes: 0,
      lastSentAtMs: -Infinity,
      dueMs: Infinity,
    },
    heartbeatDueMs: state.nowMs,
    lateResponseTimesMs: [],
    resumedAtMs: -Infinity,
    transfer: undefined,
  };
  changeRole(state, role, forcedWithout);
  setLeader(state, state.id);
  return role;
}

function changeRole(
  state: RaftState,
  role: Role,
  forcedWithout?: readonly NodeId[],
): void {
  const previous = state.role;
  state.role = role;
  if (previous.kind === role.kind && role.kind === "follower") return;
  emit(state, {
    kind: "role_changed",
    role: role.kind,
    term: state.term,
    ...(forcedWithout && { forcedWithout }),
  });
}

/** A pending read index request. */
export interface PendingRead {
  readonly context: number;
  /** The node that requested the read: the leader itself or a follower. */
  readonly from: NodeId;
}

/** A read request and the read index assigned to it. */
export interface ConfirmedRead extends PendingRead {
  readonly index: LogIndex;
}

/**
 * The reads that are waiting for proof that this node is still the leader (Raft
 * dissertation, section 6.4). A read joins the next heartbeat round. Once a
 * majority has acknowledged that round or a later one, no other leader can have
 * committed an entry before the read began.
 */
class ReadQueue {
  #round = 0;
  /** The reads that have not joined a round yet. */
  #queued: PendingRead[] = [];
  /** The unconfirmed rounds that have reads, oldest first. */
  #rounds: { round: number; reads: ConfirmedRead[] }[] = [];

  /** The current heartbeat round. */
  get round(): number {
    return this.#round;
  }

  /** Whether any read is waiting for the next round. */
  get hasQueued(): boolean {
    return this.#queued.length > 0;
  }

  /** The number of unconfirmed reads. */
  get pendingCount(): number {
    return this.#rounds.reduce(
      (count, round) => count + round.reads.length,
      this.#queued.length,
    );
  }

  /** Queues a read for the next round. */
  add(read: PendingRead): void {
    this.#queued.push(read);
  }

  /**
   * Starts a round. The queued reads join it with `index` as their read index.
   * If `index` is undefined, because the commit index is not known yet, they
   * stay queued.
   */
  begin(index: LogIndex | undefined): void {
    this.#round++;
    if (index === undefined || this.#queued.length === 0) return;
    const reads = this.#queued.map((read) => ({ ...read, index }));
    this.#queued = [];
    this.#rounds.push({ round: this.#round, reads });
  }

  /**
   * Removes and returns the reads of all rounds up to `round`, which a majority
   * has acknowledged.
   */
  confirm(round: number): ConfirmedRead[] {
    const confirmed: ConfirmedRead[] = [];
    while ((this.#rounds[0]?.round ?? Infinity) <= round) {
      confirmed.push(...this.#rounds.shift()?.reads ?? []);
    }
    return confirmed;
  }

  /**
   * Discards all reads, and returns the contexts of those requested by node
   * `id`.
   */
  abandon(id: NodeId): number[] {
    const reads: PendingRead[] = [
      ...this.#rounds.flatMap((round) => round.reads),
      ...this.#queued,
    ];
    this.#queued = [];
    this.#rounds = [];
    return reads.filter((read) => read.from === id).map((read) => read.context);
  }
}
