/**
 * Prevents spurious timeouts after a pause of this process, on an overloaded
 * machine for example. Messages from peers may then be waiting in socket
 * buffers, so the node gets a grace period of one heartbeat interval before it
 * acts on a timeout. It never gets two grace periods in a row, so that a leader
 * is elected even if every node's timers always fire late. A sole voter needs
 * no grace period.
 */
import { isOnlyVoter, type RaftState } from "./state.ts";

/**
 * Reports whether to defer a timeout that was due at `dueMs`. Starts the grace
 * period if the timeout fired late.
 */
export function deferAfterPause(state: RaftState, dueMs: number): boolean {
  if (isOnlyVoter(state)) return false;
  const { heartbeatIntervalMs } = state.config;
  const isLate = state.nowMs - dueMs > heartbeatIntervalMs;
  if (isLate) state.graceUntilMs ??= state.nowMs + heartbeatIntervalMs;
  return state.nowMs < (state.graceUntilMs ?? -Infinity);
}
