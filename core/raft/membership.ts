/**
 * Single-server membership changes (Raft dissertation, chapter 4). A change is
 * allowed only after the previous one is committed and the leader has committed
 * an entry of its own term. Without both conditions, two disjoint majorities
 * could form.
 */
import { type LogIndex, logIndex } from "../ids.ts";
import { isTermCommitted } from "./commit.ts";
import {
  applyChange,
  type ChangeResult,
  type ConfigurationChange,
  findMember,
} from "./configuration.ts";
import { appendInternal } from "./leadership.ts";
import type { Progress } from "./progress.ts";
import type { LeaderRole, RaftState } from "./state.ts";

/** The reason why a membership change is rejected. */
export type ChangeRejection =
  | Extract<ChangeResult, { ok: false }>["reason"]
  | "not_leader"
  | "change_pending"
  | "term_not_committed"
  | "not_caught_up"
  | "transferring";

/**
 * The index of the proposed configuration entry, or the reason for rejection.
 */
export type ProposeChangeResult =
  | { readonly ok: true; readonly index: LogIndex }
  | { readonly ok: false; readonly reason: ChangeRejection };

/**
 * Appends a configuration entry for `change`, if the change is valid and
 * allowed now.
 */
export function proposeChange(
  state: RaftState,
  role: LeaderRole,
  change: ConfigurationChange,
): ProposeChangeResult {
  const rejection = checkChangeAllowed(state, role);
  if (rejection !== undefined) return { ok: false, reason: rejection };
  const result = applyChange(state.configurations.latest.configuration, change);
  if (!result.ok) return result;
  if (change.kind === "promote" && !isCaughtUp(state, role, change.id)) {
    return { ok: false, reason: "not_caught_up" };
  }
  const { configuration } = result;
  const index = appendInternal(state, role, {
    kind: "configuration",
    configuration,
  });
  return { ok: true, index };
}

/**
 * Promotes one learner that has caught up, unless another change is in
 * progress. Promotion stops at `votersMax`, beyond which more voters add
 * latency for little benefit.
 */
export function promoteLearner(state: RaftState, role: LeaderRole): void {
  const { latest: { configuration: { members } }, voters } =
    state.configurations;
  if (voters.length === members.length) return;
  if (voters.length >= state.config.votersMax) return;
  const learner = members.find(
    (member) => member.role === "learner" && isCaughtUp(state, role, member.id),
  );
  if (learner === undefined || checkChangeAllowed(state, role) !== undefined) {
    return;
  }
  proposeChange(state, role, { kind: "promote", id: learner.id });
}

/**
 * Returns the reason why no change can be proposed now, or undefined if one
 * can.
 */
function checkChangeAllowed(
  state: RaftState,
  role: LeaderRole,
): ChangeRejection | undefined {
  if (role.transfer !== undefined) return "transferring";
  if (!isTermCommitted(state, role)) return "term_not_committed";
  const { latest } = state.configurations;
  return latest.index > state.commitIndex ? "change_pending" : undefined;
}

/**
 * Reports whether a member is responsive, is replicating normally, and is close
 * to the end of the log.
 */
function isCaughtUp(state: RaftState, role: LeaderRole, id: string): boolean {
  const member = findMember(state.configurations.latest.configuration, id);
  const progress = role.progress.get(id);
  if (member === undefined || progress === undefined) return false;
  const lag = state.entries.lastIndex - progress.matchIndex;
  const silentMs = state.nowMs - progress.lastContactAtMs;
  return progress.state === "replicate" && progress.matchIndex > 0 &&
    lag <= state.config.promoteLagEntriesMax &&
    silentMs < state.config.electionTimeoutMs &&
    canReplicateTo(state, progress);
}

/**
 * Reports whether all entries that the member lacks have been sent and none is
 * damaged on this node. A voter that the leader cannot replicate to could block
 * all commits.
 */
function canReplicateTo(state: RaftState, progress: Progress): boolean {
  const { entries, config } = state;
  if (progress.matchIndex < entries.start.index) return false;
  if (progress.nextIndex <= entries.lastIndex) return false;
  let from = logIndex(progress.matchIndex + 1);
  while (from <= entries.lastIndex) {
    const { to } = entries.measure({
      from,
      to: entries.lastIndex,
      bytesMax: Infinity,
      entriesMax: config.promoteLagEntriesMax,
    });
    if (to < from) return false;
    from = logIndex(to + 1);
  }
  return true;
}
