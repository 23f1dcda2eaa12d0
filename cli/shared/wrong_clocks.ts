/**
 * Finds the nodes whose clocks are wrong. The local clock may be wrong too, so it
 * is never the only evidence. This file must run in a browser.
 */
import { formatDuration } from "../../core/text/units.ts";
import { HOUR_MS, MINUTE_MS } from "../../core/timing/time.ts";
import type { GetStatusResponse } from "../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { Json } from "./message_json.ts";

/** The largest difference between clocks that agree. It allows for slow responses. */
const SKEW_MAX_MS = MINUTE_MS;

/** A node, with its status if it has responded. */
interface ReportingNode {
  readonly status: GetStatusResponse | Json<GetStatusResponse> | undefined;
}

/** The clock of one node. */
interface Reading<Node> {
  readonly node: Node;
  readonly name: string;
  /** How far the clock is ahead of the local clock; negative if it is behind. */
  readonly aheadMs: number;
  /** How far the clock is ahead of the time that retention trusts. */
  readonly jumpMs: number;
  /** Whether the node reports a jump, and the local clock confirms it. */
  readonly hasJumped: boolean;
}

/**
 * Returns a description of each wrong clock, by node. A clock is wrong if it differs
 * from most others, or if the local clock confirms a jump. A jump alone is no
 * evidence, because an outage of all nodes looks the same.
 */
export function findWrongClocks<Node extends ReportingNode>(
  nodes: readonly Node[],
  nowMs: number,
): Map<Node, string> {
  const readings = nodes.flatMap((node) => readClock(node, nowMs) ?? []);
  const reference = findReference(readings.filter((it) => !it.hasJumped));
  const problems = new Map<Node, string>();
  for (const reading of readings) {
    const { node, aheadMs, hasJumped } = reading;
    if (hasJumped) {
      problems.set(node, `its clock is ${formatSkew(aheadMs)} the local clock`);
    } else if (reference !== undefined && !agree(reading, reference)) {
      const skew = formatSkew(aheadMs - reference.aheadMs);
      problems.set(node, `its clock is ${skew} the clock of ${reference.name}`);
    }
  }
  return problems;
}

/**
 * Returns the time against which to compare the times that nodes report. It is the local
 * time `nowMs`, unless at least two nodes agree on another.
 */
export function getClusterTimeMs(
  nodes: readonly ReportingNode[],
  nowMs: number,
): number {
  const readings = nodes.flatMap((node) => readClock(node, nowMs) ?? [])
    .filter(({ hasJumped }) => !hasJumped);
  const reference = findReference(readings);
  if (reference === undefined || Math.abs(reference.aheadMs) <= SKEW_MAX_MS) {
    return nowMs;
  }
  const voteCount = readings.filter((it) => agree(it, reference)).length;
  return voteCount > 1 ? nowMs + reference.aheadMs : nowMs;
}

/**
 * Returns the time from which the ages of records and events count. Unlike
 * `getClusterTimeMs`, it trusts a sole node, whose clock has dated them, unless it has jumped.
 */
export function getReferenceTimeMs(
  nodes: readonly ReportingNode[],
  nowMs: number,
): number {
  const sole = nodes.length === 1 ? readClock(nodes[0]!, nowMs) : undefined;
  if (sole === undefined) return getClusterTimeMs(nodes, nowMs);
  const differs = Math.abs(sole.aheadMs) > SKEW_MAX_MS;
  return differs && !sole.hasJumped ? nowMs + sole.aheadMs : nowMs;
}

/**
 * Returns how far the leader's clock is ahead of the right time, or a negative number if
 * it is behind. It is 0 unless `findWrongClocks` reports that clock.
 */
export function getLeaderSkewMs(
  nodes: readonly (ReportingNode & { readonly role: string })[],
  nowMs: number,
): number {
  const leader = nodes.find(({ role }) => role === "leader");
  if (!leader || !findWrongClocks(nodes, nowMs).has(leader)) return 0;
  const readings = nodes.flatMap((node) => readClock(node, nowMs) ?? []);
  const own = readings.find(({ node }) => node === leader)!;
  const reference = findReference(readings.filter((it) => !it.hasJumped));
  const isConfirmed = reference !== undefined && !agree(own, reference);
  return own.aheadMs - (isConfirmed ? reference.aheadMs : 0);
}

/** A jump that the time of the cluster includes, and that retention has not accepted yet. */
export interface SharedJump {
  readonly sizeMs: number;
  /** The name of a node whose clock has not jumped. Without one, the cause may be an outage. */
  readonly witness: string | undefined;
}

/**
 * Returns the jump of the clocks that agree with `getReferenceTimeMs`, if all have jumped.
 * The local clock cannot reveal it if it has the same wrong source.
 */
export function findSharedJump(
  nodes: readonly ReportingNode[],
  nowMs: number,
): SharedJump | undefined {
  const timeMs = getReferenceTimeMs(nodes, nowMs);
  const readings = nodes.flatMap((node) => readClock(node, timeMs) ?? []);
  const jumpsMs = readings
    .filter(({ aheadMs }) => Math.abs(aheadMs) <= SKEW_MAX_MS)
    .map(({ jumpMs }) => jumpMs);
  if (jumpsMs.length === 0 || jumpsMs.includes(0)) return undefined;
  const sharedMs = Math.min(...jumpsMs);
  for (const { name, aheadMs, jumpMs } of readings) {
    const sizeMs = Math.min(-aheadMs, sharedMs - jumpMs);
    if (sizeMs > SKEW_MAX_MS) return { sizeMs, witness: name };
  }
  return { sizeMs: sharedMs, witness: undefined };
}

/** Describes a local clock that the cluster's clock is `skewMs` ahead of. */
export function describeLocalSkew(skewMs: number): string {
  return `this machine's clock is ${formatSkew(-skewMs)} the cluster's`;
}

/** Describes the effect of a leader's wrong clock. `problem` is from `findWrongClocks`. */
export function describeWrongAges(
  { leader, problem }: { readonly leader: string; readonly problem: string },
): string {
  return `the ages may be wrong, because ${leader} leads and ${problem}`;
}

/** Describes the effect of a clock that was behind, given the leader's status, if there was one. */
export function describeCorrectedClock(
  leader: {
    readonly storage?:
      | { readonly correctedClockMs?: bigint | string }
      | undefined;
  } | undefined,
): string | undefined {
  const correctedMs = Number(leader?.storage?.correctedClockMs ?? 0);
  if (correctedMs <= MINUTE_MS) return undefined;
  const error = formatDuration(correctedMs);
  return `ages may be up to ${error} too high, because a leader's clock was ${error} behind within the last day`;
}

/** Formats the difference between two clocks, such as "5 min ahead of". */
export function formatSkew(aheadMs: number): string {
  const direction = aheadMs > 0 ? "ahead of" : "behind";
  return `${formatDuration(Math.abs(aheadMs))} ${direction}`;
}

/** Returns the clock of a node, unless it is unreachable or has not reported it. */
function readClock<Node extends ReportingNode>(
  node: Node,
  nowMs: number,
): Reading<Node> | undefined {
  const { status } = node;
  if (status === undefined || !Number(status.nowMs)) return undefined;
  const aheadMs = Number(status.nowMs) - nowMs;
  const jumpMs = Number(status.storage?.clockJumpMs ?? 0);
  // A jump may include an earlier outage, which the local clock does not confirm.
  const hasJumped = jumpMs > 0 && aheadMs > Math.min(jumpMs / 2, HOUR_MS);
  return { node, name: status.nodeName, aheadMs, jumpMs, hasJumped };
}

/** Returns the clock with which most others agree. The local clock breaks a tie. */
function findReference<Node>(
  readings: readonly Reading<Node>[],
): Reading<Node> | undefined {
  const countVotes = (reading: Reading<Node>): number =>
    readings.filter((other) => agree(reading, other)).length;
  return readings.toSorted((a, b) =>
    countVotes(b) - countVotes(a) || Math.abs(a.aheadMs) - Math.abs(b.aheadMs)
  )[0];
}

function agree<Node>(a: Reading<Node>, b: Reading<Node>): boolean {
  return Math.abs(a.aheadMs - b.aheadMs) <= SKEW_MAX_MS;
}
