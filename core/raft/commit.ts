/**
 * Advances the commit index in every role, and serves linearizable reads.
 *
 * Reads use the ReadIndex protocol (Raft dissertation, section 6.4) and write
 * nothing to the log: a round of heartbeats proves that this node was still the
 * leader after the read began. All waiting reads share one round, and
 * correctness does not depend on clocks. A follower forwards its reads to the
 * leader, and its request counts as its own response to a round (`addFollowerRead`).
 */
import { failAssertion } from "../assert.ts";
import type { LogIndex } from "../ids.ts";
import { getQuorumValue } from "./quorum.ts";
import type { NodeId } from "./configuration.ts";
import {
  type ConfirmedRead,
  createEnvelope,
  emit,
  getVoters,
  type LeaderRole,
  type PendingRead,
  type RaftState,
  send,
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
  const previousCommitIndex = state.commitIndex;
  state.commitIndex = index;
  const { configurations } = state;
  const configurationIndex = configurations.latest.index;
  if (configurationIndex <= previousCommitIndex || configurationIndex > index) {
    return;
  }
  emit(state, { kind: "configuration_committed", index: configurationIndex });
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
  read: PendingRead,
): boolean {
  if (role.reads.pendingCount >= state.config.readsPendingMax) return false;
  role.reads.add({ context: read.context, from: read.from });
  return true;
}

/**
 * Handles a follower's read. It needs no round if the follower and the leader are a
 * majority, as in a cluster of three, so it costs a single round trip.
 *
 * The follower sent the request after the read began, and the leader received it later
 * still. Both were in this term at those times. Any election of a later term needs one
 * of their votes, so none had been won when the read began.
 */
export function addFollowerRead(
  state: RaftState,
  role: LeaderRole,
  read: PendingRead,
): void {
  const hasConfirmed = (id: NodeId): number =>
    id === state.id || id === read.from ? 1 : 0;
  const isConfirmed = getQuorumValue(getVoters(state), hasConfirmed) === 1;
  if (isConfirmed && isTermCommitted(state, role)) {
    completeRead(state, { ...read, index: state.commitIndex });
  } else addRead(state, role, read);
}

/**
 * Completes the reads whose heartbeat round a majority of voters has
 * acknowledged.
 */
export function confirmReads(state: RaftState, role: LeaderRole): void {
  if (role.reads.pendingCount === 0) return;
  const getAcknowledgedRound = (id: NodeId): number =>
    id === state.id
      ? role.reads.round
      : role.progress.get(id)?.acknowledgedRound ?? 0;
  const round = getQuorumValue(getVoters(state), getAcknowledgedRound);
  for (const read of role.reads.confirm(round)) completeRead(state, read);
}

/**
 * Reports the confirmed reads whose index has been applied, by moving them to
 * `state.output`.
 */
export function releaseReads(state: RaftState): void {
  const { readsAwaitingApply } = state;
  const completed = readsAwaitingApply.filter((read) =>
    read.index <= state.appliedIndex
  );
  if (completed.length === 0) return;
  const waiting = readsAwaitingApply.filter((read) =>
    read.index > state.appliedIndex
  );
  readsAwaitingApply.splice(0, readsAwaitingApply.length, ...waiting);
  for (const read of completed) {
    state.output.readStates.push({ ok: true, ...read });
  }
}

/**
 * Records the read index of a local read, which completes once that index is
 * applied.
 */
export function confirmLocalRead(
  state: RaftState,
  read: Pick<ConfirmedRead, "context" | "index">,
): void {
  state.readsAwaitingApply.push({ context: read.context, index: read.index });
  releaseReads(state);
}

function completeRead(state: RaftState, read: ConfirmedRead): void {
  if (read.from === state.id) return confirmLocalRead(state, read);
  send(state, {
    ...createEnvelope(state, read.from),
    kind: "read_response",
    context: read.context,
    index: read.index,
  });
}
