/**
 * The state that the roles share, and the few operations that all of them need:
 * sending by the durability rule, and changing role. Decisions are elsewhere:
 * election.ts, follower.ts, candidate.ts, leader.ts and the files they call.
 */
import type { Random } from "../env.ts";
import { type LogIndex, logIndex, type LogPoint, type Term } from "../ids.ts";
import type { RaftConfig } from "./config.ts";
import {
  type ConfigurationHistory,
  memberOf,
  type NodeId,
} from "./configuration.ts";
import type { EntryLog } from "./entry_log.ts";
import type { Envelope, Outgoing, Vote } from "./messages.ts";
import type { Progress } from "./progress.ts";
import type { Memory, RaftEvent, ReadState } from "./ready.ts";

export interface FollowerRole {
  readonly kind: "follower";
  /** The start of the log that the leader is sending. */
  incoming: IncomingSnapshot | undefined;
  /** Of the leader's heartbeats, the last that was answered. */
  answeredRound: number | undefined;
}

export interface IncomingSnapshot {
  readonly from: NodeId;
  readonly start: LogPoint;
  readonly stateSizeBytes: number;
  readonly stateChecksum: number;
  readonly chunks: Uint8Array[];
  position: number;
}

export interface CandidateRole {
  readonly kind: "pre_candidate" | "candidate";
  readonly votes: Map<NodeId, Vote>;
}

export interface LeaderRole {
  readonly kind: "leader";
  /** The first entry of the own term; reads and changes wait for its commit. */
  readonly termStartIndex: LogIndex;
  readonly progress: Map<NodeId, Progress>;
  readonly reads: ReadQueue;
  /** What clients wrote through this leader and no majority has yet, in order. */
  readonly uncommitted: ClientEntry[];
  uncommittedBytes: number;
  readonly feeding: Feeding;
  heartbeatDueMs: number;
  /** The last times when a majority was heard late (leader.ts). */
  lateMs: readonly number[];
  /** When this process last went on after a pause. */
  resumedMs: number;
  transfer: { readonly to: NodeId; readonly deadlineMs: number } | undefined;
}

export interface ClientEntry {
  readonly index: LogIndex;
  readonly sizeBytes: number;
  readonly sinceMs: number;
}

/** Of followers that lack much, while clients write (replication.ts: mayFeed). */
export interface Feeding {
  /** When a client last wrote, and how much since a follower was last fed. */
  writtenMs: number;
  writtenBytes: number;
  fedMs: number;
  /** When to look again, where a follower has to wait. */
  dueMs: number;
}

export type Role = FollowerRole | CandidateRole | LeaderRole;

export interface Output {
  sendNow: Outgoing[];
  sendAfterPersist: Outgoing[];
  events: RaftEvent[];
  readStates: ReadState[];
}

/**
 * When a node does not campaign as it does not know all that a leader must:
 * damaged entries could not be replayed. "unless_alone": it may lead where
 * nobody else could know better.
 */
export type Abstention = "none" | "unless_alone" | "always";

/**
 * 1. `term` never falls; `votedFor` changes only with it, or from undefined.
 * 2. `commitIndex` is never above the end of the log, and never falls below what
 *    the log has shown to be there.
 * 3. In `leader` every entry at or above `termStartIndex` is of the own term.
 */
export interface RaftState {
  readonly id: NodeId;
  readonly group: string;
  readonly config: RaftConfig;
  readonly random: Random;
  readonly entries: EntryLog;
  readonly configurations: ConfigurationHistory;
  output: Output;
  readonly startedMs: number;
  nowMs: number;
  term: Term;
  votedFor: NodeId | undefined;
  memory: Memory;
  /** In doubt: what a leader had when it was first met (memory.ts). */
  catchUp: { readonly term: Term; readonly index: LogIndex } | undefined;
  isHardStateDirty: boolean;
  /** The runtime cannot write: this node must not lead. */
  isWriteBlocked: boolean;
  /** It is about to stop: this node must not begin to lead. */
  isRetired: boolean;
  abstention: Abstention;
  /** Whether this node campaigns only after the others have had time to. */
  isLastResort: boolean;
  /** When this node last ceased to be the leader. */
  ledUntilMs: number;
  leaderId: NodeId | undefined;
  /** When a leader was last heard of; votes are refused for a while after it. */
  leaderContactMs: number;
  /** When its process was found to have ended; until a leader is heard again. */
  leaderEndedMs: number | undefined;
  electionDeadlineMs: number;
  /** Until then the others stand for election first (leader.ts). */
  reserveUntilMs: number;
  /** After it stood still (process_pause.ts); until somebody was heard, or nobody. */
  listensUntilMs: number | undefined;
  commitIndex: LogIndex;
  /** The commit index in the last Ready. */
  reportedCommitIndex: LogIndex;
  appliedIndex: LogIndex;
  /** When somebody on this node last waited for a commit. */
  commitsAwaitedMs: number;
  role: Role;
  /** Reads that wait until the node has applied what they must see. */
  readonly readsToApply: { context: number; index: LogIndex }[];
  readonly isStateValid: StateCheck;
}

/** Asked of the whole state, in order, before a log starts over with it. */
export type StateCheck = (state: readonly Uint8Array[]) => boolean;

export function voters(state: RaftState): readonly NodeId[] {
  return state.configurations.voters;
}

export function isVoter(state: RaftState): boolean {
  return memberOf(state.configurations.latest.configuration, state.id)
    ?.role === "voter";
}

export function isOnlyVoter(state: RaftState): boolean {
  return isVoter(state) && voters(state).length === 1;
}

export function emit(state: RaftState, event: RaftEvent): void {
  state.output.events.push(event);
}

export function envelope(state: RaftState, to: NodeId): Envelope {
  return { group: state.group, from: state.id, to, term: state.term };
}

/** For what promises nothing but the term: at once, if the term is durable. */
export function send(state: RaftState, message: Outgoing): void {
  const isTermDurable = !state.isHardStateDirty &&
    state.entries.isHardStateDurable;
  if (isTermDurable) state.output.sendNow.push(message);
  else state.output.sendAfterPersist.push(message);
}

/** For votes and acknowledgements: what they promise must be durable first. */
export function sendAfterPersist(state: RaftState, message: Outgoing): void {
  state.output.sendAfterPersist.push(message);
}

export function setMemory(state: RaftState, memory: Memory): void {
  if (state.memory === memory) return;
  state.memory = memory;
  state.catchUp = undefined;
  state.isHardStateDirty = true;
}

export function setHardState(
  state: RaftState,
  hard: { term: Term; votedFor: NodeId | undefined },
): void {
  if (state.term === hard.term && state.votedFor === hard.votedFor) return;
  state.term = hard.term;
  state.votedFor = hard.votedFor;
  state.isHardStateDirty = true;
}

export function setLeader(state: RaftState, leaderId: NodeId | undefined) {
  if (state.leaderId === leaderId) return;
  state.leaderId = leaderId;
  emit(state, { kind: "leader_changed", leaderId });
}

/** Draws again how long this node waits before it campaigns. */
export function resetElectionTimer(state: RaftState): void {
  const { electionTimeoutMs } = state.config;
  drawDeadline(state, electionTimeoutMs);
  if (isInReserve(state)) state.electionDeadlineMs += electionTimeoutMs;
}

/** Whether the others stand for election first (leader.ts). */
export function isInReserve(state: RaftState): boolean {
  return state.nowMs < state.reserveUntilMs;
}

/**
 * How long a candidate waits for its election before it begins another one. The
 * first one may end without a winner, as two began at once, and is soon repeated;
 * later ones have time, as votes may be slow to reach a disk.
 */
function resetCandidacyTimer(state: RaftState): void {
  const { electionTimeoutMs, heartbeatIntervalMs, takeOverTimeoutMs } =
    state.config;
  const endedForMs = state.nowMs - (state.leaderEndedMs ?? -Infinity);
  // Who is without a leader for longer lacks a majority: no hurry.
  const isTakingOver = endedForMs < electionTimeoutMs;
  const silentMs = state.nowMs - state.leaderContactMs;
  const isFirst = state.role.kind === "candidate" &&
    silentMs < 2 * electionTimeoutMs;
  const waitMs = isFirst ? heartbeatIntervalMs : electionTimeoutMs;
  drawDeadline(state, isTakingOver ? takeOverTimeoutMs : waitMs);
}

function drawDeadline(state: RaftState, timeoutMs: number): void {
  state.listensUntilMs = undefined;
  state.electionDeadlineMs = state.nowMs + timeoutMs +
    state.random.nextU32() % timeoutMs;
}

export function becomeFollower(
  state: RaftState,
  to: { term: Term; leaderId: NodeId | undefined },
): void {
  const { role } = state;
  if (role.kind === "leader") {
    state.ledUntilMs = state.nowMs;
    if (to.term > state.term) {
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
  if (to.term > state.term) {
    setHardState(state, { term: to.term, votedFor: undefined });
    // Rounds are counted from 0 in each term.
    if (role.kind === "follower") role.answeredRound = undefined;
  }
  if (role.kind !== "follower") {
    changeRole(state, {
      kind: "follower",
      incoming: undefined,
      answeredRound: undefined,
    });
    resetElectionTimer(state);
  }
  setLeader(state, to.leaderId);
}

export function becomeCandidate(
  state: RaftState,
  kind: CandidateRole["kind"],
): CandidateRole {
  const role: CandidateRole = { kind, votes: new Map() };
  changeRole(state, role);
  setLeader(state, undefined);
  resetCandidacyTimer(state);
  return role;
}

export function becomeLeader(state: RaftState): LeaderRole {
  const role: LeaderRole = {
    kind: "leader",
    termStartIndex: logIndex(state.entries.lastIndex + 1),
    progress: new Map(),
    reads: new ReadQueue(),
    uncommitted: [],
    uncommittedBytes: 0,
    feeding: {
      writtenMs: -Infinity,
      writtenBytes: 0,
      fedMs: -Infinity,
      dueMs: Infinity,
    },
    heartbeatDueMs: state.nowMs,
    lateMs: [],
    resumedMs: -Infinity,
    transfer: undefined,
  };
  changeRole(state, role);
  setLeader(state, state.id);
  return role;
}

function changeRole(state: RaftState, role: Role): void {
  const previous = state.role;
  state.role = role;
  if (previous.kind === role.kind && role.kind === "follower") return;
  emit(state, { kind: "role_changed", role: role.kind, term: state.term });
}

export interface Read {
  readonly context: number;
  /** This node itself, or the follower that waits for the answer. */
  readonly from: NodeId;
}

export interface ConfirmedRead extends Read {
  readonly index: LogIndex;
}

/**
 * Reads that wait for proof that this node still leads (Raft dissertation,
 * section 6.4). A read joins the next heartbeat round; when a majority has
 * echoed that round or a later one, no other leader can have committed anything
 * before the read began.
 */
class ReadQueue {
  round = 0;
  /** Came in since the last round began. */
  waiting: Read[] = [];
  /** Those with reads, in order. */
  #rounds: { round: number; reads: ConfirmedRead[] }[] = [];

  get pendingCount(): number {
    return this.#rounds.reduce(
      (count, round) => count + round.reads.length,
      this.waiting.length,
    );
  }

  add(read: Read): void {
    this.waiting.push(read);
  }

  /** Starts a round; the waiting reads join it if the commit index is known. */
  begin(index: LogIndex | undefined): void {
    this.round++;
    if (index === undefined || this.waiting.length === 0) return;
    const reads = this.waiting.map((read) => ({ ...read, index }));
    this.waiting = [];
    this.#rounds.push({ round: this.round, reads });
  }

  /** Takes the reads of all rounds up to `round`, which a majority has echoed. */
  confirm(round: number): ConfirmedRead[] {
    const confirmed: ConfirmedRead[] = [];
    while ((this.#rounds[0]?.round ?? Infinity) <= round) {
      confirmed.push(...this.#rounds.shift()?.reads ?? []);
    }
    return confirmed;
  }

  /** The contexts of the reads of `id`, which will never be confirmed. */
  abandon(id: NodeId): number[] {
    const reads: Read[] = [
      ...this.#rounds.flatMap((round) => round.reads),
      ...this.waiting,
    ];
    this.waiting = [];
    this.#rounds = [];
    return reads.filter((read) => read.from === id).map((read) => read.context);
  }
}
