/**
 * Advances the commit index in every role, and serves linearizable reads.
 *
 * Reads use the ReadIndex protocol (Raft dissertation, section 6.4) and write
 * nothing to the log: a round of heartbeats proves that this node was still the
 * leader after the read began. All waiting reads share one round, and no clock
 * is trusted. A follower forwards its reads to the leader.
 */
import { failAssertion } from "../assert.ts";
import type { LogIndex } from "../ids.ts";
import { reachedByMajority } from "./quorum.ts";
import type { NodeId } from "./configuration.ts";
import {
  type ConfirmedRead,
  emit,
  envelope,
  type LeaderRole,
  type RaftState,
  type Read,
  send,
  voters,
} from "./state.ts";

/**
 * Advances the commit index to `index`, which must be in the log. Does nothing
 * if `index` is already committed.
 */
export function commitTo(state: RaftState, index: LogIndex): void {
  if (index <= state.commitIndex) return;
  const { lastIndex } = state.entries;
  if (index > lastIndex) {
    failAssertion(`Cannot commit ${index}: the log ends at ${lastIndex}`);
  }
  const before = state.commitIndex;
  state.commitIndex = index;
  const { configurations } = state;
  const changed = configurations.latest.index;
  if (changed <= before || changed > index) return;
  emit(state, { kind: "configuration_committed", index: changed });
  configurations.prune(state.entries.start.index);
}

/**
 * Reports whether the leader has committed an entry of its own term. Until then
 * its commit index may be stale.
 */
export function isTermCommitted(state: RaftState, role: LeaderRole): boolean {
  return state.commitIndex >= role.termStartIndex;
}

/**
 * Queues a read for the next heartbeat round. Returns false if too many reads
 * are pending.
 */
export function addRead(
  state: RaftState,
  role: LeaderRole,
  read: Read,
): boolean {
  if (role.reads.pendingCount >= state.config.readsPendingMax) return false;
  role.reads.add({ context: read.context, from: read.from });
  return true;
}

/**
 * Completes the reads whose heartbeat round a majority of voters has
 * acknowledged.
 */
export function confirmReads(state: RaftState, role: LeaderRole): void {
  if (role.reads.pendingCount === 0) return;
  const acknowledgedRound = (id: NodeId): number =>
    id === state.id ? role.reads.round : role.progress.get(id)?.round ?? 0;
  const round = reachedByMajority(voters(state), acknowledgedRound);
  for (const read of role.reads.confirm(round)) completeRead(state, read);
}

/**
 * Moves the confirmed reads whose index has been applied to the next `Ready`.
 */
export function releaseReads(state: RaftState): void {
  const { readsToApply } = state;
  const ready = readsToApply.filter((read) => read.index <= state.appliedIndex);
  if (ready.length === 0) return;
  const waiting = readsToApply.filter((read) =>
    read.index > state.appliedIndex
  );
  readsToApply.splice(0, readsToApply.length, ...waiting);
  for (const read of ready) state.output.readStates.push({ ok: true, ...read });
}

/**
 * Records the read index of a local read, which completes once that index is
 * applied.
 */
export function confirmOwnRead(
  state: RaftState,
  read: Pick<ConfirmedRead, "context" | "index">,
): void {
  state.readsToApply.push({ context: read.context, index: read.index });
  releaseReads(state);
}

function completeRead(state: RaftState, read: ConfirmedRead): void {
  if (read.from === state.id) return confirmOwnRead(state, read);
  send(state, {
    ...envelope(state, read.from),
    kind: "read_response",
    context: read.context,
    index: read.index,
  });
}
