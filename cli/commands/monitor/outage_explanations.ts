/** Finds the outages of nodes in the log events of the other nodes. */
import { formatDuration } from "../../../core/text/units.ts";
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
    .map((outage) => describeOutage(outage, startedMs.get(outage.node)));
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

/** Describes an outage. `startedMs` is the start of the node's current process. */
function describeOutage({ node, start, end }: Outage, startedMs = -Infinity) {
  const wasRestarted = end !== undefined &&
    startedMs >= start.timeMs - GOSSIP_DELAY_MS &&
    startedMs <= end.timeMs + GOSSIP_DELAY_MS;
  const cause = wasRestarted
    ? { cause: "its process ended without a shutdown, and was started again" }
    : {
      cause: "its process, its machine or its network may have failed",
      isCauseUnknown: true as const,
    };
  return {
    timeMs: start.timeMs,
    incident: end === undefined
      ? `${node} became unreachable`
      : `${node} was unreachable for ${
        formatDuration(end.timeMs - start.timeMs)
      }`,
    ...cause,
    evidence: end === undefined ? [start] : [start, end],
  };
}
