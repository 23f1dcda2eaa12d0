/** Finds the periods without a leader, and the nodes that were absent from them. */
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";

/** A Raft term and its leader. */
export interface LeaderTerm {
  readonly leader: string;
  readonly term: number;
  /** When the first node reported this leader. */
  readonly timeMs: number;
}

/** The messages that the gossip layer logs when a member's state changes. */
export const MEMBER_FAILED = "member failed";
export const MEMBER_LEFT = "member leave";
export const MEMBER_JOINED = "member join";
export const MEMBER_GONE_MESSAGES: ReadonlySet<string> = new Set([
  MEMBER_FAILED,
  MEMBER_LEFT,
]);
/** The longest time between the first sign of a failure and the report that the node is gone. */
export const DETECTION_DELAY_MS = 30_000;

/**
 * Returns the first event that shows that a term had lost its leader: the leader's
 * step-down, or else a campaign that lasted until the next election. A campaign alone
 * is weak evidence, because an isolated follower also campaigns. It counts only if it
 * succeeded, or if the leader was reported gone and the winner has no events from that time.
 */
export function findLeaderLoss(
  timeline: Timeline,
  { previous, current }: Record<"previous" | "current", LeaderTerm>,
): TimelineEvent | undefined {
  const during = timeline.events.filter(({ timeMs }) =>
    timeMs >= previous.timeMs && timeMs < current.timeMs
  );
  const stepDown = during.findLast(({ message, node }) =>
    message === LOG_MESSAGES.steppedDown && node === previous.leader
  );
  const isLeaderGone = (campaign: TimelineEvent) =>
    during.some(({ message, fields, timeMs }) =>
      MEMBER_GONE_MESSAGES.has(message) &&
      fields["member"] === previous.leader &&
      Math.abs(timeMs - campaign.timeMs) <= DETECTION_DELAY_MS
    );
  const hasFoundLeader = (campaign: TimelineEvent) =>
    during.some(({ message, node, timeMs }) =>
      message === LOG_MESSAGES.leaderChanged && node === campaign.node &&
      timeMs > campaign.timeMs
    );
  const witnessedMs = findWitnessedMs(timeline, current.leader);
  return stepDown ??
    during.find((event) =>
      event.message === LOG_MESSAGES.campaigning && !hasFoundLeader(event) &&
      (event.node === current.leader ||
        event.timeMs < witnessedMs && isLeaderGone(event))
    );
}

/** Returns the time from which the timeline has all events of a node, or Infinity. */
export function findWitnessedMs(
  { events, startedMs }: Timeline,
  node: string,
): number {
  const firstMs = events.find((event) => event.node === node)?.timeMs;
  return Math.max(firstMs ?? Infinity, startedMs.get(node) ?? Infinity);
}

/** Returns the latest departure of each node, unless the node was back by `atMs`. */
export function findDepartures(
  events: readonly TimelineEvent[],
  atMs: number,
): TimelineEvent[] {
  const departures = new Map<unknown, TimelineEvent>();
  for (const event of events) {
    const { message, fields: { member }, timeMs } = event;
    if (MEMBER_GONE_MESSAGES.has(message)) departures.set(member, event);
    else if (message === MEMBER_JOINED && timeMs <= atMs) {
      departures.delete(member);
    }
  }
  return [...departures.values()];
}

/**
 * Describes the departures that one node has reported: "a was shut down, and c lost
 * contact with b". The reporter may be the node that was cut off.
 */
export function describeDepartures(
  departures: readonly TimelineEvent[],
): string {
  const [left = [], failed = []] = [MEMBER_LEFT, MEMBER_FAILED].map((kind) =>
    departures.filter(({ message }) => message === kind)
      .map(({ fields }) => String(fields["member"]))
  );
  return [
    ...left.length === 0 ? [] : [`${formatNodesWithVerb(left)} shut down`],
    ...failed.length === 0
      ? []
      : [`${departures[0]!.node} lost contact with ${failed.join(" and ")}`],
  ].join(", and ");
}

/** Formats nodes as the subject of a sentence: "b was" or "b and c were". */
export function formatNodesWithVerb(nodes: readonly string[]): string {
  return `${nodes.join(" and ")} ${nodes.length === 1 ? "was" : "were"}`;
}
