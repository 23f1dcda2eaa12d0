/** The figures of a work queue, for listings and metrics. */
import type { QueueState } from "../../../core/cluster/queues.ts";
import { notBeforeIn } from "../../../core/log/job_headers.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { readSingleRecord, type ServedLog } from "../replica.ts";
import type { LeaderQueue } from "./leader_queue.ts";

export interface QueueFacts {
  readonly workers: number;
  /** Number of jobs that are neither done nor dead. */
  readonly open: number;
  /** Number of open jobs that workers hold. */
  readonly running: number;
  /** Number of open jobs that have failed and will be retried. */
  readonly failed: number;
  /** Number of open jobs, as far as they are scanned, that are not due yet. */
  readonly delayed: number;
  /** Number of dead letters since the queue was created. */
  readonly dead: number;
  /** Number of jobs that were deleted from the log before they were done. */
  readonly deleted: number;
  /** Whether waiting jobs keep later ones from being read. */
  readonly isAtLimit: boolean;
  /** The oldest job that is due or has failed, else the first open one, if any. */
  readonly oldest: OldestJob | undefined;
}

export interface OldestJob {
  readonly offset: number;
  /** Number of its failed attempts. */
  readonly attempts: number;
  /** Time since it was appended or became due; 0 if it is delayed. */
  readonly ageMs: number;
  /** The worker that holds it; empty if none does. */
  readonly worker: string;
}

export interface QueueView {
  readonly state: QueueState;
  readonly log: ServedLog;
  /** Undefined if the leader has not opened the queue yet. */
  readonly queue: LeaderQueue | undefined;
  readonly nowMs: number;
}

/** Returns the figures of a queue at the leader. Throws if the oldest job is unreadable. */
export function queueFactsOf(view: QueueView): QueueFacts {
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
    dead: state.letterCount,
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
    : [state.finished.firstOpenFrom(log.lowestOffset)];
  return candidates.map((offset) => ({
    offset,
    attempts: state.failed.get(offset)?.attempts ?? 0,
    ageMs: Math.max(0, nowMs - (dueTimeOf(log, offset) ?? nowMs)),
    worker: queue?.describe(offset)?.worker ?? "",
  })).sort((a, b) => b.ageMs - a.ageMs || a.offset - b.offset)[0];
}

function dueTimeOf(log: ServedLog, offset: number): number | undefined {
  const batch = readSingleRecord(log, offset);
  if (batch === undefined) return undefined;
  const { headers } = decodeRecord(batch.buffer, batch.recordsStart);
  return Math.max(batch.appendTimeMs, notBeforeIn(headers));
}
