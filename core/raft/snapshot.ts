/**
 * The follower's side of a snapshot transfer. It buffers the chunks, reports
 * its position so that an interrupted transfer can resume, and replaces its log
 * once the snapshot is complete.
 */
import { crc32 } from "../bytes/crc32.ts";
import type { LogIndex } from "../ids.ts";
import { findOverruled } from "./forced_elections.ts";
import type { Snapshot } from "./messages.ts";
import { checkCommittedEntry } from "./lost_entries.ts";
import {
  createEnvelope,
  emit,
  type FollowerRole,
  type IncomingSnapshot,
  type RaftState,
  send,
  sendAfterPersist,
} from "./state.ts";

/** Handles one snapshot chunk from the leader. */
export function receiveSnapshot(
  state: RaftState,
  role: FollowerRole,
  snapshot: Snapshot,
): void {
  const { start, from } = snapshot;
  checkCommittedEntry(state, { ...start, from });
  if (isRedundant(state, snapshot)) {
    role.incomingSnapshot = undefined;
    const matchIndex = start.index;
    return acknowledge(state, snapshot, matchIndex);
  }
  const incoming = bufferChunk(role, snapshot);
  if (!verifyComplete(role, incoming)) {
    return send(state, {
      ...createEnvelope(state, snapshot.from),
      kind: "snapshot_response",
      startIndex: start.index,
      position: role.incomingSnapshot?.position ?? 0,
    });
  }
  const isValid = state.isStateValid(incoming.chunks, snapshot);
  if (isValid === "pending") return;
  role.incomingSnapshot = undefined;
  if (!isValid) {
    emit(state, { kind: "message_ignored", from, reason: "bad_state" });
    return;
  }
  installSnapshot(state, snapshot, incoming);
  acknowledge(state, snapshot, start.index);
}

/**
 * Reports whether the snapshot is redundant because its last entry is already
 * in the log or committed.
 */
function isRedundant(state: RaftState, snapshot: Snapshot): boolean {
  const { start } = snapshot;
  return start.index <= state.commitIndex ||
    state.entries.termAt(start.index) === start.term;
}

/**
 * Buffers the chunk if it is the next one expected. A chunk of a different
 * snapshot starts a new transfer.
 */
function bufferChunk(role: FollowerRole, snapshot: Snapshot): IncomingSnapshot {
  const { from, start, stateSizeBytes, stateChecksum } = snapshot;
  const current = role.incomingSnapshot;
  const isSameSnapshot = current !== undefined && current.from === from &&
    current.start.index === start.index && current.start.term === start.term &&
    current.stateSizeBytes === stateSizeBytes &&
    current.stateChecksum === stateChecksum;
  const incoming = isSameSnapshot ? current : {
    from,
    start,
    stateSizeBytes,
    stateChecksum,
    chunks: [],
    position: 0,
    checksum: 0,
  };
  role.incomingSnapshot = incoming;
  if (snapshot.position === incoming.position) {
    incoming.chunks.push(snapshot.chunk);
    incoming.position += snapshot.chunk.length;
    incoming.checksum = crc32(snapshot.chunk, incoming.checksum);
  }
  return incoming;
}

/**
 * Reports whether all chunks have arrived. A checksum mismatch discards them,
 * which restarts the transfer.
 */
function verifyComplete(
  role: FollowerRole,
  incoming: IncomingSnapshot,
): boolean {
  if (incoming.position < incoming.stateSizeBytes) return false;
  if (incoming.checksum === incoming.stateChecksum) return true;
  role.incomingSnapshot = undefined;
  return false;
}

function installSnapshot(
  state: RaftState,
  snapshot: Snapshot,
  incoming: IncomingSnapshot,
): void {
  const { start, configuration } = snapshot;
  const overruledIndex = findOverruled(state, state.entries.start.index);
  if (overruledIndex !== undefined) state.entries.saveFrom(overruledIndex);
  state.entries.resetTo({ start, configuration, state: incoming.chunks });
  state.configurations.reset({ index: start.index, configuration });
  state.commitIndex = start.index;
  emit(state, { kind: "reset", start });
  emit(state, {
    kind: "configuration_changed",
    index: start.index,
    configuration,
  });
}

function acknowledge(
  state: RaftState,
  snapshot: Snapshot,
  matchIndex: LogIndex,
): void {
  sendAfterPersist(state, {
    ...createEnvelope(state, snapshot.from),
    kind: "append_accepted",
    matchIndex,
  });
}
