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
  memberOf,
} from "./configuration.ts";
import { appendOwn } from "./leadership.ts";
import type { Progress } from "./progress.ts";
import type { LeaderRole, RaftState } from "./state.ts";

/** The reason why a membership change is rejected. */
export type ChangeRefusal =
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
  | { readonly ok: false; readonly reason: ChangeRefusal };

/**
 * Appends a configuration entry for `change`, if the change is valid and
 * allowed now.
 */
export function proposeChange(
  state: RaftState,
  role: LeaderRole,
  change: ConfigurationChange,
): ProposeChangeResult {
  const refusal = mayChange(state, role);
  if (refusal !== undefined) return { ok: false, reason: refusal };
  const next = applyChange(state.configurations.latest.configuration, change);
  if (!next.ok) return next;
  if (change.kind === "promote" && !isCaughtUp(state, role, change.id)) {
    return { ok: false, reason: "not_caught_up" };
  }
  const { configuration } = next;
  const index = appendOwn(state, role, {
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
  if (learner === undefined || mayChange(state, role) !== undefined) return;
  proposeChange(state, role, { kind: "promote", id: learner.id });
}

/**
 * Returns the reason why no change can be proposed now, or undefined if one
 * can.
 */
function mayChange(
  state: RaftState,
  role: LeaderRole,
): ChangeRefusal | undefined {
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
  const member = memberOf(state.configurations.latest.configuration, id);
  const progress = role.progress.get(id);
  if (member === undefined || progress === undefined) return false;
  const lag = state.entries.lastIndex - progress.matchIndex;
  const silentMs = state.nowMs - progress.heardMs;
  return progress.state === "replicate" && progress.matchIndex > 0 &&
    lag <= state.config.promoteLagEntriesMax &&
    silentMs < state.config.electionTimeoutMs && isFed(state, progress);
}

/**
 * Reports whether all entries that the member lacks have been sent and none is
 * damaged on this node. A voter that the leader cannot replicate to could block
 * all commits.
 */
function isFed(state: RaftState, progress: Progress): boolean {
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
