/**
 * Describes a change of leader and the period without a leader before it, as far as the
 * remaining events show them. `election_causes.ts` infers why the leader changed.
 */
import { majority } from "../../../core/raft/quorum.ts";
import { formatDuration } from "../../../core/text/units.ts";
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
} from "./leaderless_periods.ts";
import type { TimelineEvent } from "./timeline.ts";

/** The shortest period without a leader that is an incident of its own. */
const LEADERLESS_MIN_MS = 5_000;

/** Explains an election, and the period without a leader before it if that was long. */
export function explainLeaderChange(change: LeaderChange): Explanation[] {
  const { previous, current, loss } = change;
  const incident = previous.leader === current.leader
    ? `${current.leader} was elected again (term ${current.term})`
    : `${current.leader} took over from ${previous.leader} (term ${current.term})`;
  const election = { timeMs: current.timeMs, incident, ...findCause(change) };
  if (loss === undefined || current.timeMs - loss.timeMs < LEADERLESS_MIN_MS) {
    return [election];
  }
  if (mayHaveMissedLeader(change, loss)) return explainOwnView(change, loss);
  return [{
    timeMs: loss.timeMs,
    incident: `the cluster had no leader for ${
      formatDuration(current.timeMs - loss.timeMs)
    }`,
    ...findLeaderlessCause(change, loss),
  }, election];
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

/** Explains a period without a leader, and its end, as the view of the node that logged it. */
function explainOwnView(
  change: LeaderChange,
  loss: TimelineEvent,
): Explanation[] {
  const { current, nearbyEvents } = change;
  const departures = listOwnDepartures(change, loss);
  const gap = `log lines of ${current.leader} from that time cannot be read`;
  const absence = departures.length === 0
    ? "the"
    : `${describeDepartures(departures)}. The`;
  const report = nearbyEvents.find(({ message, fields }) =>
    message === LOG_MESSAGES.leaderChanged &&
    Number(fields["term"]) === current.term
  );
  return [{
    timeMs: loss.timeMs,
    incident: `${loss.node} knew no leader for ${
      formatDuration(current.timeMs - loss.timeMs)
    }`,
    cause: `${absence} ${gap}, so other nodes may have had a leader`,
    ...departures.length === 0 && { isCauseUnknown: true },
    evidence: [...departures, loss],
  }, {
    timeMs: current.timeMs,
    incident: `${
      report?.node ?? loss.node
    } learned that ${current.leader} leads (term ${current.term})`,
    cause: `the ${gap}`,
    isCauseUnknown: true,
    evidence: [],
  }];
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
    cause: "no log line shows that a majority of the nodes was down",
    isCauseUnknown: true,
    evidence: [loss],
  };
}
