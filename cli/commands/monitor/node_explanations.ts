/** Finds the rejected appends, the stalls and the clock steps of a node in its log events. */
import { parseFullFollowers } from "../../../core/text/full_disks.ts";
import { parseStopReason } from "../../../core/text/stopped_replicas.ts";
import { formatDuration } from "../../../core/text/units.ts";
import { LOG_MESSAGES } from "../../../net/telemetry/log_messages.ts";
import type { TimelineEvent } from "./timeline.ts";
import type { Explanation } from "./explanation.ts";

/** The duration from which a sync counts as slow. */
export const SLOW_SYNC_THRESHOLD_MS = 500;
/** Log messages that report a change in the readiness checks. */
const READINESS_MESSAGES: ReadonlySet<string> = new Set([
  LOG_MESSAGES.notReady,
  LOG_MESSAGES.checksFailing,
  LOG_MESSAGES.ready,
]);
/**
 * Minimum gap between two stall events for them to count as separate stalls.
 */
const STALL_GAP_MS = 60_000;

/**
 * Returns one explanation for each period in which a node rejected appends. A
 * node logs the disk problem again whenever another readiness check changes;
 * those repetitions are ignored.
 */
export function explainRejectedAppends(
  events: readonly TimelineEvent[],
): Explanation[] {
  const rejectingNodes = new Set<string>();
  const startsRejectionPeriod = (event: TimelineEvent) => {
    if (!READINESS_MESSAGES.has(event.message)) return false;
    const isNew = isRejection(event) && !rejectingNodes.has(event.node);
    if (isRejection(event)) rejectingNodes.add(event.node);
    else rejectingNodes.delete(event.node);
    return isNew;
  };
  return events.filter(startsRejectionPeriod).map((event) => ({
    timeMs: event.timeMs,
    incident: `${event.node} could not accept appends`,
    cause: parseRejection(event),
    evidence: [event],
  }));
}

/** Returns one explanation for each stall, based on its first event. */
export function explainStalls(events: readonly TimelineEvent[]): Explanation[] {
  const lastStallMs = new Map<string, number>();
  return events.flatMap((event) => {
    const { node, message, timeMs } = event;
    const stall = describeStall(event);
    if (stall === undefined) return [];
    const gapMs = timeMs - (lastStallMs.get(node + message) ?? -Infinity);
    lastStallMs.set(node + message, timeMs);
    return gapMs < STALL_GAP_MS
      ? []
      : [{ timeMs, ...stall, evidence: [event] }];
  });
}

/**
 * Returns one explanation for each step of a node's wall clock. A node cannot tell a
 * forward step from a suspension of its machine, or an error from its correction.
 */
export function explainClockSteps(
  events: readonly TimelineEvent[],
): Explanation[] {
  const steps = events.filter(({ message }) =>
    message === LOG_MESSAGES.clockStepped
  );
  return steps.map((event) => {
    const stepMs = Number(event.fields["step_ms"]);
    const direction = stepMs > 0 ? "ahead" : "back";
    const size = formatDuration(Math.abs(stepMs));
    return {
      timeMs: event.timeMs,
      incident:
        `the wall clock of ${event.node} moved ${direction} by ${size} relative to its monotonic clock`,
      cause: stepMs > 0
        ? "the clock was set ahead, or the machine was suspended"
        : "the clock was set back",
      evidence: [event],
    };
  });
}

/**
 * Returns the events without the slow syncs that a stall of their process explains.
 * A sync that is in flight when the process is paused seems to take as long as the pause.
 */
export function omitStalledSyncs(
  events: readonly TimelineEvent[],
): TimelineEvent[] {
  const stalls = events.filter(({ message }) =>
    message === LOG_MESSAGES.processStalled
  );
  return events.filter((event) =>
    event.message !== LOG_MESSAGES.slowSyncs ||
    !stalls.some((stall) => coversSync(stall, event))
  );
}

/** Reports whether a stall has taken up most of a slow sync. Both are logged when they end. */
function coversSync(stall: TimelineEvent, sync: TimelineEvent): boolean {
  const syncMs = Number(sync.fields["last_ms"]);
  const stallMs = Number(stall.fields["took_ms"]);
  const overlapMs = Math.min(stall.timeMs, sync.timeMs) -
    Math.max(stall.timeMs - stallMs, sync.timeMs - syncMs);
  return stall.node === sync.node && overlapMs > syncMs / 2;
}

function describeStall(
  { node, message, fields }: TimelineEvent,
): Pick<Explanation, "incident" | "cause"> | undefined {
  if (message === LOG_MESSAGES.processStalled) {
    const incident = `${node} stalled for at least ${
      Number(fields["took_ms"]) / 1_000
    } s`;
    return {
      incident,
      cause: "its process was paused or starved of CPU",
    };
  }
  const tookMs = Number(fields["last_ms"]);
  return message === LOG_MESSAGES.slowSyncs && tookMs >= SLOW_SYNC_THRESHOLD_MS
    ? {
      incident: `writes on ${node} were delayed`,
      cause: `its disk is too slow: a sync took ${tookMs / 1_000} s`,
    }
    : undefined;
}

/** Reports whether an event says that a node rejects appends because of its own disk. */
export function isDiskRejection(event: TimelineEvent): boolean {
  if (!isRejection(event)) return false;
  const reason = parseRejection(event);
  return parseStopReason(reason) === undefined &&
    parseFullFollowers(reason) === undefined;
}

/** Reports whether an event says that a node rejects appends, for any reason. */
function isRejection({ message, fields }: TimelineEvent): boolean {
  return (message === LOG_MESSAGES.notReady ||
    message === LOG_MESSAGES.checksFailing) &&
    String(fields["problem"]).includes("disk_writable: ");
}

/** Returns the reason in an event that says that a node rejects appends. */
export function parseRejection({ fields }: TimelineEvent): string {
  // A reason may contain the separator too, but only a check's name has an underscore.
  const problems = String(fields["problem"]).split(/; (?=[a-z]+_[a-z_]+: )/);
  const diskProblem = problems.find((text) =>
    text.startsWith("disk_writable: ")
  );
  return diskProblem?.replace(/^disk_writable: (Cannot append: )?/, "") ?? "";
}
