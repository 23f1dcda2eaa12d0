/**
 * Decides whether a leader steps down because its disk has stalled. Stepping down
 * fails the writes in flight, so it is worthwhile only if the other voters can
 * elect a successor and commit faster without this node.
 */
import { logIndex } from "../ids.ts";
import type { Progress } from "./progress.ts";
import { majority } from "./quorum.ts";
import { getVoters, type LeaderRole, type RaftState } from "./state.ts";

/**
 * How many times faster than the leader a follower must be. With equal disks, a
 * write that arrives during a sync already takes twice as long as one that does not.
 */
const SPEED_RATIO_MIN = 4;
/**
 * The lead, in multiples of `diskStallMaxMs`, at which a follower counts as faster
 * regardless of the ratio. It may have been down or stalled at first.
 */
const LEAD_STALLS_MAX = 5;

/** Reports whether the leader's disk has stalled, and a majority has faster disks. */
export function shouldStepDownForDisk(
  state: RaftState,
  role: LeaderRole,
): boolean {
  const { nowMs, entries, config } = state;
  const stalledMs = nowMs - (entries.oldestPendingWriteAtMs ?? nowMs);
  if (stalledMs <= config.diskStallMaxMs) return false;
  const voterIds = getVoters(state);
  const fasterIds = voterIds.filter((id) => {
    const progress = role.progress.get(id);
    return progress !== undefined && isFaster(state, progress, stalledMs);
  });
  return fasterIds.length >= majority(voterIds.length);
}

/**
 * Measures how long a follower took for the entries that it has just acknowledged.
 * It must be called before the match index advances.
 */
export function recordWriteLatency(state: RaftState, progress: Progress): void {
  const firstIndex = logIndex(progress.matchIndex + 1);
  const startedAtMs = state.entries.getPendingWriteAtMs(firstIndex);
  if (startedAtMs === undefined) return;
  progress.writeLatencyMs = state.nowMs - startedAtMs;
}

/** Reports whether a follower is up, and has synced much sooner than the leader. */
function isFaster(
  { nowMs, entries, config }: RaftState,
  progress: Progress,
  stalledMs: number,
): boolean {
  const { matchIndex, lastContactAtMs, writeLatencyMs } = progress;
  const isUp = nowMs - lastContactAtMs <= config.electionTimeoutMs;
  if (!isUp || matchIndex <= entries.durableIndex) return false;
  return stalledMs >= SPEED_RATIO_MIN * writeLatencyMs ||
    stalledMs - writeLatencyMs >= LEAD_STALLS_MAX * config.diskStallMaxMs;
}
