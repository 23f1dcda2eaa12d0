/**
 * Message handling for followers and learners: appends the leader's entries,
 * truncates conflicting ones, and reports progress (Raft paper, section 5.3).
 * Entries are acknowledged only after they are durable.
 */
import { type LogIndex, logIndex, term } from "../ids.ts";
import { assert } from "../assert.ts";
import { commitTo, confirmLocalRead } from "./commit.ts";
import { getCommitPreference } from "./commit_notification.ts";
import { campaign, mayCampaign } from "./election.ts";
import { addForcedElections, findOverruled } from "./forced_elections.ts";
import { adoptConfiguration, rollBackConfiguration } from "./leadership.ts";
import {
  checkCaughtUp,
  checkCommittedEntry,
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
  createEnvelope,
  emit,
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
      role.incomingSnapshot = undefined;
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
      return confirmLocalRead(state, message);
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
  state.leaderContactAtMs = state.nowMs;
  state.leaderExitedAtMs = undefined;
  resetElectionTimer(state);
  return true;
}

/**
 * Handles a heartbeat. Many heartbeats only carry a new commit index and repeat
 * a round that was already acknowledged. The follower does not respond to
 * those, because the response would wake the leader without giving it new
 * information.
 */
function receiveHeartbeat(
  state: RaftState,
  role: FollowerRole,
  heartbeat: Heartbeat,
): void {
  addForcedElections(state, heartbeat.forcedElections);
  const hasAcknowledgedEntries = verifyAcknowledged(state, heartbeat);
  if (hasAcknowledgedEntries) {
    const { commitIndex } = heartbeat;
    if (commitIndex <= state.entries.lastIndex) commitTo(state, commitIndex);
    checkCaughtUp(state, heartbeat);
    if (heartbeat.round === role.acknowledgedRound) return;
    role.acknowledgedRound = heartbeat.round;
  }
  send(state, {
    ...createEnvelope(state, heartbeat.from),
    kind: "heartbeat_response",
    round: heartbeat.round,
    lastIndex: state.entries.lastIndex,
    acknowledged: hasAcknowledgedEntries ? "kept" : "lost",
    ...getCommitPreference(state),
  });
}

function receiveAppend(state: RaftState, append: Append): void {
  const { prevIndex, prevTerm, from, entries } = append;
  checkCommittedEntry(state, { index: prevIndex, term: prevTerm, from });
  for (const { index, term } of entries) {
    if (index > state.commitIndex) break;
    checkCommittedEntry(state, { index, term, from });
  }
  // If all entries are already committed, the message is stale or the leader
  // does not know this node's progress yet.
  const lastEntryIndex = logIndex(prevIndex + entries.length);
  if (lastEntryIndex <= state.commitIndex) {
    return acceptAppend(state, append, lastEntryIndex);
  }
  const localTerm = state.entries.termAt(prevIndex);
  // The previous entry is damaged, so the consistency check must wait for its
  // repair.
  if (localTerm === undefined && state.entries.has(prevIndex)) {
    if (truncateDivergedDamage(state, prevIndex, entries)) {
      rejectAppend(state, append);
    }
    return;
  }
  const matches = prevIndex < state.commitIndex || localTerm === prevTerm;
  if (!matches) return rejectAppend(state, append);
  const uncommitted = entries.filter(({ index }) => index > state.commitIndex);
  const matchedCount = appendMissing(state, uncommitted);
  // Do not respond: the leader would immediately resend the same entries.
  if (matchedCount === undefined) return;
  const matchIndex = logIndex(
    Math.max(prevIndex, state.commitIndex) + matchedCount,
  );
  commitTo(state, logIndex(Math.min(append.commitIndex, matchIndex)));
  acceptAppend(state, append, matchIndex);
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
  const matchingCount = received.findIndex(({ index, term }) =>
    entries.termAt(index) !== term
  );
  const firstNewEntry = received[matchingCount];
  if (firstNewEntry === undefined) return received.length;
  if (entries.has(firstNewEntry.index)) {
    // The local entry is damaged and its term is unknown. Wait for its repair.
    if (entries.termAt(firstNewEntry.index) === undefined) {
      truncateDivergedDamage(
        state,
        firstNewEntry.index,
        received.slice(matchingCount),
      );
      return matchingCount;
    }
    if (!entries.mayTruncateFrom(firstNewEntry.index)) return undefined;
    truncateFrom(state, firstNewEntry.index);
  }
  for (const entry of received.slice(matchingCount)) appendRaw(state, entry);
  return received.length;
}

/**
 * Truncates the log at the start of the damaged range that contains
 * `damagedIndex`, if `leaderEntries` show that the leader's log diverges after
 * it. No peer can repair such a range. Reports whether it truncated. The first
 * damaged entries may have been committed, so the node first records durably
 * that it may have lost entries (the "doubtful" state).
 */
function truncateDivergedDamage(
  state: RaftState,
  damagedIndex: LogIndex,
  leaderEntries: readonly ReceivedEntry[],
): boolean {
  const { entries, commitIndex } = state;
  const isTermUnknown = (index: number): boolean =>
    entries.termAt(logIndex(index)) === undefined;
  if (isTermUnknown(entries.lastIndex)) return false;
  const comparableEntry = leaderEntries.find(({ index, term }) =>
    term > entries.lastTerm || (entries.has(index) && !isTermUnknown(index))
  );
  if (comparableEntry === undefined) return false;
  if (comparableEntry.term === entries.termAt(comparableEntry.index)) {
    return false;
  }
  let firstDamagedIndex = damagedIndex;
  while (
    firstDamagedIndex > commitIndex && isTermUnknown(firstDamagedIndex - 1)
  ) {
    firstDamagedIndex = logIndex(firstDamagedIndex - 1);
  }
  if (
    firstDamagedIndex <= commitIndex ||
    !entries.mayTruncateFrom(firstDamagedIndex)
  ) return false;
  setIntegrity(state, "doubtful");
  if (state.isHardStateDirty || !entries.isHardStateDurable) return false;
  truncateFrom(state, firstDamagedIndex);
  return true;
}

function truncateFrom(state: RaftState, from: LogIndex): void {
  assert(
    from > state.commitIndex,
    `Cannot truncate from ${from}: ${state.commitIndex} is committed`,
  );
  if (findOverruled(state, from) !== undefined) state.entries.saveFrom(from);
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

function acceptAppend(
  state: RaftState,
  append: Append,
  matchIndex: LogIndex,
): void {
  sendAfterPersist(state, {
    ...createEnvelope(state, append.from),
    kind: "append_accepted",
    matchIndex,
    ...getCommitPreference(state),
  });
}

/**
 * Rejects an append, with a hint of the last entry that could match so that the
 * leader can skip entire terms.
 */
function rejectAppend(state: RaftState, append: Append): void {
  const { prevIndex, prevTerm } = append;
  const hintIndex = state.entries.lastIndexWithTermAtMost(prevIndex, prevTerm);
  send(state, {
    ...createEnvelope(state, append.from),
    kind: "append_rejected",
    prevIndex,
    hintIndex,
    hintTerm: state.entries.termAt(hintIndex) ?? term(0),
  });
}
