/**
 * Computes the plans (plan.ts) for trimming a log, deleting a log, and moving
 * or deleting a cursor. Sizes are estimated from the average record size.
 */
import type { CursorState } from "./cursors.ts";
import { recordBytes } from "./retention.ts";
import type { LogState } from "./logs.ts";
import { ProglogError } from "../errors.ts";
import { DEFAULT_LOG_ID } from "../ids.ts";
import {
  type AffectedCursor,
  NO_EFFECT,
  type Plan,
  type Refusal,
} from "./plan.ts";

/**
 * Maximum number of cursors listed in a plan. Further cursors are only counted.
 */
const NAMED_CURSORS_MAX = 100;

/** A log together with its cursors. */
export interface LogView {
  readonly log: LogState;
  readonly cursors: readonly CursorState[];
}

/**
 * Throws `offset_out_of_range` if a trim is beyond the end of a log. Such a
 * trim would delete every record, and a number that large is usually a
 * timestamp passed by mistake. Trimming at exactly the next offset is allowed
 * and empties the log.
 */
export function checkTrim(
  { name, startOffset, nextOffset }: Pick<
    LogState,
    "name" | "startOffset" | "nextOffset"
  >,
  before: number,
): void {
  if (before <= nextOffset) return;
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot trim log "${name}" before offset ${before}: its next offset is ${nextOffset}`,
    {
      details: {
        offset: before,
        lowest_offset: startOffset,
        highest_offset: nextOffset - 1,
      },
    },
  );
}

/**
 * Returns the plan for advancing a log's start to `startOffset`, through a trim
 * or a change of retention.
 */
export function planStart(
  { log, cursors }: LogView,
  { change, startOffset }: {
    readonly change: string;
    readonly startOffset: number;
  },
): Plan {
  const { nextOffset } = log;
  const start = Math.min(Math.max(startOffset, log.startOffset), nextOffset);
  const late = cursors.filter(({ offset }) => offset < start);
  const moved = start > log.startOffset ? late : [];
  const records = start - log.startOffset;
  const remarks = records === 0
    ? [`no records are deleted: ${log.name} begins at ${log.startOffset}`]
    : start === nextOffset
    ? [`no record is left in ${log.name}`]
    : [];
  return {
    change,
    ...lost(log, records),
    ...affected(moved.map((cursor) => moveOf(log, cursor, start))),
    remarks,
  };
}

/** Returns the plan for deleting a log with its records and cursors. */
export function planDeletion({ log, cursors }: LogView): Plan {
  const { name, nextOffset, startOffset } = log;
  return {
    change: `delete log ${name}`,
    ...lost(log, nextOffset - startOffset),
    ...affected(
      cursors.map((cursor) => moveOf(log, cursor, nextOffset)),
    ),
    remarks: [],
    refusal: log.id === DEFAULT_LOG_ID ? IS_DEFAULT : undefined,
  };
}

const IS_DEFAULT: Refusal = {
  reason: "is_default",
  why: "it serves requests that do not name a log",
  wayOut: "trim it to delete its records",
};

/** Returns the plan for moving a cursor to `toOffset`. */
export function planMove(
  log: LogState,
  cursor: CursorState,
  toOffset: number,
): Plan {
  return {
    ...NO_EFFECT,
    change: `move cursor ${cursor.name} of ${log.name} to ${toOffset}`,
    ...affected([moveOf(log, cursor, toOffset)]),
  };
}

/**
 * Returns the plan for deleting a cursor. Its unread records count as skipped.
 */
export function planForgetting(log: LogState, cursor: CursorState): Plan {
  return {
    ...NO_EFFECT,
    change: `delete cursor ${cursor.name} of ${log.name}`,
    ...affected([moveOf(log, cursor, log.nextOffset)]),
  };
}

function lost(log: LogState, records: number) {
  return { records, bytes: Math.round(records * recordBytes(log)) };
}

function affected(moves: readonly AffectedCursor[]) {
  const cursors = moves.toSorted((a, b) => a.name < b.name ? -1 : 1)
    .slice(0, NAMED_CURSORS_MAX);
  return { cursors, cursorCount: moves.length };
}

/**
 * Describes a cursor's move. Records that were already deleted do not count as
 * skipped.
 */
function moveOf(
  log: LogState,
  { name, holder, offset: fromOffset }: CursorState,
  toOffset: number,
): AffectedCursor {
  const readable = Math.max(fromOffset, log.startOffset);
  return {
    log: log.name,
    name,
    holder,
    fromOffset,
    toOffset,
    skipped: Math.max(0, toOffset - readable),
    repeated: Math.max(0, fromOffset - toOffset),
  };
}
