/**
 * Protects against followers that lose entries after acknowledging them,
 * because of an unsynced disk, a torn tail or a data directory restored from an
 * old copy. The commit index depends on acknowledgements, so the leader must
 * stop counting such a follower as a replica of those entries. Each heartbeat
 * carries the follower's match index and term, which the follower checks
 * against its log.
 *
 * A node that may have lost entries is in the "doubtful" state, as opposed to
 * "whole". Its vote, even for itself, counts only in a unanimous election, so
 * that every surviving copy of an entry is considered. The state ends when the
 * node has caught up with the log that the leader had at their first contact.
 * Its votes also count in a forced election (blocked_election.ts), at the risk
 * that forced_elections.ts describes.
 */
import { ProglogError } from "../errors.ts";
import { type LogIndex, logIndex, type Term, term } from "../ids.ts";
import { isForcedFor } from "./blocked_election.ts";
import { isOverruled } from "./forced_elections.ts";
import type { Heartbeat, Vote } from "./messages.ts";
import { emit, type RaftState, setIntegrity } from "./state.ts";

/**
 * Reports whether the log still contains the entries that the leader recorded
 * as acknowledged. If not, marks this node as having possibly lost entries.
 */
export function verifyAcknowledged(
  state: RaftState,
  heartbeat: Heartbeat,
): boolean {
  const { matchIndex, matchTerm, from } = heartbeat;
  if (matchIndex < state.entries.start.index) return true;
  checkCommittedEntry(state, { index: matchIndex, term: matchTerm, from });
  const localTerm = state.entries.termAt(matchIndex);
  if (localTerm === matchTerm) return true;
  // The entry is damaged rather than lost, and will be repaired.
  if (localTerm === undefined && state.entries.has(matchIndex)) return true;
  state.catchUpTarget = undefined;
  if (state.integrity === "whole") {
    const { lastIndex } = state.entries;
    emit(state, { kind: "forgot", acknowledged: matchIndex, lastIndex });
    setIntegrity(state, "doubtful");
  }
  return false;
}

/**
 * Clears the "doubtful" state once this node has every entry that the leader
 * had at their first contact, which includes all committed entries. Connections
 * do not outlive a process, so the first heartbeat is newer than anything that
 * this node acknowledged before it restarted.
 */
export function checkCaughtUp(state: RaftState, heartbeat: Heartbeat): void {
  if (state.integrity === "whole") return;
  if (state.catchUpTarget?.term !== heartbeat.term) {
    state.catchUpTarget = { term: heartbeat.term, index: heartbeat.lastIndex };
  }
  if (heartbeat.matchIndex < state.catchUpTarget.index) return;
  // The match index may predate the loss, so it does not prove a sync.
  if (state.entries.durableIndex < state.catchUpTarget.index) return;
  emit(state, { kind: "caught_up", index: state.catchUpTarget.index });
  setIntegrity(state, "whole");
}

/** Returns the vote that this node casts when it supports a candidate. */
export function getSupportingVote(
  state: RaftState,
  candidate: { readonly lastIndex: LogIndex; readonly lastTerm: Term },
): Exclude<Vote, "refused"> {
  if (state.integrity === "whole") return "granted";
  const last = { index: candidate.lastIndex, term: candidate.lastTerm };
  return isForcedFor(state, last) ? "granted" : "doubtful";
}

/**
 * Checks that the leader's entry matches the local entry, if that is committed.
 * A mismatch means that the replicas have diverged, so this throws `corrupt`,
 * which stops the node: it cannot undo entries that it has applied. Uncommitted
 * and compacted entries are not compared.
 */
export function checkCommittedEntry(
  state: RaftState,
  remote: {
    readonly index: LogIndex;
    readonly term: Term;
    readonly from: string;
  },
): void {
  if (remote.index > state.commitIndex) return;
  const localTerm = state.entries.termAt(remote.index);
  if (localTerm === undefined || localTerm === remote.term) return;
  const { commitIndex, entries, forcedElections } = state;
  const committed = {
    index: commitIndex,
    term: entries.termAt(commitIndex) ?? localTerm,
  };
  const isExplained = isOverruled(committed, forcedElections);
  throw new ProglogError(
    "corrupt",
    `Cannot follow ${remote.from}: the logs have diverged; entry ${remote.index} has term ${remote.term} on the leader, but is committed with term ${localTerm} on this node. ` +
      (isExplained
        ? "The other nodes lost it, and elected a leader without this node"
        : "Keep both data directories, decide whose records are right, and start the other nodes again with an empty directory"),
    {
      details: {
        index: remote.index,
        term: remote.term,
        ours: localTerm,
        leader: remote.from,
        kind: isExplained ? "overruled_commit" : "diverged",
      },
    },
  );
}

/**
 * Returns the match index and term to send in a heartbeat. Both are 0 if the
 * term of that entry is not available.
 */
export function getMatchPoint(
  state: RaftState,
  index: LogIndex,
): { matchIndex: LogIndex; matchTerm: Term } {
  const matchTerm = state.entries.tryTermAt(index);
  if (matchTerm !== undefined) return { matchIndex: index, matchTerm };
  return { matchIndex: logIndex(0), matchTerm: term(0) };
}
