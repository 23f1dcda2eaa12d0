/** Polls consumer groups, and keeps the history of their lag while a page is open. */
import { useRef } from "preact/hooks";
import { call, listAll } from "./api.ts";
import { compareNames } from "./format.ts";
import { compareByUrgency, type LagTotals, sumGroupLags } from "./lag.ts";
import type { Group } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";

const POLL_INTERVAL_MS = 3_000;
/** Maximum number of samples for each group of a list, and for a group on its own page. */
const SAMPLES_MAX = { list: 30, page: 1_200 };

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

/**
 * Polls the groups, the most urgent first. If `topic` is not empty, it returns
 * only the groups of that topic, and their lag in it.
 */
export function useGroups(topic: string): PollState<readonly TrackedGroup[]> {
  const latest = useRef<readonly TrackedGroup[]>([]);
  const load = async () => {
    const groups = await listAll<Group>("proglog.v1.Groups/List", "groups", {
      filter: { topic },
    });
    const options = { topic, atMs: Date.now(), samplesMax: SAMPLES_MAX.list };
    return latest.current = trackGroups(latest.current, groups, options);
  };
  return usePolling(load, POLL_INTERVAL_MS);
}

/**
 * Polls one group with its members and partitions. A new value of `reloadKey`
 * triggers an immediate poll.
 */
export function useGroup(
  name: string,
  reloadKey: unknown,
): PollState<TrackedGroup> {
  const latest = useRef<readonly TrackedGroup[]>([]);
  const load = async () => {
    const group = await call<Group>("proglog.v1.Groups/Describe", { name });
    const samplesMax = SAMPLES_MAX.page;
    const options = { topic: "", atMs: Date.now(), samplesMax };
    latest.current = trackGroups(latest.current, [group], options);
    return latest.current[0]!;
  };
  return usePolling(load, POLL_INTERVAL_MS, [reloadKey]);
}

interface TrackOptions {
  /** The only topic whose lag counts, or an empty string for all. */
  readonly topic: string;
  readonly atMs: number;
  readonly samplesMax: number;
}

/** Adds a sample to the history of each group, and returns the most urgent first. */
export function trackGroups(
  previous: readonly TrackedGroup[],
  groups: readonly Group[],
  { topic, atMs, samplesMax }: TrackOptions,
): TrackedGroup[] {
  const histories = new Map(
    previous.map(({ group, samples }) => [group.name, samples]),
  );
  return groups.map((group) => {
    const topics = group.topics.filter((item) =>
      topic === "" || item.topic === topic
    );
    const lag = sumGroupLags(topics);
    const history = histories.get(group.name) ?? [];
    const records = lag.records + (lag.unknown?.records ?? 0);
    const samples = [...history, { atMs, records }];
    const uncommittedCount = topics.reduce(
      (sum, item) => sum + item.uncommittedCount,
      0,
    );
    return {
      group,
      lag,
      uncommittedCount,
      samples: samples.slice(-samplesMax),
    };
  }).sort((a, b) =>
    compareByUrgency(a.lag, b.lag) || compareNames(a.group.name, b.group.name)
  );
}

/** Returns the state of a group as the console shows it, such as "stable". */
export function describeState({ state }: Group): string {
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
