/**
 * Merges the recent log events of all nodes into one timeline, corrected for
 * clock skew.
 */
import {
  type ClusterSnapshot,
  queryNode,
} from "../../shared/cluster_snapshot.ts";
import type { ClientOptions } from "../../options/options.ts";

/** The allowance for slow responses in the start time of a process. */
const LIFETIME_MARGIN_MS = 60_000;

/** A log event of one node, with its time converted to the local clock. */
export interface TimelineEvent {
  readonly timeMs: number;
  readonly node: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

/** The recent history of a cluster. */
export interface Timeline {
  /** The events of all reachable nodes, oldest first. */
  readonly events: readonly TimelineEvent[];
  /** The start time of each reachable node's process, by node name. */
  readonly startedMs: ReadonlyMap<string, number>;
  /** The running nodes whose events cannot be read, because their certificate is rejected. */
  readonly rejectedNodes?: readonly string[];
}

/** Fetches the recent events of every reachable node and merges them. */
export async function readTimeline(
  snapshot: ClusterSnapshot,
  options: ClientOptions,
): Promise<Timeline> {
  const startedMs = new Map<string, number>();
  const names = new Map(snapshot.nodes.map(({ id, name }) => [id, name]));
  const eventsPerNode = await Promise.all(snapshot.nodes.map(async (node) => {
    const { name, status } = node;
    if (status === undefined) return [];
    const nodeStartedMs = Date.now() - Number(status.uptimeMs);
    startedMs.set(name, nodeStartedMs);
    const sentMs = Date.now();
    const response = await queryNode(
      options,
      node,
      (client) => client.events(),
    );
    if (response === undefined) return [];
    const skewMs = Number(response.nowMs) - (sentMs + Date.now()) / 2;
    return toLocalTimes(
      response.events.map((event) => ({
        timeMs: Number(event.timeMs),
        node: name,
        message: event.message,
        fields: replaceIdsWithNames(JSON.parse(event.fields), names),
      })),
      { skewMs, startedMs: nodeStartedMs, nowMs: Date.now() },
    );
  }));
  const events = eventsPerNode.flat().sort((a, b) => a.timeMs - b.timeMs);
  const rejectedNodes = snapshot.nodes.filter(({ certificateError }) =>
    certificateError !== undefined
  ).map(({ name }) => name);
  return { events, startedMs, rejectedNodes };
}

/** The clock and the lifetime of a node's process, in terms of the local clock. */
interface NodeClock {
  /** How far the node's clock is ahead now. */
  readonly skewMs: number;
  readonly startedMs: number;
  readonly nowMs: number;
}

/**
 * Converts the times of a node's events to local time. The current skew is wrong for the
 * events before a change of the clock, which it would move out of the process's lifetime.
 */
export function toLocalTimes(
  events: readonly TimelineEvent[],
  { skewMs, startedMs, nowMs }: NodeClock,
): TimelineEvent[] {
  const isPossible = (timeMs: number): boolean =>
    timeMs >= startedMs - LIFETIME_MARGIN_MS &&
    timeMs <= nowMs + LIFETIME_MARGIN_MS;
  let previousMs = -Infinity;
  const converted = events.map((event, n) => {
    let timeMs = [event.timeMs - skewMs, event.timeMs].find(isPossible) ??
      event.timeMs - skewMs;
    if (timeMs < startedMs - LIFETIME_MARGIN_MS && isPossible(previousMs)) {
      // The clock was behind. The node logs its correction as a jump ahead.
      const jump = events.slice(n).find(({ fields }) => "jump_ms" in fields);
      const correctedMs = timeMs + Number(jump?.fields["jump_ms"]);
      timeMs = isPossible(correctedMs) ? correctedMs : previousMs;
    }
    previousMs = timeMs;
    return { ...event, timeMs };
  });
  return orderTimes(converted, nowMs);
}

/**
 * Corrects the events that a node logged while its clock was ahead, which would otherwise
 * stay in the future. It subtracts the jump if the node has logged its size, and limits
 * the time of each event to that of the next one, and to `nowMs`.
 */
export function orderTimes(
  events: readonly TimelineEvent[],
  nowMs: number,
): TimelineEvent[] {
  let jumpMs = 0;
  const timesMs = events.map(({ timeMs, fields }) => {
    jumpMs = Number(fields["jump_ms"] ?? jumpMs);
    return timeMs > nowMs + jumpMs / 2 ? timeMs - jumpMs : timeMs;
  });
  for (let n = timesMs.length - 1; n >= 0; n--) {
    timesMs[n] = Math.min(timesMs[n]!, timesMs[n + 1] ?? nowMs);
  }
  return events.map((event, n) => ({ ...event, timeMs: timesMs[n]! }));
}

/**
 * Replaces node IDs in log fields with names, except in fields ending in "_id".
 * A node logs a peer's ID until gossip supplies its name.
 */
export function replaceIdsWithNames(
  fields: Readonly<Record<string, unknown>>,
  names: ReadonlyMap<unknown, string>,
): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([field, value]) => [
      field,
      field.endsWith("_id") ? value : names.get(value) ?? value,
    ]),
  );
}
