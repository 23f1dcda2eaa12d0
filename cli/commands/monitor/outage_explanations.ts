/** Finds the outages of nodes in the log events of the other nodes. */
import { formatDuration } from "../../../core/text/units.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import {
  DETECTION_DELAY_MS,
  MEMBER_GONE_MESSAGES,
  MEMBER_JOINED,
  MEMBER_LEFT,
} from "./leaderless_periods.ts";
import { isRefusalBy, isStallAt } from "./election_causes.ts";
import type { Explanation } from "./explanation.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";

/** Tolerance for the time that gossip takes to report a change. */
const GOSSIP_DELAY_MS = 5_000;
/** The longest time by which a new process can precede the report of the old one's failure. */
const RESTART_DELAY_MS = 10_000;

/** The first report that a node has failed or left, and the first that it is back. */
interface Outage {
  readonly node: string;
  readonly start: TimelineEvent;
  /** The reports of the same kind by all nodes, including `start`. */
  readonly reports: TimelineEvent[];
  end?: TimelineEvent;
  /** Whether a third node had meanwhile lost contact with each node that reported it. */
  hasIsolatedWitnesses?: boolean;
  /** Whether only an isolated node had reported it when a separate outage of the node began. */
  isSuperseded?: boolean;
}

/**
 * Returns an explanation for each outage, except those that are the evidence of an
 * election. A node that has lost its data is always listed, and so is a restart that nothing else reports.
 */
export function explainOutages(
  timeline: Timeline,
  elections: readonly Explanation[],
): Explanation[] {
  const explained = new Set(elections.flatMap(({ evidence }) => evidence));
  const outages = findOutages(timeline.events)
    .filter((outage) => !(isBrief(outage) && isOneSided(outage, timeline)));
  const unexplained = outages.filter((outage) =>
    hasReturnedWithNewId(outage, timeline.events) ||
    !outage.reports.some((report) => explained.has(report))
  );
  const restarts = timeline.events.filter((event) =>
    isRestart(event) && !explained.has(event) &&
    !outages.some((outage) => endsOutage(event, outage)) &&
    !elections.some((election) => isOfOldLeader(event, election, timeline))
  );
  return [
    ...unexplained.map((outage) => describeOutage(outage, timeline)),
    ...restarts.map(describeRestart),
  ];
}

/** Reports whether an event is the start of a node that already has entries. */
function isRestart({ message, fields }: TimelineEvent): boolean {
  return message === LOG_MESSAGES.openedLog && Number(fields["last_index"]) > 0;
}

/** Reports whether a restart is part of an outage that other nodes have reported. */
function endsOutage(
  restart: TimelineEvent,
  { node, start, end }: Outage,
): boolean {
  return restart.node === node &&
    restart.timeMs >= start.timeMs - RESTART_DELAY_MS &&
    restart.timeMs <= (end?.timeMs ?? Infinity) + SECOND_MS;
}

/** Reports whether a restart is that of the leader that an election has just replaced. */
function isOfOldLeader(
  restart: TimelineEvent,
  election: Explanation,
  { events }: Pick<Timeline, "events">,
): boolean {
  if (Math.abs(restart.timeMs - election.timeMs) > RESTART_DELAY_MS) {
    return false;
  }
  const previous = events.findLast(({ message, timeMs }) =>
    message === LOG_MESSAGES.leaderChanged && timeMs < election.timeMs
  );
  return previous?.fields["leader"] === restart.node;
}

function describeRestart(restart: TimelineEvent): Explanation {
  return {
    timeMs: restart.timeMs,
    incident: `${restart.node} was restarted`,
    cause: "only the agent's log shows how its earlier process ended",
    isCauseUnknown: true,
    evidence: [restart],
  };
}

/** Reports whether an outage ended at once, as when a paused node resumes and times out. */
function isBrief({ start, end }: Outage): boolean {
  return end !== undefined && end.timeMs - start.timeMs < SECOND_MS;
}

/**
 * Returns the events without the departures that are only old gossip. A paused node receives
 * such a report when it resumes, and the member's return right after it.
 */
export function omitStaleDepartures(
  events: readonly TimelineEvent[],
): TimelineEvent[] {
  const isStale = ({ node, fields, timeMs }: TimelineEvent): boolean =>
    events.some((it) => it.node === node && isStallAt(it, timeMs)) &&
    events.some((it) =>
      it.node === node && it.message === MEMBER_JOINED &&
      it.fields["member"] === fields["member"] && it.timeMs >= timeMs &&
      it.timeMs - timeMs < SECOND_MS
    );
  return events.filter((event) =>
    !MEMBER_GONE_MESSAGES.has(event.message) || !isStale(event)
  );
}

function findOutages(events: readonly TimelineEvent[]): Outage[] {
  const outages: Outage[] = [];
  const ongoing = new Map<string, Outage>();
  for (const event of events) {
    const node = String(event.fields["member"]);
    const outage = ongoing.get(node);
    const isNew = MEMBER_GONE_MESSAGES.has(event.message) &&
      (outage === undefined || supersedes(event, outage, ongoing));
    if (isNew) {
      if (outage !== undefined) outage.isSuperseded = true;
      outages.push({ node, start: event, reports: [event] });
      ongoing.set(node, outages.at(-1)!);
    } else if (outage !== undefined && event.message === outage.start.message) {
      outage.reports.push(event);
    } else if (outage !== undefined && event.message === MEMBER_JOINED) {
      outage.end = event;
      ongoing.delete(node);
    }
  }
  for (const outage of outages) {
    outage.hasIsolatedWitnesses = listWitnesses(outage).every((witness) =>
      outages.some((other) =>
        other.node === witness && !other.isSuperseded &&
        overlaps(other, outage) &&
        listWitnesses(other).some((node) => node !== outage.node)
      )
    );
  }
  return outages;
}

/**
 * Reports whether a report begins a separate outage of a node. An isolated node reports
 * all others as failed, so its report says nothing about what the rest observe later.
 */
function supersedes(
  report: TimelineEvent,
  { start, reports }: Outage,
  ongoing: ReadonlyMap<string, Outage>,
): boolean {
  const hasOnlyIsolatedWitness = start.message !== MEMBER_LEFT &&
    ongoing.has(start.node) && reports.every(({ node }) => node === start.node);
  return hasOnlyIsolatedWitness && report.node !== start.node &&
    (report.message === MEMBER_LEFT ||
      report.timeMs - start.timeMs > GOSSIP_DELAY_MS);
}

/** Returns the names of the nodes that have reported an outage, sorted. */
function listWitnesses({ reports }: Outage): string[] {
  return [...new Set(reports.map(({ node }) => node))].sort();
}

function overlaps(a: Outage, b: Outage): boolean {
  return a.start.timeMs < (b.end?.timeMs ?? Infinity) &&
    b.start.timeMs < (a.end?.timeMs ?? Infinity);
}

/** Returns the cause of an outage, as far as the events and the start of the process show it. */
function findCause(
  outage: Outage,
  { events, startedMs }: Pick<Timeline, "events" | "startedMs">,
): { readonly cause: string; readonly isCauseUnknown?: true } {
  const { node, start, end } = outage;
  if (hasReturnedWithNewId(outage, events)) {
    return {
      cause:
        "it stopped, and returned with an empty or a different data directory",
    };
  }
  const stall = events.find((event) =>
    event.node === node && isStallAt(event, start.timeMs) &&
    Number(event.fields["took_ms"]) >= GOSSIP_DELAY_MS
  );
  if (stall !== undefined) {
    const duration = formatDuration(Number(stall.fields["took_ms"]));
    return {
      cause:
        `its process stalled for at least ${duration} (paused, or starved of CPU)`,
    };
  }
  const processMs = startedMs.get(node) ?? -Infinity;
  const wasRestarted = end !== undefined &&
    processMs >= start.timeMs - GOSSIP_DELAY_MS &&
    processMs <= end.timeMs + GOSSIP_DELAY_MS;
  if (!wasRestarted) {
    return {
      cause: "its process, its machine or its network may have failed",
      isCauseUnknown: true,
    };
  }
  // A closed port shows that the network worked, so a shutdown would have been announced.
  const wasPortClosed = events.some((event) =>
    isRefusalBy(event, node) && event.timeMs <= start.timeMs &&
    event.timeMs >= start.timeMs - DETECTION_DELAY_MS &&
    !isRelinked(event, { events, untilMs: start.timeMs })
  );
  return wasPortClosed
    ? { cause: "its process ended without a shutdown, and was started again" }
    : {
      cause:
        "its process was restarted, but no log line shows whether it or its machine had failed, or it was cut off from the network",
      isCauseUnknown: true,
    };
}

/** Reports whether the node that logged a refused connection had a link to that peer again by `untilMs`. */
function isRelinked(
  refusal: TimelineEvent,
  { events, untilMs }: Pick<Timeline, "events"> & { readonly untilMs: number },
): boolean {
  return events.some(({ message, node, fields, timeMs }) =>
    message === LOG_MESSAGES.linked && node === refusal.node &&
    fields["peer"] === refusal.fields["peer"] && timeMs > refusal.timeMs &&
    timeMs <= untilMs
  );
}

/** Reports whether a second member with the name of a node was added soon after its return. */
function hasReturnedWithNewId(
  { node, end }: Outage,
  events: readonly TimelineEvent[],
): boolean {
  if (end === undefined) return false;
  const admissibleMs = findLeaderKnownMs(end, events);
  return events.some(({ message, fields, timeMs }) => {
    if (message !== LOG_MESSAGES.membersChanged) return false;
    const members = String(fields["members"]).split(", ");
    return timeMs >= end.timeMs - GOSSIP_DELAY_MS &&
      timeMs <= admissibleMs + GOSSIP_DELAY_MS &&
      members.includes(node) && members.includes(`${node} (learner)`);
  });
}

/** Returns the time of an event or, if its node had no leader then, that of the next election. */
function findLeaderKnownMs(
  { node, timeMs }: TimelineEvent,
  events: readonly TimelineEvent[],
): number {
  const { leaderChanged, steppedDown, campaigning } = LOG_MESSAGES;
  const kinds: string[] = [leaderChanged, steppedDown, campaigning];
  const own = events.filter((it) =>
    it.node === node && kinds.includes(it.message)
  );
  const last = own.findLast((it) => it.timeMs <= timeMs);
  if (last === undefined || last.message === leaderChanged) return timeMs;
  return own.find((it) => it.timeMs > timeMs && it.message === leaderChanged)
    ?.timeMs ?? timeMs;
}

function describeOutage(
  outage: Outage,
  timeline: Pick<Timeline, "events" | "startedMs">,
): Explanation {
  const { start, end } = outage;
  const evidence = end === undefined ? [start] : [start, end];
  // Gossip reports a failure some seconds after it began.
  const duration = end === undefined
    ? ""
    : ` for at least ${formatDuration(end.timeMs - start.timeMs)}`;
  const hasNewId = hasReturnedWithNewId(outage, timeline.events);
  if (start.message === MEMBER_LEFT && !hasNewId) {
    const absence = end === undefined
      ? "reported as having left"
      : isBrief(outage)
      ? "briefly reported as having left"
      : `away${duration}`;
    return {
      timeMs: start.timeMs,
      incident: `${outage.node} was ${absence}`,
      // Gossip reports both in the same way.
      cause: "it was shut down gracefully, or removed from the cluster",
      evidence,
    };
  }
  if (isOneSided(outage, timeline) && !hasNewId) {
    return {
      timeMs: start.timeMs,
      incident: `${
        listWitnesses(outage).join(" and ")
      } could not reach ${outage.node}${duration}`,
      cause: "either side may have been paused or cut off from the network",
      isCauseUnknown: true,
      evidence,
    };
  }
  const cause = findCause(outage, timeline);
  // A node that returns from a partition spreads its reports about the healthy nodes.
  if (isBrief(outage) && cause.isCauseUnknown) {
    return {
      timeMs: start.timeMs,
      incident:
        `${outage.node} was reported as failed, and responded within a second`,
      cause:
        "either it or the node that first reported it may have been cut off",
      isCauseUnknown: true,
      evidence,
    };
  }
  const verb = end === undefined ? "became" : "was";
  return {
    timeMs: start.timeMs,
    incident: `${outage.node} ${verb} unreachable${duration}`,
    ...cause,
    evidence,
  };
}

/**
 * Reports whether only one node, or only isolated ones, have reported the failure of a
 * process that kept running. An isolated node reports all others as failed.
 */
function isOneSided(
  { node, start, end, reports, hasIsolatedWitnesses, isSuperseded }: Outage,
  { startedMs }: Pick<Timeline, "startedMs">,
): boolean {
  const hasOneWitness = reports.every((report) => report.node === start.node);
  // Such a report does not show when the node was down, even if it has restarted since.
  if (isSuperseded || (hasOneWitness && hasIsolatedWitnesses)) return true;
  // A node that is unreachable now, or started later, may have been running at the time.
  const processMs = startedMs.get(node) ?? (end ? -Infinity : undefined);
  const hasStartedLater = end !== undefined && processMs !== undefined &&
    processMs > end.timeMs + GOSSIP_DELAY_MS;
  const mayHaveRun = hasStartedLater ||
    (processMs ?? Infinity) < start.timeMs - RESTART_DELAY_MS;
  return mayHaveRun && (hasIsolatedWitnesses || hasOneWitness);
}
