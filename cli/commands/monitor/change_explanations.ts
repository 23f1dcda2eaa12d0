/** Finds the requests in the nodes' log events that delete records, set a schedule or withdraw access. */
import { DEFAULT_LOG } from "../../../core/names.ts";
import {
  describePartition,
  parsePartition,
} from "../../../core/text/vocabulary.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { formatNames } from "../../text/names.ts";
import type { Explanation } from "./explanation.ts";
import type { TimelineEvent } from "./timeline.ts";

/** The patterns of the changes in an audit line that withdraw access. */
const WITHDRAWALS: readonly RegExp[] = [
  /^removed (?!deny |quota |setting )/,
  /^created (deny |setting grants-only$)/,
  /^(created|updated) user .* disabled$/,
];

/** Returns an explanation for each deleted topic, which names the user who deleted it. */
export function explainDeletions(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Logs.Delete", "Topics.Delete"])
    .map((event) =>
      attribute(event, `topic ${event.fields["name"]} was deleted`)
    );
}

/**
 * Returns an explanation for each user's last trim of a topic or a partition. Earlier
 * ones are only counted, because applications such as Kafka Streams trim continually.
 */
export function explainTrims(events: readonly TimelineEvent[]): Explanation[] {
  const trims = findCalls(events, ["Trim", "TopicRecords.Trim"])
    // The trim of a topic without a position only erases the results of jobs.
    .filter(({ fields }) =>
      fields["act"] === "Trim" || fields["beforeLatest"] ||
      fields["beforeTimeMs"]
    );
  const repetitions = Map.groupBy(
    trims,
    (event) => `${describeTrimmed(event)} by ${event.fields["subject"]}`,
  );
  return Array.from(repetitions.values(), (requests) => {
    const last = requests.at(-1)!;
    // The audit line does not say whether the trim removed any record.
    const explanation = attribute(
      last,
      `a trim ran on ${describeTrimmed(last)}`,
    );
    if (requests.length === 1) return explanation;
    const cause =
      `${explanation.cause}, the last of ${requests.length} such requests`;
    return { ...explanation, cause };
  });
}

/** Returns the topic or the partition that a trim names. */
function describeTrimmed({ fields }: TimelineEvent): string {
  const { topic, log } = fields;
  return topic === undefined
    ? describePartition(parsePartition(String(log || DEFAULT_LOG)))
    : `topic ${topic}`;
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

/** Returns an explanation for each request that has withdrawn a permission or a credential, or disabled a user. */
export function explainWithdrawals(
  events: readonly TimelineEvent[],
): Explanation[] {
  return findCalls(events, ["Access.Change"]).flatMap((event) => {
    const changes = [event.fields["changes"]].flat().map(String).filter((
      change,
    ) => WITHDRAWALS.some((pattern) => pattern.test(change)));
    if (changes.length === 0) return [];
    return attribute(
      event,
      `access was withdrawn (${formatNames(changes, changes.length)})`,
    );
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
