/** Finds the requests in the nodes' log events that delete a topic or set a schedule. */
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { Explanation } from "./explanation.ts";
import type { TimelineEvent } from "./timeline.ts";

/** Returns an explanation for each deleted topic, which names the user who deleted it. */
export function explainDeletions(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Logs.Delete", "Topics.Delete"])
    .map((event) =>
      attribute(event, `topic ${event.fields["name"]} was deleted`)
    );
}

/** Returns an explanation for each new or changed schedule, which names its author. */
export function explainSchedules(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Queues.PutSchedule"])
    .filter(({ fields }) => !fields["delete"])
    .map((event) => {
      const { id, topic } = event.fields;
      return attribute(event, `schedule ${id} of topic ${topic} was set`);
    });
}

/** Returns the successful calls of some methods, as the audit log names them. */
function findCalls(
  events: readonly TimelineEvent[],
  methods: readonly unknown[],
): TimelineEvent[] {
  return events.filter(({ message, fields }) =>
    message === LOG_MESSAGES.adminCall && methods.includes(fields["act"]) &&
    fields["outcome"] === "done"
  );
}

function attribute(event: TimelineEvent, incident: string): Explanation {
  const { subject, address } = event.fields;
  const cause = `${subject} requested it from ${address}`;
  return { timeMs: event.timeMs, incident, cause, evidence: [event] };
}
