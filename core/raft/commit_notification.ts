/**
 * Controls how soon a follower learns that an entry is committed. If a caller
 * on the follower is waiting for a commit, the leader notifies it immediately.
 * Otherwise the commit index is piggybacked on the next append or heartbeat,
 * which avoids a needless wake-up. The follower states its preference in each
 * response, and the leader stores it in `Progress.awaitsCommits`.
 */
import { envelope, type RaftState, sendAfterPersist } from "./state.ts";

/** Returns the `commitNews` field for a response to the leader. */
export function commitPreference(
  state: RaftState,
): { readonly commitNews?: "later" } {
  return isAwaited(state) ? {} : { commitNews: "later" };
}

/**
 * Reports whether the leader already sends commit notifications immediately, or
 * there is no leader to tell.
 */
export function areCommitsAwaited(state: RaftState): boolean {
  return state.role.kind !== "follower" || state.leaderId === undefined ||
    isAwaited(state);
}

/**
 * Records that a caller is waiting for a commit, and tells the leader unless it
 * already knows.
 */
export function awaitCommits(state: RaftState): void {
  const leaderKnows = areCommitsAwaited(state);
  state.commitsAwaitedMs = state.nowMs;
  if (leaderKnows || state.leaderId === undefined) return;
  // Queue this behind any acknowledgements that are waiting for a sync, because
  // they carry the opposite preference.
  sendAfterPersist(state, {
    ...envelope(state, state.leaderId),
    kind: "heartbeat_response",
    round: 0,
    lastIndex: state.entries.lastIndex,
    acknowledged: "kept",
  });
}

function isAwaited({ nowMs, commitsAwaitedMs, config }: RaftState): boolean {
  return nowMs - commitsAwaitedMs < config.commitsAwaitedForMs;
}
