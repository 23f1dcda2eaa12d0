/** Describes the pending clock jumps of a cluster's nodes, and the past errors of its leaders' clocks. */
import { formatDuration } from "../../../core/text/units.ts";
import { DAY_MS, MINUTE_MS } from "../../../core/timing/time.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type {
  ClusterSnapshot,
  NodeSnapshot,
} from "../../shared/cluster_snapshot.ts";
import {
  describeCorrectedClock,
  findWrongClocks,
  formatSkew,
} from "../../shared/wrong_clocks.ts";
import type { Diagnosis } from "./diagnoses.ts";
import type { TimelineEvent } from "./timeline.ts";

/** How long after the step of a clock its notice appears. */
const STEP_AGE_MAX_MS = DAY_MS;
/** Maximum number of notices for one node. `doctor history` lists all steps. */
const PERIODS_MAX = 3;

/** A period in which a node's clock differed from its current setting. */
interface SkewedPeriod {
  readonly startMs: number;
  readonly endMs: number;
  /** How far the clock was ahead of its current setting; negative if it was behind. */
  readonly aheadMs: number;
}

/**
 * Returns a line if the leader's clock is ahead of the trusted time, which delays retention.
 * It is not a finding, because a long outage of the cluster has the same effect. It
 * omits a clock that is known to be wrong, which is a finding.
 */
export function listClockNotices({ nodes }: ClusterSnapshot): string[] {
  const leader = nodes.find(({ role }) => role === "leader");
  const storage = leader?.status?.storage;
  if (leader === undefined || !storage?.clockJumpMs) return [];
  if (findWrongClocks(nodes, Date.now()).has(leader)) return [];
  const jump = formatDuration(Number(storage.clockJumpMs));
  const remaining = formatDuration(Number(storage.clockJumpRemainingMs));
  const correction = describeCorrectedClock(leader.status);
  const otherJumpMs = Number(storage.clockJumpMs) -
    Number(storage.correctedClockMs);
  if (correction !== undefined && otherJumpMs <= MINUTE_MS) {
    return [
      `${correction}. Retention may keep records that much longer for ${remaining}`,
    ];
  }
  return [
    `${leader.name}: its clock is ${jump} ahead of the trusted time, after an outage, an idle period, or a wrong clock on this or an earlier leader. Retention accepts that time in ${remaining}, so correct the clock if it is wrong`,
  ];
}

/**
 * Returns a notice for each recent period in which a node has led before a step of its clock.
 * Jobs and schedules keep no trace of it, so the nodes' events are the only evidence. It
 * omits a clock that is wrong now, which is a finding.
 */
export function checkClockSteps(
  { nodes }: ClusterSnapshot,
  events: readonly TimelineEvent[],
  nowMs: number,
): Diagnosis[] {
  const wrongClocks = findWrongClocks(nodes, Date.now());
  return nodes.filter((node) => !wrongClocks.has(node)).flatMap((node) =>
    listSkewedPeriods(events, node.name)
      .filter(({ endMs }) => endMs >= nowMs - STEP_AGE_MAX_MS)
      .filter((period) => mayHaveLed(node, events, period))
      .slice(0, PERIODS_MAX)
      .map((period) => toNotice(node, period, { events, nowMs }))
  );
}

/** Lists the periods in which a node's clock was off by more than a minute, newest first. */
function listSkewedPeriods(
  events: readonly TimelineEvent[],
  name: string,
): SkewedPeriod[] {
  const steps = events.filter(({ node, message }) =>
    node === name && message === LOG_MESSAGES.clockStepped
  ).reverse();
  let aheadMs = 0;
  return steps.flatMap(({ timeMs: endMs, fields }, index) => {
    aheadMs -= Number(fields["step_ms"]);
    const startMs = steps[index + 1]?.timeMs ?? -Infinity;
    return Math.abs(aheadMs) > MINUTE_MS ? { startMs, endMs, aheadMs } : [];
  });
}

/**
 * Reports whether a node may have led during a period. If its events no longer include the
 * last election before the end of the period, only a node that has stayed a follower has not.
 */
function mayHaveLed(
  { name, role }: NodeSnapshot,
  events: readonly TimelineEvent[],
  { startMs, endMs }: SkewedPeriod,
): boolean {
  const elections = events.filter(({ node, message }) =>
    node === name && message === LOG_MESSAGES.leaderChanged
  );
  const known = elections.filter(({ timeMs }) => timeMs <= endMs);
  if (known.length === 0) return elections.length > 0 || role === "leader";
  const first = known.findLastIndex(({ timeMs }) => timeMs <= startMs);
  return known.slice(Math.max(0, first))
    .some(({ fields }) => fields["leader"] === name);
}

/** Reports whether a node leads, and has seen no other leader since a time. */
function hasLedSince(
  { name, role }: NodeSnapshot,
  events: readonly TimelineEvent[],
  sinceMs: number,
): boolean {
  return role === "leader" &&
    !events.some(({ node, message, timeMs, fields }) =>
      node === name && message === LOG_MESSAGES.leaderChanged &&
      timeMs > sinceMs && fields["leader"] !== name
    );
}

/** Returns the notice about a leader's period. A suspension looks like a clock that was behind. */
function toNotice(
  node: NodeSnapshot,
  { startMs, endMs, aheadMs }: SkewedPeriod,
  { events, nowMs }: {
    readonly events: readonly TimelineEvent[];
    readonly nowMs: number;
  },
): Diagnosis {
  const age = formatDuration(Math.max(0, nowMs - endMs));
  const alternative = aheadMs < 0 && startMs === -Infinity
    ? ", or its machine was suspended"
    : "";
  const stepBackRemedy = aheadMs > 0 && hasLedSince(node, events, endMs)
    ? "Jobs that became ready early still run early, until you run `proglog cluster transfer-leader`. "
    : "";
  return {
    observation: `${node.name}: it may have led while its clock was ${
      formatSkew(aheadMs)
    } its current setting, until ${age} ago${alternative}. Delayed jobs and retries may have started early or late, and schedules may have skipped occurrences or run them early`,
    remedy:
      `${stepBackRemedy}See the steps with \`proglog doctor history\`, and check the runs with \`proglog queues schedule TOPIC\` and \`proglog queues jobs TOPIC --state done\`. This notice ends a day after the step`,
    isNotice: true,
  };
}
