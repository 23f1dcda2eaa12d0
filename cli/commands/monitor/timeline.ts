/**
 * What the nodes of a cluster have logged last, as one timeline by our own clock.
 */
import { askNode, type ClusterLook } from "./cluster_snapshot.ts";
import type { ClientOptions } from "../../options/options.ts";

export interface TimelineEvent {
  readonly timeMs: number;
  readonly node: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export interface Timeline {
  /** Oldest first. */
  readonly events: readonly TimelineEvent[];
  /** When the process of each node began that answered. */
  readonly startedMs: ReadonlyMap<string, number>;
}

export async function readTimeline(
  look: ClusterLook,
  options: ClientOptions,
): Promise<Timeline> {
  const startedMs = new Map<string, number>();
  const names = new Map(look.nodes.map(({ id, name }) => [id, name]));
  const ofNodes = await Promise.all(look.nodes.map(async (node) => {
    const { name, status } = node;
    if (status === undefined) return [];
    startedMs.set(name, Date.now() - Number(status.uptimeMs));
    const askedMs = Date.now();
    const answer = await askNode(options, node, (client) => client.events());
    if (answer === undefined) return [];
    const aheadMs = Number(answer.nowMs) - (askedMs + Date.now()) / 2;
    return answer.events.map((event) => ({
      timeMs: Number(event.timeMs) - aheadMs,
      node: name,
      message: event.message,
      fields: withNames(JSON.parse(event.fields), names),
    }));
  }));
  const events = ofNodes.flat().sort((a, b) => a.timeMs - b.timeMs);
  return { events, startedMs };
}

/**
 * Replaces ids by names: a node logs the id of a peer until gossip reports its
 * name. Fields whose name says that they hold an id stay.
 */
export function withNames(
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
