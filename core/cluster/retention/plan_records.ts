/**
 * Computes the plans for trimming a log, deleting a log, and moving or deleting
 * a cursor. A plan describes the effect of a destructive change before it is
 * made. Sizes are estimated from the average record size.
 */
import type { CursorState } from "../cursors/cursors.ts";
import { averageRecordBytes } from "./retention.ts";
import { mayHaveGaps } from "../logs/compaction_settings.ts";
import type { LogState } from "../logs/logs.ts";
import { ProglogError } from "../../errors.ts";
import { DEFAULT_LOG_ID } from "../../ids.ts";
import {
  type AffectedCursor,
  NO_EFFECT,
  NO_RECORDS_REMARK,
  type Plan,
  type PlanRejection,
} from "./plan.ts";
import type { QueueState } from "../queues/queues.ts";
import { countStoredJobs } from "../queues/store_state.ts";
import {
  describeLog,
  describeLogQueue,
  type TopicCatalog,
} from "../logs/log_descriptions.ts";
import { escapeInvisible } from "../../names.ts";
import { describeCursor } from "../../text/vocabulary.ts";

/**
 * Maximum number of cursors listed in a plan. Further cursors are only counted.
 */
const LISTED_CURSORS_MAX = 100;

const QUEUE_RESTARTS =
  "if an application opens the queue again, it takes the topic's records as new jobs and runs them again, even canceled ones";

/** A log together with its cursors. */
export interface LogWithCursors {
  readonly log: LogState;
  /** The name of the log for people, such as "partition 1 of topic orders". */
  readonly title: string;
  readonly cursors: readonly CursorState[];
  /** The work queues among the cursors. */
  readonly queues?: readonly QueueState[];
  /** Returns the number of unresolved letters before an offset. Only dead-letter logs have it. */
  readonly countLetters?: ((endOffset: number) => number) | undefined;
}

/**
 * Throws `offset_out_of_range` if a trim is beyond the end of a log. Such a
 * trim would delete every record, and a number that large is usually a
 * timestamp passed by mistake. Trimming at exactly the next offset is allowed
 * and empties the log.
 */
export function checkTrim(
  catalog: TopicCatalog,
  { name, startOffset, nextOffset }: Pick<
    LogState,
    "name" | "startOffset" | "nextOffset"
  >,
  trimOffset: number,
): void {
  if (trimOffset <= nextOffset) return;
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot trim ${
      describeLog(catalog, name)
    } before offset ${trimOffset}: its next offset is ${nextOffset}`,
    {
      details: {
        offset: trimOffset,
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
export function planTrim(
  { log, title, cursors, queues = [], countLetters }: LogWithCursors,
  { change, startOffset, storedJobs, isDeferred = false }: {
    readonly change: string;
    readonly startOffset: number;
    /** The open jobs that a trim deletes from the stores of queues. */
    readonly storedJobs?: Plan["storedJobs"];
    /** Whether the records stay until the next check of retention. */
    readonly isDeferred?: boolean;
  },
): Plan {
  const { nextOffset } = log;
  const start = Math.min(Math.max(startOffset, log.startOffset), nextOffset);
  const storedCounts = storedJobs?.countsByLog.get(log.id);
  // A queue's position passes its stored jobs, so it can skip jobs without moving.
  const affectedCursors = cursors.filter(({ name, offset }) =>
    (start > log.startOffset && offset < start) || storedCounts?.get(name)
  );
  const records = start - log.startOffset;
  const remarks = records === 0
    ? [`no records are deleted: ${title} begins at ${log.startOffset}`]
    : start === nextOffset
    ? [`no record ${isDeferred ? "will be" : "is"} left in ${title}`]
    : [];
  const openCounts = new Map(queues.map(({ name, finished }) => [
    name,
    finished.countOpenBelow(start) - finished.countOpenBelow(log.startOffset),
  ]));
  const jobs = openCounts.values().reduce((sum, count) => sum + count, 0);
  const moves = affectedCursors.map((cursor) => {
    const move = describeMove(log, cursor, Math.max(start, cursor.offset));
    const storedCount = storedCounts?.get(cursor.name) ?? 0;
    const openCount = openCounts.get(cursor.name);
    return openCount === undefined
      ? move
      : toQueueMove(move, { openCount, storedCount });
  });
  return {
    change,
    ...summarizeDeletedRecords(log, records),
    ...(jobs > 0 && { jobs }),
    ...(countLetters && { letters: countLetters(start) }),
    ...summarizeAffectedCursors(moves),
    remarks: [...remarks, ...describeGaps(records > 0 ? [log] : [])],
  };
}

/** Returns the plan for deleting a log with its records and cursors. */
export function planDeletion(
  { log, cursors, queues = [], countLetters }: LogWithCursors,
): Plan {
  const { name, nextOffset, startOffset } = log;
  const queuesByName = new Map(queues.map((queue) => [queue.name, queue]));
  const letters = (countLetters?.(nextOffset) ?? 0) + countStoredDead(queues);
  return {
    change: `delete topic ${name}`,
    ...summarizeDeletedRecords(log, nextOffset - startOffset),
    ...(letters > 0 && { letters }),
    ...summarizeAffectedCursors(
      cursors.map((cursor) =>
        describeDeletion(log, cursor, queuesByName.get(cursor.name))
      ),
    ),
    remarks: [...describeGaps([log]), ...describeStoredJobs(queues)],
    rejection: log.id === DEFAULT_LOG_ID ? DEFAULT_LOG_REJECTION : undefined,
  };
}

/** Returns the plan for deleting all partitions of a topic. */
export function planTopicDeletion(
  name: string,
  partitions: readonly LogWithCursors[],
): Plan {
  const plans = partitions.map(planDeletion);
  return {
    change: `delete topic ${name}`,
    ...sumPlans(plans),
    remarks: [
      ...plans.length > 1 ? [`${name} has ${plans.length} partitions`] : [],
      ...describeGaps(partitions.map(({ log }) => log)),
      ...describeStoredJobs(partitions.flatMap(({ queues = [] }) => queues)),
    ],
    rejection: plans[0]?.rejection,
  };
}

/** Returns the plan for advancing the start of each partition of a topic. */
export function planTopicTrim(
  partitions: readonly LogWithCursors[],
  { change, startOffsets, storedJobs }: {
    readonly change: string;
    readonly startOffsets: readonly number[];
    /** The open jobs that a trim deletes from the stores of queues. */
    readonly storedJobs?: Plan["storedJobs"];
  },
): Plan {
  const totals = sumPlans(
    partitions.map((partition, index) =>
      planTrim(partition, {
        change,
        startOffset: startOffsets[index]!,
        storedJobs,
      })
    ),
  );
  const isEmptied = partitions.every(({ log }, index) =>
    startOffsets[index]! >= log.nextOffset
  );
  const remarks = totals.records === 0
    ? [NO_RECORDS_REMARK]
    : isEmptied
    ? ["no record is left in the topic"]
    : [];
  const logs = totals.records > 0 ? partitions.map(({ log }) => log) : [];
  return { change, ...totals, remarks: [...remarks, ...describeGaps(logs)] };
}

/** Returns the combined effect of the plans for several logs. */
export function sumPlans(
  plans: readonly Plan[],
): Pick<
  Plan,
  | "records"
  | "bytes"
  | "jobs"
  | "letters"
  | "cursors"
  | "cursorCount"
  | "unlisted"
> {
  const cursors = plans.flatMap(({ cursors }) => cursors);
  const sum = (
    field: "records" | "bytes" | "jobs" | "letters" | "cursorCount",
  ) => plans.reduce((total, plan) => total + (plan[field] ?? 0), 0);
  const [jobs, letters] = [sum("jobs"), sum("letters")];
  return {
    records: sum("records"),
    bytes: sum("bytes"),
    ...(jobs > 0 && { jobs }),
    ...(letters > 0 && { letters }),
    cursors: cursors.slice(0, LISTED_CURSORS_MAX),
    ...sumUnlisted([
      ...cursors.slice(LISTED_CURSORS_MAX),
      ...plans.flatMap(({ unlisted }) => unlisted ?? []),
    ]),
    cursorCount: sum("cursorCount"),
  };
}

const DEFAULT_LOG_REJECTION: PlanRejection = {
  reason: "is_default",
  explanation: "it serves requests that do not name a topic",
  remedy: "trim it to delete its records",
};

/** Returns the plan for moving a cursor to `toOffset`. */
export function planCursorMove(
  catalog: TopicCatalog,
  cursor: CursorState,
  { log, toOffset }: { readonly log: LogState; readonly toOffset: number },
): Plan {
  const plan = planCursorMoves(
    `move ${describeCursor(cursor.name, escapeInvisible)} of ${
      describeLog(catalog, log.name, escapeInvisible)
    } to ${toOffset}`,
    [describeMove(log, cursor, toOffset)],
  );
  return { ...plan, remarks: describeGaps([log]) };
}

/** Returns the plan of a change that only moves cursors. */
export function planCursorMoves(
  change: string,
  moves: readonly AffectedCursor[],
): Plan {
  return { ...NO_EFFECT, change, ...summarizeAffectedCursors(moves) };
}

/**
 * Returns the plan for deleting a cursor. Its unread records count as skipped.
 */
export function planCursorDeletion(
  catalog: TopicCatalog,
  cursor: CursorState,
  { log, queue }: {
    readonly log: LogState;
    readonly queue?: QueueState | undefined;
  },
): Plan {
  const reader = queue === undefined
    ? `${describeCursor(cursor.name, escapeInvisible)} of ${
      describeLog(catalog, log.name, escapeInvisible)
    }`
    : describeLogQueue(catalog, queue, escapeInvisible);
  const letters = countStoredDead(queue === undefined ? [] : [queue]);
  return {
    ...NO_EFFECT,
    ...(letters > 0 && { letters }),
    remarks: queue === undefined ? [] : [
      ...describeStoredJobs([queue]),
      ...log.nextOffset > log.startOffset ? [QUEUE_RESTARTS] : [],
    ],
    change: `delete ${reader}`,
    ...summarizeAffectedCursors([describeDeletion(log, cursor, queue)]),
  };
}

/** Describes the deletion of a cursor. A queue skips its open jobs, wherever they are. */
function describeDeletion(
  log: LogState,
  cursor: CursorState,
  queue: QueueState | undefined,
): AffectedCursor {
  const move = describeMove(log, cursor, log.nextOffset);
  if (queue === undefined) return move;
  const openCount = queue.finished.countOpenBelow(log.nextOffset);
  return toQueueMove(move, {
    openCount,
    storedCount: countStoredJobs(queue.store),
  });
}

/**
 * Adapts the move of a cursor to a queue. That skips `openCount` offsets of the main line
 * and `storedCount` jobs of the store, but no job that has ended.
 */
export function toQueueMove(
  move: AffectedCursor,
  { openCount, storedCount }: {
    readonly openCount: number;
    readonly storedCount: number;
  },
): AffectedCursor {
  return { ...move, skipped: Math.min(move.skipped, openCount) + storedCount };
}

/** Returns a remark if the numbers of records in a plan are only upper bounds. */
export function describeGaps(logs: readonly LogState[]): string[] {
  const isBound = logs.some((log) =>
    mayHaveGaps(log) && log.nextOffset > log.startOffset
  );
  return isBound ? ["the counts may include offsets without a record"] : [];
}

/**
 * Returns the number of dead jobs in the stores of queues. A share group keeps them there
 * instead of in a dead-letter log, so they are deleted with the queue.
 */
function countStoredDead(queues: readonly QueueState[]): number {
  return queues.reduce((sum, { store }) => sum + store.summary.dead, 0);
}

/** Returns a remark on the open jobs in the stores of queues that a change deletes. */
function describeStoredJobs(queues: readonly QueueState[]): string[] {
  const count = queues.reduce((sum, it) => sum + countStoredJobs(it.store), 0);
  return describeDroppedJobs({ count });
}

/** Returns a remark on the stored jobs that a change drops, unless there are none. */
export function describeDroppedJobs(
  { count, isBound }: { readonly count: number; readonly isBound?: boolean },
): string[] {
  if (count === 0) return [];
  const amount = isBound ? `up to ${count}` : count;
  return [`the open jobs that this drops include ${amount} waiting on disk`];
}

function summarizeDeletedRecords(log: LogState, records: number) {
  return { records, bytes: Math.round(records * averageRecordBytes(log)) };
}

/** Counts the cursors, and lists by name those that skip the most records. */
function summarizeAffectedCursors(moves: readonly AffectedCursor[]) {
  const byName = moves.toSorted((a, b) =>
    Number(a.name > b.name) - Number(a.name < b.name)
  );
  const worst = new Set(
    byName.toSorted((a, b) => b.skipped - a.skipped)
      .slice(0, LISTED_CURSORS_MAX),
  );
  const cursors = byName.filter((cursor) => worst.has(cursor));
  const omitted = byName.filter((cursor) => !worst.has(cursor));
  return { cursors, cursorCount: moves.length, ...sumUnlisted(omitted) };
}

/** Returns the totals of the cursors that a plan does not list. */
function sumUnlisted(
  moves: readonly NonNullable<Plan["unlisted"]>[],
): Pick<Plan, "unlisted"> {
  if (moves.length === 0) return {};
  const skipped = moves.reduce((sum, move) => sum + move.skipped, 0);
  const repeated = moves.reduce((sum, move) => sum + move.repeated, 0);
  return { unlisted: { skipped, repeated } };
}

/**
 * Describes a cursor's move. Records that were already deleted do not count as
 * skipped.
 */
export function describeMove(
  log: LogState,
  { name, holder, offset: fromOffset }: Pick<
    CursorState,
    "name" | "holder" | "offset"
  >,
  toOffset: number,
): AffectedCursor {
  const firstReadableOffset = Math.max(fromOffset, log.startOffset);
  return {
    log: log.name,
    name,
    holder,
    fromOffset,
    toOffset,
    skipped: Math.max(0, toOffset - firstReadableOffset),
    repeated: Math.max(0, Math.min(fromOffset, log.nextOffset) - toOffset),
  };
}
