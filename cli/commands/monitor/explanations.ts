/**
 * Infers the probable causes of leader changes, rejected appends and stalls
 * from the merged log events of all nodes.
 */
import { majority } from "../../../core/raft/quorum.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { Timeline, TimelineEvent } from "./timeline.ts";
import { duration } from "../../text/units.ts";

/** An incident and its probable cause. */
export interface Explanation {
  readonly timeMs: number;
  readonly what: string;
  /** The probable cause, in a sentence. */
  readonly why: string;
  /** The log events that support the explanation. */
  readonly evidence: readonly TimelineEvent[];
}

/** A term and the node that led in it. */
interface Reign {
  readonly leader: string;
  readonly term: number;
  /** When the first node reported this leader. */
  readonly timeMs: number;
}

/** How long before an election an event may have caused it. */
const BEFORE_MS = 30_000;
/**
 * How long after an election evidence may appear, since a stalled process logs
 * only when it resumes.
 */
const AFTER_MS = 30_000;
const SLOW_SYNC_MS = 500;
/**
 * Tolerance for clock skew and logging delay when matching an event to an
 * election.
 */
const SETTLED_MS = 5_000;
/** Log messages of the gossip layer. */
const MEMBER_FAILED = "member failed";
const MEMBER_LEFT = "member leave";
const GONE: ReadonlySet<string> = new Set([MEMBER_FAILED, MEMBER_LEFT]);
const SIGNS_OF_LIFE: ReadonlySet<string> = new Set([
  "member join",
  "member update",
  MEMBER_LEFT,
]);
/** Log messages that report a change in the readiness checks. */
const OF_CHECKS: ReadonlySet<string> = new Set([
  LOG_MESSAGES.notReady,
  LOG_MESSAGES.checksFailing,
  LOG_MESSAGES.ready,
]);
/**
 * Minimum gap between two stall events for them to count as separate stalls.
 */
const STALL_OVER_MS = 60_000;

/** Returns an explanation for each incident in the timeline, oldest first. */
export function explain(timeline: Timeline): Explanation[] {
  const reigns = reignsOf(timeline.events);
  const changes = reigns.flatMap((reign, n) => {
    const before = reigns[n - 1];
    return before === undefined ? [] : [changeOf(before, reign, timeline)];
  });
  const told = new Set(changes.flatMap(({ evidence }) => evidence));
  const stalls = stallsIn(timeline.events).filter(({ evidence }) =>
    !evidence.some((event) => told.has(event))
  );
  return [...changes, ...refusals(timeline.events), ...stalls]
    .sort((a, b) => a.timeMs - b.timeMs);
}

/**
 * Returns the leader of each term, in order. Several nodes report the same
 * election.
 */
function reignsOf(events: readonly TimelineEvent[]): Reign[] {
  const byTerm = new Map<number, Reign>();
  const names = namesOf(events);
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
function namesOf(events: readonly TimelineEvent[]): Map<unknown, string> {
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

function changeOf(before: Reign, now: Reign, timeline: Timeline): Explanation {
  const what = before.leader === now.leader
    ? `${now.leader} was elected again (term ${now.term})`
    : `${now.leader} took over from ${before.leader} (term ${now.term})`;
  const around = timeline.events.filter(({ timeMs }) =>
    timeMs >= Math.max(before.timeMs, now.timeMs - BEFORE_MS) &&
    timeMs <= now.timeMs + AFTER_MS
  );
  const cause = causeOf({ before, now, around, timeline });
  return { timeMs: now.timeMs, what, ...cause };
}

/** A leader change, with the events around it. */
interface Case {
  readonly before: Reign;
  readonly now: Reign;
  readonly around: readonly TimelineEvent[];
  readonly timeline: Timeline;
}

type Cause = Pick<Explanation, "why" | "evidence">;

/**
 * Returns the first cause that matches. Deliberate changes are tried first,
 * then failures; a network problem is the fallback.
 */
function causeOf(one: Case): Cause {
  return wanted(one) ?? ended(one) ?? forgotten(one) ?? majorityAway(one) ??
    diskTrouble(one) ?? stoodStill(one) ?? cutOff(one);
}

/**
 * Detects a deliberate change: a transfer, a drain, a removal or a graceful
 * shutdown.
 */
function wanted({ before, now, around }: Case): Cause | undefined {
  const old = before.leader;
  const acts = around.filter(({ message, timeMs }) =>
    message === LOG_MESSAGES.adminCall && timeMs <= now.timeMs + SETTLED_MS
  );
  // A transfer is logged on completion, so one closer to the previous election
  // caused that election instead.
  const transfer = acts.find(({ fields, timeMs }) =>
    fields["act"] === "TransferLeader" &&
    Math.abs(timeMs - now.timeMs) <= Math.abs(timeMs - before.timeMs)
  );
  if (transfer !== undefined) {
    const why = `${transfer.fields["subject"]} transferred leadership`;
    return { why, evidence: [transfer] };
  }
  const drain = acts.find(({ node, fields }) =>
    node === old && fields["act"] === "Drain" && !fields["end"]
  );
  if (drain !== undefined) {
    const why = `${drain.fields["subject"]} drained ${old}`;
    return { why, evidence: [drain] };
  }
  const removed = around.find(({ message, node, fields }) =>
    node === old && message === LOG_MESSAGES.steppedDown &&
    fields["reason"] === "removed"
  );
  if (removed !== undefined) {
    return {
      why: `${old} was removed from the cluster`,
      evidence: [...acts, removed],
    };
  }
  const leaving = around.find(({ message, fields, timeMs }) =>
    timeMs <= now.timeMs + SETTLED_MS &&
    message === MEMBER_LEFT && fields["member"] === old
  );
  return leaving === undefined
    ? undefined
    : { why: `${old} was shut down gracefully`, evidence: [leaving] };
}

/**
 * Detects that the old leader was killed, crashed or lost power. Its own events
 * are lost in that case.
 */
function ended({ before, now, around, timeline }: Case): Cause | undefined {
  const old = before.leader;
  if (!hasEnded(old, { atMs: before.timeMs, now, timeline })) return undefined;
  const evidence = around.filter(({ message, fields, timeMs }) =>
    timeMs <= now.timeMs + SETTLED_MS &&
    (message === LOG_MESSAGES.campaigning ||
      message === MEMBER_FAILED && fields["member"] === old)
  );
  const startedMs = timeline.startedMs.get(old);
  const after = startedMs === undefined
    ? "it is still unreachable"
    : `it was restarted ${duration(Math.max(0, startedMs - now.timeMs))} later`;
  return {
    why:
      `the process of ${old} ended without a log line (killed, crashed, or its machine failed); ${after}`,
    evidence,
  };
}

/**
 * Reports whether the process that ran on `node` at `atMs` exited around the
 * time of the election. A process that was seen alive afterwards must have
 * exited later.
 */
function hasEnded(
  node: string,
  { atMs, now, timeline }: Pick<Case, "now" | "timeline"> & {
    readonly atMs: number;
  },
): boolean {
  const startedMs = timeline.startedMs.get(node) ?? Infinity;
  if (startedMs <= atMs) return false;
  return !timeline.events.some(({ message, fields, timeMs }) =>
    timeMs > now.timeMs + SETTLED_MS && timeMs < startedMs &&
    (message === LOG_MESSAGES.leaderChanged && fields["leader"] === node ||
      SIGNS_OF_LIFE.has(message) && fields["member"] === node)
  );
}

/**
 * Detects that the old leader's events from that time are no longer available,
 * in which case no cause is guessed.
 */
function forgotten({ before, now, timeline }: Case): Cause | undefined {
  const old = before.leader;
  const oldest = timeline.events.find(({ node }) => node === old);
  if (oldest !== undefined && oldest.timeMs <= now.timeMs) return undefined;
  const startedMs = timeline.startedMs.get(old) ?? Infinity;
  return {
    why: startedMs <= now.timeMs
      ? `${old} was running, but its log lines from that time are no longer kept`
      : `${old} has been restarted since, so its log lines from that time are lost`,
    evidence: [],
  };
}

/**
 * Detects that the old leader lost its majority because other nodes were down
 * or stalled.
 */
function majorityAway(one: Case): Cause | undefined {
  const old = one.before.leader;
  const nodes = othersOf(one);
  const { words, evidence, count } = awayOf(one, nodes);
  const left = 1 + nodes.size - count;
  return left >= majority(1 + nodes.size)
    ? undefined
    : { why: `${words}: ${old} had no majority`, evidence };
}

/**
 * Finds those of `nodes` that were down or stalled when the old leader stepped
 * down.
 */
function awayOf(one: Case, nodes: ReadonlySet<string>) {
  const { before, now, around, timeline } = one;
  const lost = around.find(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.steppedDown && node === before.leader &&
    timeMs <= now.timeMs
  );
  const atMs = lost?.timeMs ?? now.timeMs;
  // A node that gossip reports as gone only later may still have voted.
  const isGone = ({ message, fields, timeMs }: TimelineEvent, node: string) =>
    GONE.has(message) && fields["member"] === node &&
    timeMs <= now.timeMs + SETTLED_MS;
  const down = [...nodes].filter((node) =>
    hasEnded(node, { atMs, now, timeline }) &&
    (around.some((event) => isGone(event, node)) ||
      (timeline.startedMs.get(node) ?? Infinity) <= now.timeMs + SETTLED_MS)
  );
  const stalls = around.filter((event) =>
    nodes.has(event.node) && !down.includes(event.node) && isDuring(event, atMs)
  );
  const still = [...new Set(stalls.map(({ node }) => node))];
  const words = [
    ...down.length === 0 ? [] : [`${listOf(down)} down`],
    ...still.length === 0 ? [] : [`${still.join(" and ")} stalled`],
  ].join(", and ");
  const gone = around.filter((event) =>
    down.some((node) => isGone(event, node))
  );
  const evidence = [...lost === undefined ? [] : [lost], ...gone, ...stalls];
  return { words, evidence, count: down.length + still.length };
}

/** Formats nodes as the subject of a sentence: "b was" or "b and c were". */
function listOf(nodes: readonly string[]): string {
  return `${nodes.join(" and ")} ${nodes.length === 1 ? "was" : "were"}`;
}

/**
 * Returns the nodes other than the old leader: those reachable now, and those
 * that failed or left around the election.
 */
function othersOf(one: Case): ReadonlySet<string> {
  const gone = one.around.filter(({ message }) => GONE.has(message))
    .map(({ fields }) => String(fields["member"]));
  const all = [...one.timeline.startedMs.keys(), ...gone];
  return new Set(
    all.filter((node) => node !== one.before.leader && !joinedAfter(node, one)),
  );
}

/**
 * Reports whether a node joined the cluster after the election, and so could
 * not vote in it.
 */
function joinedAfter(node: string, { now, timeline }: Case): boolean {
  return timeline.events.some((event) =>
    event.node === node && event.message === LOG_MESSAGES.joinedCluster &&
    event.timeMs > now.timeMs
  );
}

/**
 * Reports whether an event describes a stall that included `atMs`. A stall is
 * logged when it ends.
 */
function isDuring({ message, fields, timeMs }: TimelineEvent, atMs: number) {
  return message === LOG_MESSAGES.processStalled &&
    timeMs - Number(fields["took_ms"]) <= atMs + SETTLED_MS &&
    timeMs >= atMs - SETTLED_MS;
}

/** Detects that the old leader's disk was full or slow. */
function diskTrouble({ before, around }: Case): Cause | undefined {
  const old = before.leader;
  const own = around.filter(({ node }) => node === old);
  const down = own.find(({ message }) =>
    message === LOG_MESSAGES.steppedDown ||
    message === LOG_MESSAGES.transferredForDisk
  );
  const trouble = down?.fields["disk"];
  const reason = down?.fields["reason"];
  const evidence = down === undefined ? [] : [down];
  const full = own.find(isDiskRefusal);
  const isFull = reason === "write_failed" || trouble === "low";
  const isOther = down === undefined || reason === "quorum_lost" ||
    reason === "quorum_late";
  if (isFull || full !== undefined && !isOther) {
    const problem = full === undefined ? "" : `: ${problemOf(full)}`;
    return {
      why: `the disk of ${old} stopped accepting records${problem}`,
      evidence: full === undefined ? evidence : [...evidence, full],
    };
  }
  const slow = own.find(({ message, fields }) =>
    message === LOG_MESSAGES.slowSyncs &&
    Number(fields["last_ms"]) >= SLOW_SYNC_MS
  );
  const isSlow = reason === "disk_stalled" || trouble === "slow";
  if (!isSlow && slow === undefined) return undefined;
  const took = slow === undefined
    ? ""
    : `: a sync took ${Number(slow.fields["last_ms"]) / 1_000} s`;
  return {
    why: `the disk of ${old} is too slow${took}`,
    evidence: slow === undefined ? evidence : [...evidence, slow],
  };
}

/** Detects that the old leader's process was stalled. */
function stoodStill({ before, now, around }: Case): Cause | undefined {
  const still = around.find((event) =>
    event.node === before.leader && isDuring(event, now.timeMs)
  );
  if (still === undefined) return undefined;
  const seconds = Number(still.fields["took_ms"]) / 1_000;
  return {
    why:
      `the process of ${before.leader} stalled for ${seconds} s (paused, or starved of CPU)`,
    evidence: [still],
  };
}

/** Attributes the change to the network. */
function cutOff(one: Case): Cause {
  const { before, now, around } = one;
  const old = before.leader;
  const evidence = around.filter(({ message, node, timeMs }) =>
    message === LOG_MESSAGES.steppedDown && node === old ||
    message === LOG_MESSAGES.campaigning && timeMs <= now.timeMs
  );
  const { words } = awayOf(one, othersOf(one));
  const away = words === "" ? "" : ` (${words})`;
  return {
    why:
      `${old} was running, but could not reach a majority${away}: the network was partitioned, slow or losing packets`,
    evidence,
  };
}

/**
 * Returns one explanation for each period in which a node rejected appends.
 * Changes in other checks repeat the problem in the log, and are ignored.
 */
function refusals(events: readonly TimelineEvent[]): Explanation[] {
  const refusing = new Set<string>();
  const begins = (event: TimelineEvent) => {
    if (!OF_CHECKS.has(event.message)) return false;
    const isNew = isDiskRefusal(event) && !refusing.has(event.node);
    if (isDiskRefusal(event)) refusing.add(event.node);
    else refusing.delete(event.node);
    return isNew;
  };
  return events.filter(begins).map((event) => ({
    timeMs: event.timeMs,
    what: `${event.node} rejected appends`,
    why: problemOf(event),
    evidence: [event],
  }));
}

/** Returns one explanation for each stall, based on its first event. */
function stallsIn(events: readonly TimelineEvent[]): Explanation[] {
  const lastMs = new Map<string, number>();
  return events.flatMap((event) => {
    const { node, message, timeMs } = event;
    const stall = stallOf(event);
    if (stall === undefined) return [];
    const sinceMs = timeMs - (lastMs.get(node + message) ?? -Infinity);
    lastMs.set(node + message, timeMs);
    return sinceMs < STALL_OVER_MS
      ? []
      : [{ timeMs, ...stall, evidence: [event] }];
  });
}

function stallOf(
  { node, message, fields }: TimelineEvent,
): Pick<Explanation, "what" | "why"> | undefined {
  if (message === LOG_MESSAGES.processStalled) {
    const what = `${node} stalled for ${Number(fields["took_ms"]) / 1_000} s`;
    return { what, why: "its process was paused or starved of CPU" };
  }
  const tookMs = Number(fields["last_ms"]);
  return message === LOG_MESSAGES.slowSyncs && tookMs >= SLOW_SYNC_MS
    ? {
      what: `writes on ${node} were delayed`,
      why: `its disk is too slow: a sync took ${tookMs / 1_000} s`,
    }
    : undefined;
}

function isDiskRefusal({ message, fields }: TimelineEvent): boolean {
  return (message === LOG_MESSAGES.notReady ||
    message === LOG_MESSAGES.checksFailing) &&
    String(fields["problem"]).includes("disk_writable: ");
}

function problemOf({ fields }: TimelineEvent): string {
  const problems = String(fields["problem"]).split("; ");
  const found = problems.find((one) => one.startsWith("disk_writable: "));
  return found?.slice("disk_writable: ".length) ?? "";
}
