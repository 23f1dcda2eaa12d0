/**
 * Tracks forced elections: those that doubtful votes decided while a member was
 * absent (see lost_entries.ts). That member may hold the only copy of committed
 * entries. They are overruled: the new leader lacks them and replaces them.
 *
 * The winner adds the election to its hard state. Every leader passes the list
 * on in heartbeats, and replicates to a follower only after it has responded to
 * one, which it does once the list is durable. Votes carry the list too, so it
 * reaches the next leader. A follower can therefore tell overruled entries, which
 * it has the runtime save, from entries that were merely not committed.
 */
import { type LogIndex, logIndex, type LogPoint, term } from "../ids.ts";
import type { NodeId } from "./configuration.ts";
import type { ForcedElection, Heartbeat } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { majority } from "./quorum.ts";
import { type CandidateRole, getVoters, type RaftState } from "./state.ts";

/**
 * The number of forced elections that a node remembers. It is permanent: the
 * state file has room for no more.
 */
export const FORCED_ELECTIONS_MAX = 8;

/**
 * Records the election that this node has just won, if it was forced, and then
 * returns the absent members. Must be called before the node appends an entry in
 * the new term.
 */
export function recordIfForced(
  state: RaftState,
  role: CandidateRole,
): NodeId[] | undefined {
  const supporters = getVoters(state).filter((id) =>
    (role.votes.get(id) ?? "refused") !== "refused"
  );
  const whole = supporters.filter((id) => !role.doubtfulVoters.has(id));
  if (whole.length >= majority(getVoters(state).length)) return undefined;
  const absent = state.configurations.latest.configuration.members
    .map(({ id }) => id).filter((id) => !supporters.includes(id));
  if (absent.length === 0) return undefined;
  const { lastIndex, lastTerm } = state.entries;
  const last = { index: lastIndex, term: lastTerm };
  addForcedElections(state, [{ term: state.term, last }]);
  return absent;
}

/** Adds the elections that this node did not know to its hard state. */
export function addForcedElections(
  state: RaftState,
  elections: readonly ForcedElection[] | undefined,
): void {
  if (elections === undefined) return;
  const known = state.forcedElections;
  const added = elections.filter((election) =>
    known.every(({ term }) => term !== election.term)
  );
  const newest = [...known, ...added].sort((a, b) => a.term - b.term)
    .slice(-FORCED_ELECTIONS_MAX);
  if (newest.every((election) => known.includes(election))) return;
  state.forcedElections = newest;
  state.isHardStateDirty = true;
}

/** Returns the optional field of a message or hard state that lists them. */
export function getForcedElections(
  { forcedElections }: RaftState,
): Pick<Heartbeat, "forcedElections"> {
  return forcedElections.length > 0 ? { forcedElections } : {};
}

/**
 * Reports whether a follower may be unaware of a forced election, in which case
 * it must receive neither entries nor a snapshot.
 */
export function isUninformed(state: RaftState, progress: Progress): boolean {
  return state.forcedElections.length > 0 && progress.acknowledgedRound === 0;
}

/**
 * Reports whether one of the elections has overruled an entry: the entry is from
 * an earlier term, and a voter with it would have refused the winner.
 */
export function isOverruled(
  entry: LogPoint,
  elections: readonly ForcedElection[] = [],
): boolean {
  return elections.some(({ term, last }) =>
    entry.term < term &&
    (entry.term > last.term ||
      (entry.term === last.term && entry.index > last.index))
  );
}

/**
 * Returns the index from which the entries must be saved if those from `from` on
 * are discarded, or undefined if none of them is overruled.
 */
export function findOverruled(
  state: RaftState,
  from: LogIndex,
): LogIndex | undefined {
  if (state.forcedElections.length === 0) return undefined;
  const { entries, commitIndex } = state;
  const committedTerm = entries.termAt(commitIndex) ?? 0;
  const indexes = state.forcedElections.flatMap((election) => {
    // The log has followed the cluster past this election.
    if (committedTerm >= election.term) return [];
    const first = logIndex(
      Math.max(from, findIndexAfter(state, election.last)),
    );
    if (first > entries.lastIndex) return [];
    // A damaged entry has no known term, and may be overruled.
    if ((entries.termAt(first) ?? 0) >= election.term) return [];
    // Unless the winner had the previous entry, the logs may diverge earlier.
    const isShared = entries.termAt(logIndex(first - 1)) === election.last.term;
    return isShared ? first : Math.min(first, commitIndex + 1);
  });
  if (indexes.length === 0) return undefined;
  return logIndex(Math.max(from, Math.min(...indexes)));
}

/**
 * Returns the first index, from the start point of the log on, whose entry is
 * more up to date than `point`. It may be past the end of the log.
 */
function findIndexAfter({ entries }: RaftState, point: LogPoint): number {
  const { start, lastIndex } = entries;
  if (start.term > point.term) return start.index;
  if (start.term === point.term && start.index > point.index) {
    return start.index;
  }
  const earlierEnd = entries.lastIndexWithTermAtMost(
    lastIndex,
    term(Math.max(0, point.term - 1)),
  );
  const termEnd = entries.lastIndexWithTermAtMost(lastIndex, point.term);
  return Math.min(termEnd, Math.max(earlierEnd, point.index)) + 1;
}
