/** Finds the time of a log's last append for a listing. */
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import { isCold } from "../../../core/cold_read.ts";
import { tryCall } from "../../../core/errors.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import { findAppendTime } from "../append_times.ts";
import type { RaftGroup } from "../raft_group.ts";

/**
 * Returns a log whose `appendedMs` is the time of its last record. The replicated state has
 * the latest time of any append, which stays in the future after a clock was ahead. Only
 * then is the record read, and only if that needs no wait.
 */
export function withLastAppendTime(
  { replica, clock }: Pick<RaftGroup, "replica" | "clock">,
  state: LogState,
): LogState {
  const nowMs = clock.wallMs();
  if (state.appendedMs <= nowMs + SECOND_MS) return state;
  const log = replica.logById(state.id);
  if (log === undefined || log.stableOffset <= log.lowestOffset) return state;
  const time = tryCall(() => findAppendTime(log, log.stableOffset - 1, nowMs));
  if (time === undefined || isCold(time)) return state;
  return { ...state, appendedMs: Math.floor(time.timeMaxMs ?? time.timeMs) };
}
