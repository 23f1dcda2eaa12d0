/**
 * Protects against followers that lose entries after acknowledging them,
 * because of an unsynced or faulty disk or a data directory restored from an
 * old copy. Acknowledgements commit entries, so such a follower must not count
 * as having them. Each heartbeat carries the follower's match index and term,
 * which the follower checks against its log.
 *
 * A node that may have lost entries is in the "doubtful" state. Its vote, even
 * for itself, counts only in an election that all voters agree on, so that
 * every surviving copy of an entry is considered. The state ends when the node
 * has caught up with the log that the leader had at their first contact. Its
 * votes also count normally after `doubtMaxMs` without a leader.
 */
import { ProglogError } from "../errors.ts";
import { type LogIndex, logIndex, type Term, term } from "../ids.ts";
import type { Heartbeat, Vote } from "./messages.ts";
import { emit, type RaftState, setMemory } from "./state.ts";

/**
 * Reports whether the log still contains the entries that the leader recorded
 * as acknowledged. If not, marks this node as having possibly lost entries.
 */
export function recalls(state: RaftState, heartbeat: Heartbeat): boolean {
  const { matchIndex, matchTerm, from } = heartbeat;
  if (matchIndex < state.entries.start.index) return true;
  checkCommitted(state, { index: matchIndex, term: matchTerm, from });
  const ours = state.entries.termAt(matchIndex);
  if (ours === matchTerm) return true;
  // The entry is damaged rather than lost, and will be repaired.
  if (ours === undefined && state.entries.has(matchIndex)) return true;
  state.catchUp = undefined;
  if (state.memory === "whole") {
    const { lastIndex } = state.entries;
    emit(state, { kind: "forgot", acknowledged: matchIndex, lastIndex });
    setMemory(state, "doubtful");
  }
  return false;
}

/**
 * Clears the "doubtful" state once this node has every entry that the leader
 * had at their first contact, which includes all committed entries. Connections
 * do not outlive a process, so the first heartbeat is newer than anything that
 * this node acknowledged before it restarted.
 */
export function regain(state: RaftState, heartbeat: Heartbeat): void {
  if (state.memory === "whole") return;
  if (state.catchUp?.term !== heartbeat.term) {
    state.catchUp = { term: heartbeat.term, index: heartbeat.lastIndex };
  }
  if (heartbeat.matchIndex < state.catchUp.index) return;
  emit(state, { kind: "caught_up", index: state.catchUp.index });
  setMemory(state, "whole");
}

/** Returns the vote that this node casts when it supports a candidate. */
export function consent(state: RaftState): Exclude<Vote, "refused"> {
  if (state.memory === "whole") return "granted";
  const quietMs = state.nowMs -
    Math.max(state.startedMs, state.leaderContactMs);
  return quietMs >= state.config.doubtMaxMs ? "granted" : "doubtful";
}

/**
 * Checks that the leader's entry matches the local entry, if that is committed.
 * A mismatch means that the replicas have diverged permanently, so this throws
 * `corrupt`, which stops the node. Uncommitted and compacted entries are not
 * compared.
 */
export function checkCommitted(
  state: RaftState,
  theirs: {
    readonly index: LogIndex;
    readonly term: Term;
    readonly from: string;
  },
): void {
  if (theirs.index > state.commitIndex) return;
  const ours = state.entries.termAt(theirs.index);
  if (ours === undefined || ours === theirs.term) return;
  throw new ProglogError(
    "corrupt",
    `Cannot follow ${theirs.from}: the logs have diverged; entry ${theirs.index} has term ${theirs.term} on the leader, but is committed with term ${ours} on this node. ` +
      "Keep both data directories, decide whose records are right, and start the other nodes again with an empty directory",
    {
      details: {
        index: theirs.index,
        term: theirs.term,
        ours,
        leader: theirs.from,
      },
    },
  );
}

/**
 * Returns the match index and term to send in a heartbeat. Both are 0 if the
 * leader no longer knows the term of that entry.
 */
export function claimOf(
  state: RaftState,
  known: LogIndex,
): { matchIndex: LogIndex; matchTerm: Term } {
  const matchTerm = state.entries.termAt(known);
  if (matchTerm !== undefined) return { matchIndex: known, matchTerm };
  return { matchIndex: logIndex(0), matchTerm: term(0) };
}
