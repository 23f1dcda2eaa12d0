/** Finds the outages of nodes in the log events of the other nodes. */
import { formatDuration } from "../../../core/text/units.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import { MEMBER_FAILED, MEMBER_JOINED } from "./leaderless_periods.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";

/** The time around an election in which an outage is taken for its cause. */
const ELECTION_WINDOW_MS = 30_000;
/** Tolerance for the time that gossip takes to report a change. */
const GOSSIP_DELAY_MS = 5_000;

/** The first report that a node has failed, and the first that it is back. */
interface Outage {
  readonly node: string;
  readonly start: TimelineEvent;
  end?: TimelineEvent;
}

/** Returns an explanation for each outage, except those that elections already explain. */
export function explainOutages(
  { events, startedMs }: Timeline,
  elections: readonly { readonly timeMs: number }[],
) {
  const isNearElection = ({ start }: Outage): boolean =>
    elections.some(({ timeMs }) =>
      Math.abs(timeMs - start.timeMs) <= ELECTION_WINDOW_MS
    );
  return findOutages(events).filter((outage) => !isNearElection(outage))
    .map((outage) => describeOutage(outage, { events, startedMs }));
}

function findOutages(events: readonly TimelineEvent[]): Outage[] {
  const outages: Outage[] = [];
  const ongoing = new Map<string, Outage>();
  for (const event of events) {
    const node = String(event.fields["member"]);
    const outage = ongoing.get(node);
    if (outage === undefined && event.message === MEMBER_FAILED) {
      outages.push({ node, start: event });
      ongoing.set(node, outages.at(-1)!);
    } else if (outage !== undefined && event.message === MEMBER_JOINED) {
      outage.end = event;
      ongoing.delete(node);
    }
  }
  return outages;
}

/** Returns the cause of an outage, as far as the events and the start of the process show it. */
function findCause(
  { node, start, end }: Outage,
  { events, startedMs }: Pick<Timeline, "events" | "startedMs">,
): { readonly cause: string; readonly isCauseUnknown?: true } {
  if (end !== undefined && events.some((it) => isReplacement(it, node, end))) {
    return { cause: "it stopped, and returned with an empty data directory" };
  }
  const processMs = startedMs.get(node) ?? -Infinity;
  const wasRestarted = end !== undefined &&
    processMs >= start.timeMs - GOSSIP_DELAY_MS &&
    processMs <= end.timeMs + GOSSIP_DELAY_MS;
  return wasRestarted
    ? { cause: "its process ended without a shutdown, and was started again" }
    : {
      cause: "its process, its machine or its network may have failed",
      isCauseUnknown: true,
    };
}

/** Reports whether an event adds a second member with the name of a node, soon after its return. */
function isReplacement(
  { message, fields, timeMs }: TimelineEvent,
  node: string,
  returned: TimelineEvent,
): boolean {
  if (message !== LOG_MESSAGES.membersChanged) return false;
  const members = String(fields["members"]).split(", ");
  return Math.abs(timeMs - returned.timeMs) <= GOSSIP_DELAY_MS &&
    members.includes(node) && members.includes(`${node} (learner)`);
}

function describeOutage(
  outage: Outage,
  timeline: Pick<Timeline, "events" | "startedMs">,
) {
  const { node, start, end } = outage;
  return {
    timeMs: start.timeMs,
    incident: end === undefined
      ? `${node} became unreachable`
      : `${node} was unreachable for ${
        formatDuration(end.timeMs - start.timeMs)
      }`,
    ...findCause(outage, timeline),
    evidence: end === undefined ? [start] : [start, end],
  };
}
