/** The figures of a work queue, for listings and metrics. */
import type {
  OldestJob,
  QueueStats,
} from "../../../core/cluster/queue_stats.ts";
import type { QueueState } from "../../../core/cluster/queues.ts";
import { parseNotBefore } from "../../../core/log/job_headers.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { readSingleRecord, type ServedLog } from "../replica.ts";
import type { LeaderQueue } from "./leader_queue.ts";

export interface QueueView {
  readonly state: QueueState;
  readonly log: ServedLog;
  /** Undefined if the leader has not opened the queue yet. */
  readonly queue: LeaderQueue | undefined;
  readonly nowMs: number;
}

/** Returns the figures of a queue at the leader. Throws if the oldest job is unreadable. */
export function queueFactsOf(view: QueueView): QueueStats {
  const { state, log, queue } = view;
  const { finished } = state;
  const running = queue?.running().map(({ offset }) => offset) ?? [];
  const goneCount = finished.countOpenBelow(log.lowestOffset);
  const open = Math.max(0, finished.countOpenBelow(log.nextOffset) - goneCount);
  // These are deleted from the log, but may yet be done or get a letter.
  const savedCount = [...running, ...state.deadOffsets]
    .filter((offset) => offset < log.lowestOffset && !finished.has(offset))
    .length;
  return {
    workers: queue?.workerCount ?? state.workers.size,
    open,
    running: running.length,
    failed: state.failed.size,
    delayed: queue?.delayedCount ?? 0,
    dead: state.deadLetterCount,
    deleted: state.deletedCount + goneCount - savedCount,
    isAtLimit: queue?.isAtLimit ?? false,
    oldest: open === 0 ? undefined : findOldest(view, running),
  };
}

/** Compares the first job of each kind. A blocked job is behind one of these. */
function findOldest(
  view: QueueView,
  running: readonly number[],
): OldestJob | undefined {
  const { state, log, queue, nowMs } = view;
  const lowestOf = (offsets: Iterable<number>): number => {
    let lowest = Infinity;
    for (const offset of offsets) {
      if (offset >= log.lowestOffset) lowest = Math.min(lowest, offset);
    }
    return lowest;
  };
  const due = [
    lowestOf(running),
    lowestOf(state.failed.keys()),
    queue?.firstReady?.offset ?? Infinity,
  ].filter((offset) => offset < Infinity);
  const candidates = due.length > 0
    ? due
    : [state.finished.nextOpenOffset(log.lowestOffset)];
  return candidates.map((offset) => ({
    offset,
    attempts: state.failed.get(offset)?.attempts ?? 0,
    ageMs: Math.max(0, nowMs - (dueTimeOf(log, offset) ?? nowMs)),
    worker: queue?.describe(offset)?.worker,
  })).sort((a, b) => b.ageMs - a.ageMs || a.offset - b.offset)[0];
}

function dueTimeOf(log: ServedLog, offset: number): number | undefined {
  const batch = readSingleRecord(log, offset);
  if (batch === undefined) return undefined;
  const { headers } = decodeRecord(batch.buffer, batch.recordsStart);
  return Math.max(batch.appendTimeMs, parseNotBefore(headers));
}
