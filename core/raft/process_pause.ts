/**
 * Guards timeouts against pauses of this process. After a pause, on an
 * overloaded machine for example, silence from peers proves nothing because
 * their messages may be waiting in socket buffers. The node therefore gets a
 * grace period of one heartbeat interval before it acts on a timeout. It never
 * gets two grace periods in a row, so that a leader is elected even if all
 * nodes are always late. A sole voter needs no grace period.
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
