/**
 * Describes a change of leader and the period without a leader before it, as far as the
 * remaining events show them. `election_causes.ts` infers why the leader changed.
 */
import { majority } from "../../../core/raft/quorum.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { SECOND_MS } from "../../../core/timing/time.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import {
  type CauseWithEvidence,
  detectLostMajority,
  findCause,
  findOtherNodes,
  isStallAt,
  type LeaderChange,
} from "./election_causes.ts";
import type { Explanation } from "./explanation.ts";
import {
  describeDepartures,
  findDepartures,
  findWitnessedMs,
  type LeaderTerm,
} from "./leaderless_periods.ts";
import type { TimelineEvent } from "./timeline.ts";

/** The shortest period without a leader that is an incident of its own. */
const LEADERLESS_MIN_MS = 5_000;
/** The earliest term that can have a leader. The first configuration takes term 1. */
const FIRST_TERM = 2;

/** Explains an election, and the period without a leader before it if that was long. */
export function explainLeaderChange(change: LeaderChange): Explanation[] {
  const { current, loss } = change;
  if (loss === undefined || current.timeMs - loss.timeMs < LEADERLESS_MIN_MS) {
    return [explainElection(change)];
  }
  if (mayHaveMissedLeader(change, loss)) {
    return [explainOwnView(change, loss), explainUnlinkedElection(change)];
  }
  return [{
    timeMs: loss.timeMs,
    incident: `the cluster had no leader for ${
      formatDuration(current.timeMs - loss.timeMs)
    }`,
    ...findLeaderlessCause(change, loss),
  }, explainElection(change)];
}

/**
 * Explains the election of the earliest term in the events, unless it has formed the cluster.
 * Only the winner's own event proves an election: a follower also logs an old leader.
 */
export function explainEarliestElection(
  { leader, term }: LeaderTerm,
  events: readonly TimelineEvent[],
): Explanation[] {
  const win = events.find(({ node, message, fields }) =>
    node === leader && message === LOG_MESSAGES.leaderChanged &&
    Number(fields["term"]) === term
  );
  if (win === undefined || term <= FIRST_TERM) return [];
  // A sole voter elects itself while it opens its log.
  const starts = events.filter(({ message, timeMs }) =>
    message === LOG_MESSAGES.openedLog && timeMs <= win.timeMs + SECOND_MS
  );
  const start = starts.find(({ node }) => node === leader);
  if (start?.fields["last_index"] === 0) return [];
  const names = starts.map(({ node }) => node).sort().join(" and ");
  return [{
    timeMs: win.timeMs,
    incident: `${leader} was elected (term ${term})`,
    cause: start === undefined
      ? "the log lines do not reach back to the previous leader"
      : `${names} started, and found no leader. Only the agents' logs show what happened before`,
    ...start === undefined && { isCauseUnknown: true },
    evidence: [...starts, win].sort((a, b) => a.timeMs - b.timeMs),
  }];
}

/** Explains an election, and names the winner's predecessor if it is known. */
function explainElection(change: LeaderChange): Explanation {
  const { previous, current: { leader, term, timeMs } } = change;
  // A node that resumes may report a term that has already ended.
  if (previous.timeMs > timeMs || mayHaveSkippedLeader(change)) {
    return explainUnlinkedElection(change);
  }
  const isLate = isReportedLate(change);
  const event = previous.leader === leader
    ? `${isLate ? "had been" : "was"} elected again`
    : `${isLate ? "had taken" : "took"} over from ${previous.leader}`;
  return {
    timeMs,
    incident: `${leader} ${event}${
      isLate ? " by this time" : ""
    } (term ${term})`,
    ...findCause(change),
  };
}

/**
 * Reports whether another node may have led in the terms between two known leaders. Only
 * the earlier leader remembers its term, and it may have been paused while they passed.
 */
function mayHaveSkippedLeader(change: LeaderChange): boolean {
  const { previous, current, loss } = change;
  if (current.term === previous.term + 1) return false;
  if (current.leader === previous.leader) return false;
  const hasNoticedLoss = loss?.message === LOG_MESSAGES.steppedDown &&
    loss.fields["reason"] !== "higher_term";
  return !hasNoticedLoss &&
    listReports(change, previous.term).every(({ node }) =>
      node === previous.leader
    );
}

/** Reports whether the first report of an election is from a node that had just resumed. */
function isReportedLate(change: LeaderChange): boolean {
  const { current, timeline } = change;
  if (hasWinnerEvents(change)) return false;
  const [report] = listReports(change, current.term);
  return timeline.events.some((event) =>
    event.node === report?.node && isStallAt(event, current.timeMs)
  );
}

/** Reports whether the events of the winner reach back to its election. */
function hasWinnerEvents(change: LeaderChange): boolean {
  const { leader, term } = change.current;
  return listReports(change, term).some(({ node }) => node === leader);
}

/** Returns the events in which nodes reported the leader of a term, oldest first. */
function listReports(
  { timeline }: LeaderChange,
  term: number,
): TimelineEvent[] {
  return timeline.events.filter(({ message, fields }) =>
    message === LOG_MESSAGES.leaderChanged && Number(fields["term"]) === term
  );
}

/** Explains an election that the events do not link to the previous known leader. */
function explainUnlinkedElection(change: LeaderChange): Explanation {
  const { previous, current: { leader, term, timeMs } } = change;
  const unexplained = { timeMs, isCauseUnknown: true, evidence: [] } as const;
  if (hasWinnerEvents(change)) {
    return {
      ...unexplained,
      incident: `${leader} was elected (term ${term})`,
      cause:
        `no log line shows what happened between term ${previous.term}, which ${previous.leader} led, and this election`,
    };
  }
  const [report] = listReports(change, term);
  return {
    ...unexplained,
    incident: `${report?.node} learned that ${leader} leads (term ${term})`,
    cause: `the log lines of ${leader} from that time cannot be read`,
  };
}

/**
 * Reports whether other nodes may have had a leader after `loss`, of which no event remains.
 * The node that logged the loss may have been cut off, and have learned of the leader late.
 */
function mayHaveMissedLeader(
  { previous, current, timeline }: LeaderChange,
  loss: TimelineEvent,
): boolean {
  if (findWitnessedMs(timeline, current.leader) <= loss.timeMs) return false;
  const startedMs = timeline.startedMs.get(current.leader) ?? Infinity;
  // A process that started in between cannot have won earlier, but its predecessor can.
  return startedMs <= loss.timeMs || startedMs > current.timeMs ||
    current.term > previous.term + 1;
}

/** Explains a period without a leader as the view of the node that logged it. */
function explainOwnView(
  change: LeaderChange,
  loss: TimelineEvent,
): Explanation {
  const { current, timeline } = change;
  const departures = listOwnDepartures(change, loss);
  const absence = departures.length === 0
    ? "the"
    : `${describeDepartures(departures)}. The`;
  const end = timeline.events.find(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.leaderChanged && node === loss.node &&
    timeMs >= current.timeMs
  );
  const duration = formatDuration((end ?? current).timeMs - loss.timeMs);
  return {
    timeMs: loss.timeMs,
    incident: `${loss.node} knew no leader for ${
      end === undefined ? "at least " : ""
    }${duration}`,
    cause:
      `${absence} log lines of ${current.leader} from that time cannot be read, so other nodes may have had a leader`,
    ...departures.length === 0 && { isCauseUnknown: true },
    evidence: [...departures, loss],
  };
}

/** Returns the departures that the node of `loss` reported before the next election. */
function listOwnDepartures(
  { current, nearbyEvents }: LeaderChange,
  loss: TimelineEvent,
): TimelineEvent[] {
  // In a partition each side reports the other as failed, so use one node's view.
  const reports = nearbyEvents.filter(({ node, timeMs }) =>
    node === loss.node && timeMs < current.timeMs
  );
  return findDepartures(reports, loss.timeMs);
}

/** Returns the reason why no leader was elected after `loss`. */
function findLeaderlessCause(
  change: LeaderChange,
  loss: TimelineEvent,
): CauseWithEvidence {
  const departures = listOwnDepartures(change, loss);
  const nodeCount = 1 + findOtherNodes(change).size;
  if (nodeCount - departures.length < majority(nodeCount)) {
    const cause = `${
      describeDepartures(departures)
    }: ${loss.node} had no majority`;
    return { cause, evidence: [...departures, loss] };
  }
  return detectLostMajority(change) ?? {
    cause: loss.fields["reason"] === "quorum_lost"
      ? `${loss.node} could not reach a majority, but no log line shows why`
      : "no log line shows that a majority of the nodes was down",
    isCauseUnknown: true,
    evidence: [loss],
  };
}
