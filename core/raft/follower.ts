/**
 * Message handling for followers and learners: appends the leader's entries,
 * truncates conflicting ones, and reports progress (Raft paper, section 5.3).
 * Entries are acknowledged only after they are durable.
 */
import { type LogIndex, logIndex, term } from "../ids.ts";
import { assert } from "../assert.ts";
import { commitTo, confirmOwnRead } from "./commit.ts";
import { commitPreference } from "./commit_notification.ts";
import { campaign, mayCampaign } from "./election.ts";
import { adoptConfiguration, rollBackConfiguration } from "./leadership.ts";
import {
  checkCaughtUp,
  checkCommitted,
  verifyAcknowledged,
} from "./lost_entries.ts";
import type {
  Append,
  Heartbeat,
  LeaderMessage,
  Message,
  ReceivedEntry,
} from "./messages.ts";
import { receiveSnapshot } from "./snapshot.ts";
import {
  emit,
  envelope,
  type FollowerRole,
  type RaftState,
  resetElectionTimer,
  send,
  sendAfterPersist,
  setIntegrity,
  setLeader,
} from "./state.ts";

/** Handles a message of the current term on a follower. */
export function stepFollower(
  state: RaftState,
  role: FollowerRole,
  message: Message,
): void {
  switch (message.kind) {
    case "append":
      if (!recordLeaderContact(state, message)) return;
      role.incoming = undefined;
      return receiveAppend(state, message);
    case "heartbeat":
      if (!recordLeaderContact(state, message)) return;
      return receiveHeartbeat(state, role, message);
    case "snapshot":
      if (!recordLeaderContact(state, message)) return;
      return receiveSnapshot(state, role, message);
    case "timeout_now":
      // A node that has just started may not know its leader yet.
      if (message.from !== (state.leaderId ?? message.from)) return;
      if (mayCampaign(state)) campaign(state, "transfer");
      return;
    case "read_response":
      if (message.from !== state.leaderId) return;
      return confirmOwnRead(state, message);
    default:
      // Ignore late responses to requests that this node sent in an earlier
      // role.
      return;
  }
}

/**
 * Records contact with the leader and resets the election timer. Returns false
 * if another node is already the leader of this term.
 */
function recordLeaderContact(
  state: RaftState,
  { from }: LeaderMessage,
): boolean {
  if (state.leaderId !== undefined && state.leaderId !== from) {
    emit(state, { kind: "message_ignored", from, reason: "two_leaders" });
    return false;
  }
  setLeader(state, from);
  state.leaderContactMs = state.nowMs;
  state.leaderExitedMs = undefined;
  resetElectionTimer(state);
  return true;
}

/**
 * Handles a heartbeat. Many heartbeats only carry a new commit index and repeat
 * a round that was already acknowledged. They get no response, which would wake
 * the leader once per entry and follower without telling it anything.
 */
function receiveHeartbeat(
  state: RaftState,
  role: FollowerRole,
  heartbeat: Heartbeat,
): void {
  const hasEntries = verifyAcknowledged(state, heartbeat);
  if (hasEntries) {
    const { commitIndex } = heartbeat;
    if (commitIndex <= state.entries.lastIndex) commitTo(state, commitIndex);
    checkCaughtUp(state, heartbeat);
    if (heartbeat.round === role.acknowledgedRound) return;
    role.acknowledgedRound = heartbeat.round;
  }
  send(state, {
    ...envelope(state, heartbeat.from),
    kind: "heartbeat_response",
    round: heartbeat.round,
    lastIndex: state.entries.lastIndex,
    acknowledged: hasEntries ? "kept" : "lost",
    ...commitPreference(state),
  });
}

function receiveAppend(state: RaftState, append: Append): void {
  const { prevIndex, prevTerm, from, entries } = append;
  checkCommitted(state, { index: prevIndex, term: prevTerm, from });
  for (const { index, term } of entries) {
    if (index > state.commitIndex) break;
    checkCommitted(state, { index, term, from });
  }
  // The message is old, or the leader does not know this node's progress yet.
  const end = logIndex(prevIndex + entries.length);
  if (end <= state.commitIndex) return accept(state, append, end);
  const localTerm = state.entries.termAt(prevIndex);
  // The previous entry is damaged, so the consistency check must wait for its
  // repair.
  if (localTerm === undefined && state.entries.has(prevIndex)) {
    if (discardDamage(state, prevIndex, entries)) reject(state, append);
    return;
  }
  const matches = prevIndex < state.commitIndex || localTerm === prevTerm;
  if (!matches) return reject(state, append);
  const uncommitted = entries.filter(({ index }) => index > state.commitIndex);
  const matchedCount = appendMissing(state, uncommitted);
  // Do not respond: the leader would immediately resend the same entries.
  if (matchedCount === undefined) return;
  const last = logIndex(Math.max(prevIndex, state.commitIndex) + matchedCount);
  commitTo(state, logIndex(Math.min(append.commitIndex, last)));
  accept(state, append, last);
}

/**
 * Appends the entries that the log lacks, truncating it only on a conflict.
 * Returns how many of `received` the log then contains, or undefined if damage
 * prevents a required truncation.
 */
function appendMissing(
  state: RaftState,
  received: readonly ReceivedEntry[],
): number | undefined {
  const { entries } = state;
  const knownCount = received.findIndex(({ index, term }) =>
    entries.termAt(index) !== term
  );
  const firstNew = received[knownCount];
  if (firstNew === undefined) return received.length;
  if (entries.has(firstNew.index)) {
    // The local entry is damaged and its term is unknown. Wait for its repair.
    if (entries.termAt(firstNew.index) === undefined) {
      discardDamage(state, firstNew.index, received.slice(knownCount));
      return knownCount;
    }
    if (!entries.mayTruncateFrom(firstNew.index)) return undefined;
    truncateFrom(state, firstNew.index);
  }
  for (const entry of received.slice(knownCount)) appendRaw(state, entry);
  return received.length;
}

/**
 * Truncates the log at the start of the damaged range around `damaged` if
 * `following` proves that the leader's log diverges after it, in which case no
 * peer can repair the range. Reports whether it truncated. The first damaged
 * entries may have been committed, so the node first persists that it may have
 * lost entries (see lost_entries.ts).
 */
function discardDamage(
  state: RaftState,
  damaged: LogIndex,
  following: readonly ReceivedEntry[],
): boolean {
  const { entries, commitIndex } = state;
  const isUnknown = (index: number): boolean =>
    entries.termAt(logIndex(index)) === undefined;
  if (isUnknown(entries.lastIndex)) return false;
  const decisive = following.find(({ index, term }) =>
    term > entries.lastTerm || (entries.has(index) && !isUnknown(index))
  );
  if (decisive === undefined) return false;
  if (decisive.term === entries.termAt(decisive.index)) return false;
  let first = damaged;
  while (first > commitIndex && isUnknown(first - 1)) {
    first = logIndex(first - 1);
  }
  if (first <= commitIndex || !entries.mayTruncateFrom(first)) return false;
  setIntegrity(state, "doubtful");
  if (state.isHardStateDirty || !entries.isHardStateDurable) return false;
  truncateFrom(state, first);
  return true;
}

function truncateFrom(state: RaftState, from: LogIndex): void {
  assert(
    from > state.commitIndex,
    `Cannot truncate from ${from}: ${state.commitIndex} is committed`,
  );
  state.entries.truncateFrom(from);
  emit(state, { kind: "truncated", from });
  rollBackConfiguration(state, from);
}

function appendRaw(state: RaftState, received: ReceivedEntry): void {
  const { index, term, raw } = received;
  state.entries.append({ kind: "raw", index, term, raw, received });
  if (received.kind === "configuration") {
    adoptConfiguration(state, { index, configuration: received.configuration });
  }
}

function accept(state: RaftState, append: Append, matchIndex: LogIndex): void {
  sendAfterPersist(state, {
    ...envelope(state, append.from),
    kind: "append_accepted",
    matchIndex,
    ...commitPreference(state),
  });
}

/**
 * Rejects an append, with a hint of the last entry that could match so that the
 * leader can skip entire terms.
 */
function reject(state: RaftState, append: Append): void {
  const { prevIndex, prevTerm } = append;
  const hintIndex = state.entries.lastIndexOfTerm(prevIndex, prevTerm);
  send(state, {
    ...envelope(state, append.from),
    kind: "append_rejected",
    prevIndex,
    hintIndex,
    hintTerm: state.entries.termAt(hintIndex) ?? term(0),
  });
}
