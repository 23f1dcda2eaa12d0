/**
 * Defines the name of a log's dead-letter log, which stores the jobs that
 * failed permanently (dead letters). It also names the cursor and the internal
 * queue that track which dead letters an operator has resolved. The names are
 * stored and must never change.
 */
import { crc32 } from "../../bytes/crc32.ts";
import { SHORT_NAME_BYTES_MAX } from "../../names.ts";
import type { CursorRef } from "../cursors/cursor_commands.ts";
import type { Logs, LogState } from "../logs/logs.ts";

/** The suffix that turns a log's name into the name of its dead-letter log. */
export const DEAD_LETTER_LOG_SUFFIX = ".dead";

/**
 * The name of the cursor that tracks the progress of `proglog work --requeue`.
 * All dead letters below its offset have been requeued.
 */
export const REQUEUE_CURSOR = "requeue";

/**
 * The name of the internal queue that records which dead letters were retried
 * or discarded individually. It has no workers and is omitted from listings and
 * metrics.
 */
export const RESOLVED_QUEUE = "proglog.resolved";

/** Reports whether a cursor or queue is internal. */
export function isInternalCursor({ name }: Pick<CursorRef, "name">): boolean {
  return name === RESOLVED_QUEUE;
}

/** Reports whether a cursor or queue of a log records which dead letters are resolved. */
export function resolvesLetters(
  logName: string,
  cursor: Pick<CursorRef, "name">,
): boolean {
  return isInternalCursor(cursor) ||
    (cursor.name === REQUEUE_CURSOR &&
      logName.endsWith(DEAD_LETTER_LOG_SUFFIX));
}

/**
 * Returns the name of a log's dead-letter log: "NAME.dead". If that is too
 * long, the end of NAME is replaced with a checksum of the whole name.
 */
export function deadLetterLogName(logName: string): string {
  const name = `${logName}${DEAD_LETTER_LOG_SUFFIX}`;
  if (name.length <= SHORT_NAME_BYTES_MAX) return name;
  const checksum = crc32(logName).toString(16).padStart(8, "0");
  const suffix = `-${checksum}${DEAD_LETTER_LOG_SUFFIX}`;
  return `${logName.slice(0, SHORT_NAME_BYTES_MAX - suffix.length)}${suffix}`;
}

/** Returns the dead-letter log of a log, if it exists. A stored one may have an unshortened name. */
export function findDeadLetterLog(
  logs: Pick<Logs, "findId" | "get">,
  logName: string,
): LogState | undefined {
  const id = logs.findId(deadLetterLogName(logName)) ??
    logs.findId(`${logName}${DEAD_LETTER_LOG_SUFFIX}`);
  return id === undefined ? undefined : logs.get(id);
}

/**
 * Returns the parent of a dead-letter log, which is the log that it is named after, if
 * that exists. A shortened name is resolved only if the parent has a queue.
 */
export function findParentLog(
  { logs, queues }: {
    readonly logs: Pick<Logs, "findId" | "get">;
    readonly queues: { values(): Iterable<CursorRef> };
  },
  name: string,
): LogState | undefined {
  if (!name.endsWith(DEAD_LETTER_LOG_SUFFIX)) return undefined;
  const id = logs.findId(name.slice(0, -DEAD_LETTER_LOG_SUFFIX.length));
  if (id !== undefined) return logs.get(id);
  return [...queues.values()].map(({ logId }) => logs.get(logId))
    .find((log) => log !== undefined && deadLetterLogName(log.name) === name);
}
