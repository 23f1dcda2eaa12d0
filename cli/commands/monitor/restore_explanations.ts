/**
 * Finds the restores of topics in the nodes' log events. A restore consists of ordinary
 * requests, which would look like an operator's discards, pauses and schedules.
 */
import { ORIGIN_LABEL } from "../../../core/cluster/logs/restore_origin.ts";
import { parsePartition } from "../../../core/text/vocabulary.ts";
import {
  attribute,
  explainDeletions,
  findCalls,
} from "./change_explanations.ts";
import type { Explanation } from "./explanation.ts";
import type { TimelineEvent } from "./timeline.ts";

/** A restore of a topic that has filled at least one partition. */
interface Restore {
  readonly topic: string;
  /** The request that has created the topic. */
  readonly first: TimelineEvent;
  /** The last request that has marked a partition as restored. */
  readonly last: TimelineEvent;
}

/** The methods with which a restore recreates the state of queues. */
const QUEUE_METHODS: readonly unknown[] = [
  "Queues.DiscardJobs",
  "Queues.PauseQueue",
  "Queues.PutSchedule",
];

/** Returns an explanation for each restore, and the events without its changes to queues. */
export function explainRestores(
  events: readonly TimelineEvent[],
): { readonly restores: Explanation[]; readonly otherEvents: TimelineEvent[] } {
  const restores = findRestores(events);
  return {
    restores: restores.map(({ topic, last }) =>
      attribute(last, `a restore ran on topic ${topic}`)
    ),
    otherEvents: events.filter((event) =>
      !QUEUE_METHODS.includes(event.fields["act"]) ||
      !restores.some((restore) => isPartOf(event, restore))
    ),
  };
}

/** Explains the deletions, and the restores after the first one, which may have undone them. */
export function explainDeletionsAndRestores(
  events: readonly TimelineEvent[],
): Explanation[] {
  const deletions = explainDeletions(events);
  const fromMs = deletions[0]?.timeMs ?? Infinity;
  const restores = explainRestores(events).restores
    .filter(({ timeMs }) => timeMs > fromMs);
  return [...deletions, ...restores].sort((a, b) => a.timeMs - b.timeMs);
}

/** Returns the restores whose first and last requests are both among the events. */
function findRestores(events: readonly TimelineEvent[]): Restore[] {
  const creations = new Map<string, TimelineEvent>();
  const restores = new Map<TimelineEvent, Restore>();
  for (const call of findCalls(events, ["Logs.Create", "Logs.Alter"])) {
    const { act, name, settings = {} } = call.fields;
    if (act === "Logs.Create") {
      creations.set(String(name), call);
      continue;
    }
    const { topic } = parsePartition(String(name));
    const { labels = {} } = settings as { readonly labels?: object };
    const first = creations.get(topic);
    if (first !== undefined && ORIGIN_LABEL in labels) {
      restores.set(first, { topic, first, last: call });
    }
  }
  return [...restores.values()];
}

/** Reports whether a restore's user has made a request for its topic while it ran. */
function isPartOf(
  { timeMs, fields }: TimelineEvent,
  { topic, first, last }: Restore,
): boolean {
  return first.timeMs <= timeMs && timeMs <= last.timeMs &&
    fields["subject"] === last.fields["subject"] &&
    parsePartition(String(fields["topic"] || fields["log"])).topic === topic;
}
