/**
 * Controls how soon a follower learns that an entry is committed. If a caller
 * on the follower is waiting for a commit, the leader notifies it immediately.
 * Otherwise the commit index is piggybacked on the next append or heartbeat,
 * which avoids a needless wake-up. The follower states its preference in each
 * response, and the leader stores it per follower.
 */
import { createEnvelope, type RaftState, sendAfterPersist } from "./state.ts";

/**
 * Returns the response fields that carry this follower's notification
 * preference. `commitNews: "later"` allows the leader to defer commit
 * notifications.
 */
export function getCommitPreference(
  state: RaftState,
): { readonly commitNews?: "later" } {
  return hasRecentWaiter(state) ? {} : { commitNews: "later" };
}

/**
 * Reports whether the leader already sends commit notifications immediately, or
 * there is no leader to request them from.
 */
export function areCommitsAwaited(state: RaftState): boolean {
  return state.role.kind !== "follower" || state.leaderId === undefined ||
    hasRecentWaiter(state);
}

/**
 * Records that a caller is waiting for a commit, and requests immediate
 * notifications from the leader unless it already sends them.
 */
export function awaitCommits(state: RaftState): void {
  const isAlreadyRequested = areCommitsAwaited(state);
  state.lastCommitWaitAtMs = state.nowMs;
  if (!isAlreadyRequested) notifyLeader(state);
}

/** Sends a follower's leader a heartbeat response that it has not asked for. */
export function notifyLeader(state: RaftState): void {
  if (state.role.kind !== "follower" || state.leaderId === undefined) return;
  // Queue this response behind any acknowledgements that are waiting for a
  // sync. They still allow deferred notifications, and would otherwise override
  // it.
  sendAfterPersist(state, {
    ...createEnvelope(state, state.leaderId),
    kind: "heartbeat_response",
    round: 0,
    lastIndex: state.entries.lastIndex,
    acknowledged: "kept",
    ...getCommitPreference(state),
  });
}

/** Reports whether a caller on this node has recently waited for a commit. */
function hasRecentWaiter(
  { nowMs, lastCommitWaitAtMs, config }: RaftState,
): boolean {
  return nowMs - lastCommitWaitAtMs < config.commitsAwaitedForMs;
}
