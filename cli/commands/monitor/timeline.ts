/**
 * Merges the recent log events of all nodes into one timeline, corrected for
 * clock skew.
 */
import {
  type ClusterSnapshot,
  queryNode,
} from "../../shared/cluster_snapshot.ts";
import type { ClientOptions } from "../../options/options.ts";
import { getReferenceTimeMs } from "../../shared/wrong_clocks.ts";

/** A log event of one node, with its time converted to the clock of `getReferenceTimeMs`. */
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
  const localMs = Date.now();
  const aheadMs = getReferenceTimeMs(snapshot.nodes, localMs) - localMs;
  const startedMs = new Map<string, number>();
  const names = new Map(snapshot.nodes.map(({ id, name }) => [id, name]));
  const eventsPerNode = await Promise.all(snapshot.nodes.map(async (node) => {
    const { name, status } = node;
    if (status === undefined) return [];
    let sentMs = Date.now();
    startedMs.set(name, sentMs + aheadMs - Number(status.uptimeMs));
    const response = await queryNode(options, node, (client, { uptimeMs }) => {
      // The snapshot is as old as the wait for an unreachable node, so its uptime is too low.
      sentMs = Date.now();
      startedMs.set(name, sentMs + aheadMs - Number(uptimeMs));
      return client.events();
    });
    if (response === undefined) return [];
    const skewMs = Number(response.nowMs) - (sentMs + Date.now()) / 2 - aheadMs;
    return response.events.map((event) => ({
      timeMs: Number(event.timeMs) - skewMs,
      node: name,
      message: event.message,
      fields: replaceIdsWithNames(JSON.parse(event.fields), names),
    }));
  }));
  const events = eventsPerNode.flat().sort((a, b) => a.timeMs - b.timeMs);
  const rejectedNodes = snapshot.nodes.filter(({ certificateError }) =>
    certificateError !== undefined
  ).map(({ name }) => name);
  return { events, startedMs, rejectedNodes };
}

/**
 * Replaces node IDs in log fields with names, except in fields ending in "_id".
 * A node logs a peer's ID until gossip supplies its name. A name that is logged with
 * its ID is replaced too, because a node that replays old entries logs former names,
 * such as the placeholder of a restore.
 */
export function replaceIdsWithNames(
  fields: Readonly<Record<string, unknown>>,
  names: ReadonlyMap<unknown, string>,
): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(fields).map(([field, value]) => [
      field,
      field.endsWith("_id")
        ? value
        : names.get(fields[`${field}_id`]) ?? names.get(value) ?? value,
    ]),
  );
}
