/** Lists groups, and keeps the history of the lag of a group while its page is open. */
import { useRef } from "preact/hooks";
import { call, listAll } from "./api.ts";
import { getNowMs } from "./clock.ts";
import {
  countWorstCase,
  isComparable,
  type LagTotals,
  sumGroupLags,
} from "./lag.ts";
import type { Group } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";

const POLL_INTERVAL_MS = 3_000;
/** Maximum number of samples of the lag, which cover one hour. */
const SAMPLES_MAX = 1_200;

/** The number of unread records at one time, in the worst case. */
export interface LagSample {
  readonly atMs: number;
  readonly records: number;
}

/** A consumer group with its total lag, and the samples of that lag, oldest first. */
export interface TrackedGroup {
  readonly group: Group;
  readonly lag: LagTotals;
  /** The number of partitions that have records but no committed offset. */
  readonly uncommittedCount: number;
  readonly samples: readonly LagSample[];
}

/** Fetches the groups of one topic, or of all. */
export function listGroups(topic: string): Promise<Group[]> {
  return listAll<Group>("proglog.v1.Groups/List", "groups", {
    filter: { topic },
  });
}

/**
 * Polls one group with its members and partitions. A new value of `reloadKey`
 * triggers an immediate poll.
 */
export function useGroup(
  name: string,
  reloadKey: unknown,
): PollState<TrackedGroup> {
  const latest = useRef<TrackedGroup | undefined>(undefined);
  const load = async (): Promise<TrackedGroup> => {
    const group = await call<Group>("proglog.v1.Groups/Describe", { name });
    const lag = sumGroupLags(group.topics);
    const sample = { atMs: getNowMs(), records: countWorstCase(lag) };
    const earlier = latest.current;
    const history = earlier && isComparable(earlier.lag, lag)
      ? earlier.samples
      : [];
    const samples = [...history, sample].slice(-SAMPLES_MAX);
    const uncommittedCount = group.topics.reduce(
      (sum, topic) => sum + topic.uncommittedCount,
      0,
    );
    return latest.current = { group, lag, uncommittedCount, samples };
  };
  return usePolling(load, POLL_INTERVAL_MS, [reloadKey]);
}

/** Returns the state of a group as the console shows it, such as "stable". */
export function describeState({ state, pauseState }: Group): string {
  if (pauseState) return pauseState === "Paused" ? "paused" : "partly paused";
  const isRebalancing = state.endsWith("Rebalance") || state === "Assigning" ||
    state === "Reconciling";
  return isRebalancing ? "rebalancing" : state.toLowerCase();
}

/** Returns a sentence for each topic whose queue overrides settings of a share group. */
export function describeOverrides({ topics }: Group): string[] {
  return topics.flatMap(({ topic, overrides = {} }) => {
    const settings = Object.entries(overrides).map((it) => it.join("=")).sort();
    if (settings.length === 0) return [];
    const list = settings.join(", ");
    return `The queue of ${topic} overrides the group's settings with ${list}.`;
  });
}
