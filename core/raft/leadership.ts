/**
 * Leadership transitions and the entries that a leader appends for itself: the
 * no-op that starts its term, and configuration changes.
 */
import { type LogIndex, logIndex } from "../ids.ts";
import type {
  Configuration,
  ConfigurationEntry,
  NodeId,
} from "./configuration.ts";
import { Progress } from "./progress.ts";
import type { getStepDownReason } from "./ready.ts";
import {
  becomeFollower,
  becomeLeader,
  createEnvelope,
  emit,
  getVoters,
  type LeaderRole,
  type RaftState,
  send,
  setIntegrity,
} from "./state.ts";

/**
 * Makes this node the leader and appends a no-op entry. Committing that entry
 * also commits the entries of earlier terms. `forcedWithout` lists the members that
 * were absent from a forced election.
 */
export function startLeading(
  state: RaftState,
  forcedWithout: readonly NodeId[] | undefined,
): void {
  const role = becomeLeader(state, forcedWithout);
  // The log of a leader is complete by definition: either no voter has a more
  // complete one, or the election was forced and has been recorded.
  setIntegrity(state, "whole");
  syncProgress(state, role);
  appendInternal(state, role, { kind: "noop" });
}

/** An entry that Raft itself creates, as opposed to a client's proposal. */
export type InternalEntry =
  | { readonly kind: "noop" }
  | { readonly kind: "configuration"; readonly configuration: Configuration };

/**
 * Appends an internal entry in the current term and returns its index. It is
 * written and replicated with Raft's next batch of output.
 */
export function appendInternal(
  state: RaftState,
  role: LeaderRole,
  entry: InternalEntry,
): LogIndex {
  const index = logIndex(state.entries.lastIndex + 1);
  const { term } = state;
  state.entries.append({ ...entry, index, term });
  if (entry.kind === "configuration") {
    adoptConfiguration(state, { index, configuration: entry.configuration });
    syncProgress(state, role);
  }
  return index;
}

/**
 * Puts a configuration into effect. This happens when its entry is appended,
 * not when it is committed.
 */
export function adoptConfiguration(
  state: RaftState,
  entry: { index: LogIndex; configuration: Configuration },
): void {
  state.configurations.append(entry);
  emit(state, { kind: "configuration_changed", ...entry });
}

/**
 * Reverts to the previous configuration if the log was truncated at or before
 * the latest one.
 */
export function rollBackConfiguration(state: RaftState, from: LogIndex): void {
  if (!state.configurations.truncateFrom(from)) return;
  const { index, configuration } = state.configurations.latest;
  emit(state, { kind: "configuration_changed", index, configuration });
}

/**
 * Replaces the configurations up to `upTo`. It is called after the repair of
 * damaged entries, which may have contained membership changes.
 */
export function restoreConfigurations(
  state: RaftState,
  entries: readonly ConfigurationEntry[],
  upTo: LogIndex,
): void {
  const previousIndex = state.configurations.latest.index;
  state.configurations.replaceUpTo(upTo, entries);
  const { index, configuration } = state.configurations.latest;
  if (index === previousIndex) return;
  emit(state, { kind: "configuration_changed", index, configuration });
  if (state.role.kind === "leader") syncProgress(state, state.role);
}

/**
 * Keeps one `Progress` per member of the latest configuration. A removed member
 * receives entries until it learns that its removal is committed, for at most
 * two election timeouts.
 */
function syncProgress(state: RaftState, role: LeaderRole): void {
  const { configuration, index } = state.configurations.latest;
  const ids = new Set(configuration.members.map((member) => member.id));
  const nextIndex = logIndex(state.entries.lastIndex + 1);
  for (const id of ids) {
    if (id === state.id) continue;
    const existing = role.progress.get(id);
    if (existing !== undefined && existing.removal === undefined) continue;
    const progress = new Progress({ nextIndex, nowMs: state.nowMs });
    role.progress.set(id, progress);
  }
  const deadlineMs = state.nowMs + 2 * state.config.electionTimeoutMs;
  for (const [id, progress] of role.progress) {
    if (!ids.has(id)) progress.removal ??= { index, deadlineMs };
  }
}

type StepDownReason = ReturnType<typeof getStepDownReason>;

/** Reverts the leader to follower in the current term, and emits the reason. */
export function stepDown(state: RaftState, reason: StepDownReason): void {
  emit(
    state,
    reason === "quorum_late"
      ? { kind: "stepped_down", reason: "quorum_lost", isLate: true }
      : { kind: "stepped_down", reason },
  );
  becomeFollower(state, { term: state.term, leaderId: undefined });
}

/**
 * Steps down and sends TimeoutNow to the most up-to-date voter, which campaigns
 * immediately instead of waiting for an election timeout.
 */
export function transferAndStepDown(
  state: RaftState,
  role: LeaderRole,
  reason: StepDownReason,
): void {
  const successor = getVoters(state)
    .filter((id) => role.progress.get(id)?.state === "replicate")
    .toSorted((left, right) =>
      getMatchIndex(role, right) - getMatchIndex(role, left)
    )[0];
  if (successor !== undefined) {
    send(state, { ...createEnvelope(state, successor), kind: "timeout_now" });
  }
  stepDown(state, reason);
}

function getMatchIndex(role: LeaderRole, id: string): number {
  return role.progress.get(id)?.matchIndex ?? 0;
}
