/**
 * The rule for which dead letters are resolved, which means retried, discarded or deleted.
 * They are those below the cursor `REQUEUE_CURSOR`, and those that are finished in the
 * queue `RESOLVED_QUEUE`.
 */
import type { LogId } from "../../ids.ts";
import type { Cursors } from "../cursors/cursors.ts";
import type { Logs, LogState } from "../logs/logs.ts";
import {
  DEAD_LETTER_LOG_SUFFIX,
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
 * Returns a function that counts the unresolved records before an offset, if a log is the
 * dead-letter log of a log with a queue.
 */
export function createLetterCounter(
  sections: Resolutions & { readonly logs: Logs },
  { id: logId, name, startOffset }: LogState,
): ((endOffset: number) => number) | undefined {
  const { logs, queues } = sections;
  if (!name.endsWith(DEAD_LETTER_LOG_SUFFIX)) return undefined;
  const sourceId = logs.findId(name.slice(0, -DEAD_LETTER_LOG_SUFFIX.length));
  if (sourceId === undefined || queues.listByLog(sourceId).length === 0) {
    return undefined;
  }
  const from = findUnresolvedOffset(sections, { logId, from: startOffset });
  const resolved = queues.get({ logId, name: RESOLVED_QUEUE })?.finished;
  const countBelow = (offset: number): number =>
    resolved?.countOpenBelow(offset) ?? offset;
  return (endOffset) => Math.max(0, countBelow(endOffset) - countBelow(from));
}
