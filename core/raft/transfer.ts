/**
 * Leadership transfer (Raft dissertation, section 3.10). The leader stops
 * accepting proposals, waits until the target has the entire log, and sends it
 * TimeoutNow, which makes it campaign. The transfer is aborted after one
 * election timeout.
 */
import { findMember, type NodeId } from "./configuration.ts";
import {
  createEnvelope,
  emit,
  type LeaderRole,
  type RaftState,
  send,
} from "./state.ts";

/** Whether a leadership transfer was started, and if not, why. */
export type TransferResult =
  | { readonly ok: true }
  | {
    readonly ok: false;
    readonly reason:
      | "not_leader"
      | "not_a_voter"
      | "already_leader"
      | "transferring";
  };

/** Starts a leadership transfer to the voter `to`. */
export function startTransfer(
  state: RaftState,
  role: LeaderRole,
  to: NodeId,
): TransferResult {
  if (to === state.id) return { ok: false, reason: "already_leader" };
  if (role.transfer !== undefined) return { ok: false, reason: "transferring" };
  const member = findMember(state.configurations.latest.configuration, to);
  if (member?.role !== "voter") return { ok: false, reason: "not_a_voter" };
  const deadlineMs = state.nowMs + state.config.electionTimeoutMs;
  role.transfer = { to, deadlineMs };
  continueTransfer(state, role);
  return { ok: true };
}

/** Sends TimeoutNow to the transfer target if it has the entire log. */
export function continueTransfer(state: RaftState, role: LeaderRole): void {
  if (role.transfer === undefined) return;
  const { to } = role.transfer;
  const matchIndex = role.progress.get(to)?.matchIndex;
  if (matchIndex !== state.entries.lastIndex) return;
  send(state, { ...createEnvelope(state, to), kind: "timeout_now" });
}

/** Aborts the transfer if its deadline has passed. */
export function expireTransfer(state: RaftState, role: LeaderRole): void {
  if (role.transfer === undefined) return;
  if (state.nowMs < role.transfer.deadlineMs) return;
  emit(state, { kind: "transfer_failed", to: role.transfer.to });
  role.transfer = undefined;
}
