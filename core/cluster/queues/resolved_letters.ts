/**
 * The rule for which dead letters are resolved, which means retried, discarded or deleted.
 * They are those below the cursor `REQUEUE_CURSOR`, and those that are finished in the
 * queue `RESOLVED_QUEUE`.
 */
import type { LogId } from "../../ids.ts";
import type { Cursors } from "../cursors/cursors.ts";
import type { Logs, LogState } from "../logs/logs.ts";
import {
  findParentLog,
  REQUEUE_CURSOR,
  RESOLVED_QUEUE,
} from "./dead_letter_log.ts";
import type { Queues } from "./queues.ts";

/** The sections that record which letters are resolved. */
interface Resolutions {
  readonly cursors: Cursors;
  readonly queues: Queues;
}

/**
 * Returns the first offset of a dead-letter log, from `from` on, that has not been retried
 * or discarded. `from` must not precede the log's lowest offset.
 */
export function findUnresolvedOffset(
  { cursors, queues }: Resolutions,
  { logId, from }: { readonly logId: LogId; readonly from: number },
): number {
  const cursor = cursors.get({ logId, name: REQUEUE_CURSOR });
  const offset = Math.max(from, cursor?.offset ?? 0);
  const resolved = queues.get({ logId, name: RESOLVED_QUEUE })?.finished;
  return resolved?.nextOpenOffset(offset) ?? offset;
}

/**
 * Returns the number of unresolved records in a range of a dead-letter log. The range must
 * not start before the log's lowest offset.
 */
export function countUnresolved(
  sections: Resolutions,
  { logId, from, end }: {
    readonly logId: LogId;
    readonly from: number;
    readonly end: number;
  },
): number {
  const start = findUnresolvedOffset(sections, { logId, from });
  if (start >= end) return 0;
  const resolved = sections.queues.get({ logId, name: RESOLVED_QUEUE })
    ?.finished;
  if (resolved === undefined) return end - start;
  return resolved.countOpenBelow(end) - resolved.countOpenBelow(start);
}

/**
 * Returns a function that counts the unresolved records before an offset, if a log is the
 * dead-letter log of a log with a queue.
 */
export function createLetterCounter(
  sections: Resolutions & { readonly logs: Logs },
  { id: logId, name, startOffset: from }: LogState,
): ((end: number) => number) | undefined {
  const parent = findParentLog(sections, name);
  if (parent === undefined) return undefined;
  if (sections.queues.listByLog(parent.id).length === 0) return undefined;
  return (end) => countUnresolved(sections, { logId, from, end });
}
