/** Lists the incidents in the merged log events of all nodes, with their probable causes. */
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import {
  describeDepartures,
  findDepartures,
  type LeaderTerm,
} from "./leaderless_periods.ts";
import { explainOutages, omitStaleDepartures } from "./outage_explanations.ts";
import { explainDeletions } from "./change_explanations.ts";
import { explainStorage } from "./storage_explanations.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";
import type { Explanation } from "./explanation.ts";
import { toLeaderChange } from "./election_causes.ts";
import {
  explainEarliestElection,
  explainLeaderChange,
} from "./leader_change_explanations.ts";
import {
  explainClockSteps,
  explainRejectedAppends,
  explainStalls,
  omitStalledSyncs,
} from "./node_explanations.ts";

export type { Explanation };

/** Returns an explanation for each incident in the timeline, oldest first. */
export function explain(merged: Timeline): Explanation[] {
  const events = omitStaleDepartures(omitStalledSyncs(merged.events));
  const timeline = { ...merged, events };
  const terms = findLeaderTerms(timeline.events);
  const changes = terms.flatMap((term, n) => {
    const previous = terms[n - 1];
    return previous === undefined
      ? explainEarliestElection(term, timeline.events)
      : explainLeaderChange(
        toLeaderChange({ previous, current: term }, timeline),
      );
  });
  const explained = new Set(changes.flatMap(({ evidence }) => evidence));
  const stalls = explainStalls(timeline.events).filter(({ evidence }) =>
    !evidence.some((event) => explained.has(event))
  );
  const elections = [...changes, ...explainMissingLeader(timeline.events)];
  return [
    ...elections,
    ...explainRejectedAppends(timeline.events),
    ...stalls,
    ...explainClockSteps(timeline.events),
    ...explainOutages(timeline, elections),
    ...explainStorage(timeline.events),
    ...explainDeletions(timeline.events),
  ]
    .sort((a, b) => a.timeMs - b.timeMs);
}

/** Explains an election that has no winner yet. Other elections are leader changes. */
function explainMissingLeader(events: readonly TimelineEvent[]): Explanation[] {
  const lastChange = events.findLastIndex(({ message }) =>
    message === LOG_MESSAGES.leaderChanged
  );
  const laterEvents = events.slice(lastChange + 1);
  const campaign = laterEvents.find(({ message }) =>
    message === LOG_MESSAGES.campaigning
  );
  if (campaign === undefined) return [];
  // In a partition each side reports the other as failed, so use one node's view.
  const reports = laterEvents.filter(({ node }) => node === campaign.node);
  const departures = findDepartures(reports, campaign.timeMs);
  return [{
    timeMs: campaign.timeMs,
    incident:
      `${campaign.node} stood for election, and has not reported a leader since`,
    cause: departures.length === 0
      ? "no log line shows one; `proglog status` shows which nodes are missing"
      : describeDepartures(departures),
    ...(departures.length === 0 && { isCauseUnknown: true }),
    evidence: [campaign, ...departures],
  }];
}

/**
 * Returns the leader of each term, in term order. Several nodes log the same
 * election; the earliest event is used.
 */
function findLeaderTerms(events: readonly TimelineEvent[]): LeaderTerm[] {
  const byTerm = new Map<number, LeaderTerm>();
  const names = mapNodeNames(events);
  for (const { message, fields, timeMs } of events) {
    if (message !== LOG_MESSAGES.leaderChanged) continue;
    const term = Number(fields["term"]);
    if (byTerm.has(term)) continue;
    const leader = names.get(fields["leader_id"]) ?? String(fields["leader"]);
    byTerm.set(term, { term, timeMs, leader });
  }
  return [...byTerm.values()].sort((a, b) => a.term - b.term);
}

/**
 * Maps node IDs to names. A node logs a leader's ID in place of its name until
 * gossip supplies the name.
 */
function mapNodeNames(events: readonly TimelineEvent[]): Map<unknown, string> {
  const names = new Map<unknown, string>();
  for (const { message, node, fields } of events) {
    const { leader, leader_id, node_id } = fields;
    if (message === LOG_MESSAGES.openedLog) names.set(node_id, node);
    else if (leader_id !== undefined && leader !== leader_id) {
      names.set(leader_id, String(leader));
    }
  }
  return names;
}
