/** Infers the cause of a change of leader. It states a cause only with evidence. */
import { majority } from "../../../core/raft/quorum.ts";
import { formatDuration } from "../../../core/text/units.ts";
import {
  formatLostContactReason,
  formatTransferReason,
  LOG_MESSAGES,
} from "../../../net/telemetry/log_messages.ts";
import {
  describeDepartures,
  findDepartures,
  findLeaderLoss,
  formatNodesWithVerb,
  type LeaderTerm,
  MEMBER_FAILED,
  MEMBER_GONE_MESSAGES,
  MEMBER_JOINED,
  MEMBER_LEFT,
} from "./leaderless_periods.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";
import type { Explanation } from "./explanation.ts";
import {
  isDiskRejection,
  parseRejection,
  SLOW_SYNC_THRESHOLD_MS,
} from "./node_explanations.ts";

/** How far before the loss of a leader to search for the events that caused it. */
const LOOKBACK_MS = 30_000;
/**
 * How far after an election to search for reports of earlier problems. The search for a
 * stall has no limit, because a process logs it only when it resumes.
 */
const LOOKAHEAD_MS = 30_000;
/** The longest time from an election to the departure that is taken for its cause. */
const LEAVE_DELAY_MS_MAX = 2_000;
/** The longest time from an election to a refused connection that shows its cause. */
const REFUSAL_DELAY_MS_MAX = 500;
/**
 * Tolerance for clock skew and logging delay when matching an event to an
 * election.
 */
const TOLERANCE_MS = 5_000;
/** The longest time between a stall and the logged time of an event that it has caused. */
const STALL_EFFECT_MS = 2_000;
/** How far from an election a brief stall or a slow sync is evidence of overload. */
const OVERLOAD_WINDOW_MS = 10_000;
const MEMBER_SEEN_RUNNING_MESSAGES: ReadonlySet<string> = new Set([
  MEMBER_JOINED,
  "member update",
  MEMBER_LEFT,
]);

/** A leader change, with the events around it. */
export interface LeaderChange {
  readonly previous: LeaderTerm;
  readonly current: LeaderTerm;
  /** The first event that shows that the previous term had lost its leader. */
  readonly loss: TimelineEvent | undefined;
  /**
   * The events from shortly before the loss until shortly after the election, and the
   * earlier departures of the nodes that the old leader still lacked.
   */
  readonly surroundingEvents: readonly TimelineEvent[];
  /** The events around the election that can be evidence of its cause. */
  readonly nearbyEvents: readonly TimelineEvent[];
  readonly timeline: Timeline;
}

/** Collects the events around a change of leader. */
export function toLeaderChange(
  terms: Pick<LeaderChange, "previous" | "current">,
  timeline: Timeline,
): LeaderChange {
  const { previous, current } = terms;
  const loss = findLeaderLoss(timeline, terms);
  const fromMs = Math.max(
    previous.timeMs,
    (loss ?? current).timeMs - LOOKBACK_MS,
  );
  const surroundingEvents = [
    ...listEarlierDepartures(timeline, loss, fromMs),
    ...timeline.events.filter(({ timeMs }) =>
      timeMs >= fromMs && timeMs <= current.timeMs + LOOKAHEAD_MS
    ),
  ];
  const change = { previous, current, loss, surroundingEvents, timeline };
  const nearbyEvents = surroundingEvents.filter((event) =>
    event.timeMs <= current.timeMs || isLateReport(event, change)
  );
  return { ...change, nearbyEvents };
}

/**
 * Returns the departures before `beforeMs` of the nodes that a leader still lacked when it
 * lost its quorum. It omits a node that is not running now, which may have been removed.
 */
function listEarlierDepartures(
  { events, startedMs }: Timeline,
  loss: TimelineEvent | undefined,
  beforeMs: number,
): TimelineEvent[] {
  if (loss?.fields["reason"] !== "quorum_lost") return [];
  const reports = events.filter(({ node, timeMs }) =>
    node === loss.node && timeMs <= loss.timeMs
  );
  return findDepartures(reports, loss.timeMs).filter(({ fields, timeMs }) =>
    timeMs < beforeMs && startedMs.has(String(fields["member"]))
  );
}

/**
 * Reports whether an event that was logged after an election can describe something that
 * began before it. A stall, a sync and a transfer are logged when they end, gossip needs
 * time to detect a failure, and an old leader may be the last to learn of the election.
 */
function isLateReport(
  { message, node, fields, timeMs }: TimelineEvent,
  { previous, current, surroundingEvents }: Omit<LeaderChange, "nearbyEvents">,
): boolean {
  if (
    message === LOG_MESSAGES.processStalled ||
    message === LOG_MESSAGES.slowSyncs
  ) {
    return timeMs - Number(fields["took_ms"] ?? fields["last_ms"]) <=
      current.timeMs;
  }
  if (timeMs > current.timeMs + TOLERANCE_MS) return false;
  // The winner was leading by then, so its own step-down or departure is a new incident.
  const isReplaced = previous.leader !== current.leader;
  if (message === MEMBER_LEFT) {
    return isReplaced && fields["member"] === previous.leader;
  }
  if (message !== LOG_MESSAGES.steppedDown) return true;
  const hasLedAgain = surroundingEvents.some((event) =>
    event.message === LOG_MESSAGES.leaderChanged && event.timeMs <= timeMs &&
    event.fields["leader"] === node &&
    Number(event.fields["term"]) >= current.term
  );
  return !hasLedAgain;
}

/** The cause of an incident, and the events that show it. */
export type CauseWithEvidence = Pick<
  Explanation,
  "cause" | "isCauseUnknown" | "evidence"
>;

/**
 * Returns the first cause that matches. Deliberate changes are tried first,
 * then failures. Each needs evidence; the fallback says that there is none.
 */
export function findCause(change: LeaderChange): CauseWithEvidence {
  return detectDeliberateChange(change) ?? detectArchiveProblem(change) ??
    detectExpiredCertificate(change) ?? detectRejectedCertificate(change) ??
    detectCrash(change) ??
    detectMissingEvents(change) ?? detectHandover(change) ??
    detectLostMajority(change) ?? detectDiskProblem(change) ??
    detectStall(change) ??
    detectClosedLink(change) ??
    describeLostContact(change);
}

/**
 * Detects a deliberate change: a transfer, a drain, a removal or a graceful
 * shutdown.
 */
function detectDeliberateChange(
  change: LeaderChange,
): CauseWithEvidence | undefined {
  const { previous, current, nearbyEvents } = change;
  const oldLeader = previous.leader;
  // A call that failed, or after which the same node led, has moved nothing.
  const adminEvents = nearbyEvents.filter(({ message, fields }) =>
    message === LOG_MESSAGES.adminCall && oldLeader !== current.leader &&
    (fields["outcome"] ?? "done") === "done"
  );
  const request = findRequest(adminEvents, change);
  if (request !== undefined) {
    const { act, subject } = request.fields;
    const cause = act === "Drain"
      ? `${subject} drained ${oldLeader}`
      : `${subject} transferred leadership`;
    return { cause, evidence: [request] };
  }
  const removalEvent = nearbyEvents.find(({ message, node, fields }) =>
    node === oldLeader && message === LOG_MESSAGES.steppedDown &&
    fields["reason"] === "removed"
  );
  if (removalEvent !== undefined) {
    return {
      cause: `${oldLeader} was removed from the cluster`,
      evidence: [...adminEvents, removalEvent],
    };
  }
  // If the old leader led again before it left, its departure caused a later election.
  const comeback = nearbyEvents.find(({ message, fields }) =>
    message === LOG_MESSAGES.leaderChanged && fields["leader"] === oldLeader &&
    Number(fields["term"]) > current.term
  );
  const leaveEvent = nearbyEvents.find(({ message, fields, timeMs }) =>
    timeMs < (comeback?.timeMs ?? Infinity) &&
    message === MEMBER_LEFT && fields["member"] === oldLeader
  );
  if (leaveEvent === undefined) return undefined;
  // A leader that shuts down leaves right after its handover.
  const delayMs = leaveEvent.timeMs - current.timeMs;
  if (delayMs > 0 && hasLostContact(change)) return undefined;
  const evidence = [leaveEvent];
  if (delayMs <= LEAVE_DELAY_MS_MAX) {
    // The old leader's log, which is lost, would tell whether an operator had asked for it.
    const handover = delayMs > 0 && findHandoverRequest(change)
      ? " handed over leadership, and then"
      : "";
    return {
      cause: `${oldLeader}${handover} was shut down gracefully`,
      evidence,
    };
  }
  const cause = `${oldLeader} was shut down ${
    formatDuration(delayMs)
  } later, which may be unrelated`;
  return { cause, isCauseUnknown: true, evidence };
}

/**
 * Returns the transfer or the drain among `calls` that caused an election. A call is
 * logged when it completes, so it belongs to the election that is closest in time.
 */
function findRequest(
  calls: readonly TimelineEvent[],
  change: LeaderChange,
): TimelineEvent | undefined {
  if (hasLostContact(change)) return undefined;
  const { previous, current, surroundingEvents } = change;
  const next = surroundingEvents.find(({ message, fields }) =>
    message === LOG_MESSAGES.leaderChanged &&
    Number(fields["term"]) > current.term
  );
  const getDistanceMs = ({ timeMs }: TimelineEvent): number =>
    Math.abs(timeMs - current.timeMs);
  const requests = calls.filter((call) => {
    const { node, fields, timeMs } = call;
    if (fields["act"] === "Drain") {
      return node === previous.leader && !fields["end"];
    }
    const distanceMaxMs = Math.min(
      TOLERANCE_MS,
      Math.abs(timeMs - previous.timeMs),
      Math.abs(timeMs - (next?.timeMs ?? Infinity)),
    );
    return fields["act"] === "TransferLeader" &&
      getDistanceMs(call) <= distanceMaxMs;
  });
  return requests.sort((a, b) => getDistanceMs(a) - getDistanceMs(b))[0];
}

/** Reports whether the winner stood for election unasked, because the old leader was silent. */
function hasLostContact(
  { previous, current, nearbyEvents }: LeaderChange,
): boolean {
  const campaign = nearbyEvents.findLast(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.campaigning && node === current.leader &&
    timeMs <= current.timeMs
  );
  return campaign?.fields["reason"] ===
    formatLostContactReason(previous.leader);
}

/** Detects a transfer by a leader that could not use the archive. */
function detectArchiveProblem(
  { previous, current, nearbyEvents }: LeaderChange,
): CauseWithEvidence | undefined {
  const transfer = nearbyEvents.find(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.transferringForArchive &&
    node === previous.leader &&
    Math.abs(timeMs - current.timeMs) <= TOLERANCE_MS
  );
  return transfer && {
    cause: `${previous.leader} could not use the archive`,
    evidence: [transfer],
  };
}

/** Detects a transfer by a leader whose certificate had expired. */
function detectExpiredCertificate(
  { previous, current, nearbyEvents }: LeaderChange,
): CauseWithEvidence | undefined {
  const transfer = nearbyEvents.find(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.transferredForCertificate &&
    node === previous.leader &&
    Math.abs(timeMs - current.timeMs) <= TOLERANCE_MS
  );
  return transfer &&
    {
      cause: `a certificate of ${previous.leader} expired`,
      evidence: [transfer],
    };
}

/** Detects that the old leader runs, but that its certificate hides its events. */
function detectRejectedCertificate(
  { previous: { leader }, timeline }: LeaderChange,
): CauseWithEvidence | undefined {
  if (!timeline.rejectedNodes?.includes(leader)) return undefined;
  const cause =
    `${leader} is running, but its certificate is rejected, so its log lines from that time cannot be read`;
  return { cause, isCauseUnknown: true, evidence: [] };
}

/** Detects that a node closed a link whose certificate it no longer trusted. */
function detectClosedLink(
  { current, nearbyEvents }: LeaderChange,
): CauseWithEvidence | undefined {
  const closing = nearbyEvents.find(({ message, timeMs }) =>
    message === LOG_MESSAGES.closedUntrustedLink && timeMs <= current.timeMs &&
    timeMs >= current.timeMs - TOLERANCE_MS
  );
  return closing && {
    cause: `${closing.node} ${closing.message}: ${closing.fields["reason"]}`,
    evidence: [closing],
  };
}

/**
 * Detects that the old leader was killed, crashed or lost power. Its own events
 * are then lost, so the evidence comes from the other nodes. Only a new process
 * proves that the old one has ended, and only a refused connection or a start before the
 * election proves that it had ended by then.
 */
function detectCrash(change: LeaderChange): CauseWithEvidence | undefined {
  const { previous, current, nearbyEvents, timeline } = change;
  const oldLeader = previous.leader;
  if (!hasExited(oldLeader, { atMs: previous.timeMs, current, timeline })) {
    return undefined;
  }
  const evidence = nearbyEvents.filter(({ message, fields, timeMs }) =>
    message === LOG_MESSAGES.campaigning && timeMs <= current.timeMs ||
    message === MEMBER_FAILED && fields["member"] === oldLeader
  );
  // A leader that has handed over was running at the election, whatever happened later.
  if (findHandoverRequest(change) !== undefined) return undefined;
  const startedMs = timeline.startedMs.get(oldLeader);
  if (startedMs === undefined) {
    const cause =
      `${oldLeader} stopped responding and is unreachable now, so the cause is not known: its process may have ended or be paused, or its machine or network may have failed`;
    return { cause, evidence };
  }
  const refusal = findRefusal(change);
  if (refusal === undefined && startedMs > current.timeMs) return undefined;
  // The time of the exit is unknown, and the election may have been much later.
  const restart = startedMs > current.timeMs
    ? `${formatDuration(startedMs - current.timeMs)} after`
    : "before";
  return {
    cause:
      `the process of ${oldLeader} ended without a shutdown (killed, crashed, or its machine failed); its current process started ${restart} the election`,
    evidence: refusal === undefined ? evidence : [refusal, ...evidence],
  };
}

/** Returns the event in which a node found the old leader's port closed before the election. */
function findRefusal(
  { previous, current, nearbyEvents }: LeaderChange,
): TimelineEvent | undefined {
  return nearbyEvents.findLast((event) =>
    isRefusalBy(event, previous.leader) &&
    event.timeMs <= current.timeMs + REFUSAL_DELAY_MS_MAX
  );
}

/** Reports whether an event says that the port of `peer` was closed. */
export function isRefusalBy(
  { message, fields }: TimelineEvent,
  peer: string,
): boolean {
  return message === LOG_MESSAGES.linkFailed && fields["peer"] === peer &&
    String(fields["reason"]).includes("the connection was refused");
}

/**
 * Reports whether the process that ran on `node` at `atMs` exited around the
 * time of the election. A process that was seen alive afterwards must have
 * exited later.
 */
function hasExited(
  node: string,
  { atMs, current, timeline }: Pick<LeaderChange, "current" | "timeline"> & {
    readonly atMs: number;
  },
): boolean {
  const startedMs = timeline.startedMs.get(node) ?? Infinity;
  if (startedMs <= atMs) return false;
  // The start time is an estimate, but all events of a node are from its current process.
  const firstEvent = timeline.events.find((event) => event.node === node);
  if (firstEvent !== undefined && firstEvent.timeMs <= atMs) return false;
  // The winner was running, so a process that started later says nothing about it.
  if (node === current.leader && startedMs > current.timeMs) return false;
  return !timeline.events.some(({ message, fields, timeMs }) =>
    timeMs > current.timeMs + TOLERANCE_MS && timeMs < startedMs &&
    (message === LOG_MESSAGES.leaderChanged && fields["leader"] === node ||
      MEMBER_SEEN_RUNNING_MESSAGES.has(message) && fields["member"] === node)
  );
}

/**
 * Detects that the old leader's events from the time of the election are no
 * longer available, so that the cause cannot be determined.
 */
function detectMissingEvents(
  { previous, current, timeline }: LeaderChange,
): CauseWithEvidence | undefined {
  const oldLeader = previous.leader;
  const oldestEvent = timeline.events.find(({ node }) => node === oldLeader);
  if (oldestEvent !== undefined && oldestEvent.timeMs <= current.timeMs) {
    return undefined;
  }
  const startedMs = timeline.startedMs.get(oldLeader);
  if (startedMs === undefined) {
    const cause =
      `${oldLeader} is unreachable now, so its log lines from that time cannot be read`;
    return { cause, isCauseUnknown: true, evidence: [] };
  }
  return {
    cause: startedMs <= current.timeMs
      ? `${oldLeader} was running, but its log lines from that time are no longer kept`
      : `${oldLeader} has been restarted since, so its log lines from that time are lost`,
    isCauseUnknown: true,
    evidence: [],
  };
}

/** Detects that the old leader asked the winner to take over while it had a majority. */
function detectHandover(change: LeaderChange): CauseWithEvidence | undefined {
  const request = findHandoverRequest(change);
  if (request === undefined) return undefined;
  // A leader that loses its majority also asks a voter to take over.
  const reason = change.loss?.fields["reason"];
  if (reason === "quorum_lost" || reason === "quorum_late") return undefined;
  return detectDiskProblem(change) ?? {
    cause:
      `${change.previous.leader} handed over leadership, and no log line shows why`,
    isCauseUnknown: true,
    evidence: [request],
  };
}

/** Returns the event in which the winner stood for election at the old leader's request. */
function findHandoverRequest(
  { previous, current, nearbyEvents }: LeaderChange,
): TimelineEvent | undefined {
  return nearbyEvents.find(({ message, node, fields, timeMs }) =>
    message === LOG_MESSAGES.campaigning && node === current.leader &&
    fields["reason"] === formatTransferReason(previous.leader) &&
    Math.abs(timeMs - current.timeMs) <= TOLERANCE_MS
  );
}

/**
 * Detects that the old leader lost its majority because other nodes were down
 * or stalled.
 */
export function detectLostMajority(
  change: LeaderChange,
): CauseWithEvidence | undefined {
  const oldLeader = change.previous.leader;
  const nodes = findOtherNodes(change);
  const { description, evidence, count } = findUnavailableNodes(
    change,
    nodes,
  );
  const availableCount = 1 + nodes.size - count;
  return availableCount >= majority(1 + nodes.size)
    ? undefined
    : { cause: `${description}: ${oldLeader} had no majority`, evidence };
}

/**
 * Finds the members of `nodes` that were shut down, down or stalled when the old leader
 * stepped down.
 */
function findUnavailableNodes(
  change: LeaderChange,
  nodes: ReadonlySet<string>,
) {
  const { current, loss, nearbyEvents, timeline } = change;
  const stepDowns = loss?.message === LOG_MESSAGES.steppedDown ? [loss] : [];
  const atMs = stepDowns[0]?.timeMs ?? current.timeMs;
  const departures = findDepartures(nearbyEvents, atMs);
  const getMember = ({ fields }: TimelineEvent) => String(fields["member"]);
  const shutdowns = departures.filter((event) =>
    event.message === MEMBER_LEFT && nodes.has(getMember(event))
  );
  const others = nodes.difference(new Set(shutdowns.map(getMember)));
  const downNodes = [...others].filter((node) =>
    hasExited(node, { atMs, current, timeline }) &&
    (departures.some((event) => getMember(event) === node) ||
      (timeline.startedMs.get(node) ?? Infinity) <=
        current.timeMs + TOLERANCE_MS)
  );
  const stalls = timeline.events.filter((event) =>
    others.has(event.node) && !downNodes.includes(event.node) &&
    isStallAt(event, atMs)
  );
  const stalledNodes = [...new Set(stalls.map(({ node }) => node))];
  const description = [
    ...shutdowns.length === 0 ? [] : [describeDepartures(shutdowns)],
    ...downNodes.length === 0
      ? []
      : [`${formatNodesWithVerb(downNodes)} down or cut off`],
    ...stalledNodes.length === 0
      ? []
      : [`${stalledNodes.join(" and ")} stalled`],
  ].join(", and ");
  const failures = departures.filter((it) => downNodes.includes(getMember(it)));
  return {
    description,
    evidence: [...shutdowns, ...stepDowns, ...failures, ...stalls],
    count: shutdowns.length + downNodes.length + stalledNodes.length,
  };
}

/**
 * Returns the nodes other than the old leader: those reachable now, and those
 * that failed or left around the election.
 */
export function findOtherNodes(change: LeaderChange): ReadonlySet<string> {
  const departedNodes = change.surroundingEvents.filter(({ message }) =>
    MEMBER_GONE_MESSAGES.has(message)
  )
    .map(({ fields }) => String(fields["member"]));
  const nodes = [...change.timeline.startedMs.keys(), ...departedNodes];
  return new Set(
    nodes.filter((node) =>
      node !== change.previous.leader && !joinedAfter(node, change)
    ),
  );
}

/**
 * Reports whether a node joined the cluster after the election, and so could
 * not vote in it.
 */
function joinedAfter(
  node: string,
  { current, timeline }: LeaderChange,
): boolean {
  return timeline.events.some((event) =>
    event.node === node && event.message === LOG_MESSAGES.joinedCluster &&
    event.timeMs > current.timeMs
  );
}

/**
 * Reports whether an event describes a stall that included `atMs`. A stall is
 * logged when it ends.
 */
export function isStallAt(
  { message, fields, timeMs }: TimelineEvent,
  atMs: number,
): boolean {
  return message === LOG_MESSAGES.processStalled &&
    timeMs - Number(fields["took_ms"]) <= atMs + STALL_EFFECT_MS &&
    timeMs >= atMs - STALL_EFFECT_MS;
}

/** Detects that the old leader's disk was full or slow. */
function detectDiskProblem(
  { previous, current, nearbyEvents }: LeaderChange,
): CauseWithEvidence | undefined {
  const oldLeader = previous.leader;
  const leaderEvents = nearbyEvents.filter(({ node }) => node === oldLeader);
  // A leader that hands over first steps down, and then logs the reason.
  const stepDownEvent =
    leaderEvents.find(({ message, timeMs }) =>
      message === LOG_MESSAGES.transferredForDisk &&
      Math.abs(timeMs - current.timeMs) <= TOLERANCE_MS
    ) ??
      leaderEvents.find(({ message }) => message === LOG_MESSAGES.steppedDown);
  const diskState = stepDownEvent?.fields["disk"];
  const reason = stepDownEvent?.fields["reason"];
  const evidence = stepDownEvent === undefined ? [] : [stepDownEvent];
  const diskFullEvent = leaderEvents.find(isDiskRejection);
  const isFull = reason === "write_failed" || diskState === "low";
  const isUnrelatedToDisk = stepDownEvent === undefined ||
    reason === "quorum_lost" ||
    reason === "quorum_late";
  if (isFull || diskFullEvent !== undefined && !isUnrelatedToDisk) {
    const problem = diskFullEvent === undefined
      ? ""
      : `: ${parseRejection(diskFullEvent)}`;
    return {
      cause: `the disk of ${oldLeader} stopped accepting records${problem}`,
      evidence: diskFullEvent === undefined
        ? evidence
        : [...evidence, diskFullEvent],
    };
  }
  const slowSyncEvent = leaderEvents.find(({ message, fields, timeMs }) =>
    message === LOG_MESSAGES.slowSyncs &&
    timeMs >= current.timeMs - OVERLOAD_WINDOW_MS &&
    Number(fields["last_ms"]) >= SLOW_SYNC_THRESHOLD_MS
  );
  const isSlow = reason === "disk_stalled" || diskState === "slow";
  if (!isSlow && slowSyncEvent === undefined) return undefined;
  const durationNote = slowSyncEvent === undefined
    ? ""
    : `: a sync took ${Number(slowSyncEvent.fields["last_ms"]) / 1_000} s`;
  return {
    cause: `the disk of ${oldLeader} is too slow${durationNote}`,
    evidence: slowSyncEvent === undefined
      ? evidence
      : [...evidence, slowSyncEvent],
  };
}

/** Detects that the old leader's process was stalled, however much later it resumed. */
function detectStall(change: LeaderChange): CauseWithEvidence | undefined {
  const { previous, current, timeline } = change;
  // The logged duration is a lower bound, so the stall may seem to follow the election.
  const startMaxMs = hasSteppedDownByItself(change) ? current.timeMs : Infinity;
  const stallEvent = timeline.events.find((event) =>
    event.node === previous.leader && isStallAt(event, current.timeMs) &&
    event.timeMs - Number(event.fields["took_ms"]) <= startMaxMs
  );
  if (stallEvent === undefined) return undefined;
  const seconds = Number(stallEvent.fields["took_ms"]) / 1_000;
  return {
    cause:
      `the process of ${previous.leader} stalled for at least ${seconds} s (paused, or starved of CPU)`,
    evidence: [stallEvent],
  };
}

/**
 * Reports whether the old leader gave up its leadership, which shows that it was running.
 * A leader that has only learned of a later term may have been paused until then.
 */
function hasSteppedDownByItself(
  { previous, nearbyEvents }: LeaderChange,
): boolean {
  return nearbyEvents.some(({ message, node, fields }) =>
    message === LOG_MESSAGES.steppedDown && node === previous.leader &&
    fields["reason"] !== "higher_term"
  );
}

/**
 * Describes a loss of contact that nothing else explains. Only stalls are evidence of
 * why contact was lost.
 */
function describeLostContact(change: LeaderChange): CauseWithEvidence {
  const { previous, current, nearbyEvents } = change;
  const oldLeader = previous.leader;
  const evidence = nearbyEvents.filter(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.steppedDown && node === oldLeader ||
    message === LOG_MESSAGES.campaigning && timeMs <= current.timeMs
  );
  if (!hasSteppedDownByItself(change)) {
    const cause =
      `the other nodes did not hear from ${oldLeader}, and no log line shows why`;
    return { cause, evidence };
  }
  const { description } = findUnavailableNodes(change, findOtherNodes(change));
  const unavailable = description === "" ? "" : ` (${description})`;
  // A long stall at another time is an incident of its own, not a sign of overload.
  const stalls = nearbyEvents.filter((event) =>
    isStallAt(event, current.timeMs) ||
    event.message === LOG_MESSAGES.processStalled &&
      Number(event.fields["took_ms"]) < TOLERANCE_MS &&
      Math.abs(event.timeMs - current.timeMs) <= OVERLOAD_WINDOW_MS
  );
  const stalledNodes = [...new Set(stalls.map(({ node }) => node))];
  const reason = stalls.length === 0
    ? "No log line shows whether the nodes were overloaded or the network failed"
    : `Around that time, ${
      formatNodesWithVerb(stalledNodes)
    } paused or starved of CPU`;
  return {
    cause:
      `${oldLeader} was running, but could not reach a majority${unavailable}. ${reason}`,
    evidence: [...evidence, ...stalls],
  };
}
