/** The offset to which a reset or a shift moves a cursor, and the report of its clamping. */
import { Start } from "../../rpc/gen/log/v1/log_pb.ts";
import type { OpenedLog, RequestedPosition } from "./open_cursor.ts";
import {
  describeLog,
  type TopicCatalog,
} from "../../../core/cluster/logs/log_descriptions.ts";
import { escapeInvisible } from "../../../core/names.ts";
import type { OffsetPin } from "../../../core/cluster/retention/plan_scope.ts";
import type { PlanTargets } from "../../../core/cluster/retention/plan.ts";

/** The number of clamped offsets that a plan lists. Further ones are counted. */
const LISTED_CLAMPS_MAX = 5;

/** The new offset of a cursor or a consumer group in one log. */
export interface Destination {
  readonly opened: OpenedLog;
  /** The offset before clamping. */
  readonly requestedOffset: number;
  readonly toOffset: number;
}

/** Returns the destination of a reset whose position was resolved to `toOffset`. */
export function toDestination(
  opened: OpenedLog,
  { start, offset }: RequestedPosition,
  toOffset: number,
): Destination {
  const requestedOffset = start === Start.OFFSET ? offset : toOffset;
  return { opened, requestedOffset, toOffset };
}

/** Returns the destination of a shift. It never skips records that a transaction withholds. */
export function resolveShift(
  opened: OpenedLog,
  { from, by }: { readonly from: number; readonly by: number },
): Destination {
  const { lowestOffset, stableOffset, endOffset } = opened.log;
  // A reader of uncommitted records may already be past the stable offset.
  const offsetMax = Math.max(stableOffset, Math.min(from, endOffset));
  const requestedOffset = from + by;
  const toOffset = Math.max(lowestOffset, Math.min(requestedOffset, offsetMax));
  return { opened, requestedOffset, toOffset };
}

/**
 * Holds a destination at the offset that a request has confirmed, or at the start of the
 * log if that offset has been deleted since.
 */
export function pinDestination<T extends Destination>(
  destination: T,
  pin: OffsetPin,
): T {
  const { opened: { log, state }, toOffset } = destination;
  const requestedOffset = pin(state.id, toOffset);
  if (requestedOffset === toOffset) return destination;
  const pinned = Math.max(requestedOffset, log.lowestOffset);
  return { ...destination, requestedOffset, toOffset: pinned };
}

/** Returns the targets of a plan that moves readers. */
export function toTargets(
  destinations: readonly Destination[],
  pin: OffsetPin,
): PlanTargets {
  const logs = destinations.map(({ opened: { state: { id } }, toOffset }) => (
    { id, offset: pin(id, toOffset) }
  ));
  return { logs };
}

/** Returns the remarks of a plan about the offsets that were clamped. */
export function describeClamps(
  catalog: TopicCatalog,
  destinations: readonly Destination[],
): string[] {
  const clamped = destinations.filter(({ requestedOffset, toOffset }) =>
    requestedOffset !== toOffset
  );
  const remarks = clamped.slice(0, LISTED_CLAMPS_MAX).map((destination) =>
    describeClamp(catalog, destination)
  );
  if (remarks.length === clamped.length) return remarks;
  return [...remarks, `${clamped.length} offsets are clamped in total`];
}

function describeClamp(
  catalog: TopicCatalog,
  { opened: { name, log }, requestedOffset, toOffset }: Destination,
): string {
  const end = toOffset < log.endOffset
    ? "an open transaction withholds the rest"
    : "the end";
  const reason = requestedOffset < toOffset ? "the start" : end;
  return `offset ${requestedOffset} is clamped to ${toOffset}: ${reason} of ${
    describeLog(catalog, name, escapeInvisible)
  }`;
}
