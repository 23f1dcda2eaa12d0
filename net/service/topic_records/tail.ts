/**
 * Finds the start of the last N records of a topic, by merging its partitions
 * backward from their ends. The replicated state has the time of each partition's
 * last append, so partitions without a recent record are not read.
 */
import { Heap, type HeapItem } from "../../../core/collections/heap.ts";
import { offset } from "../../../core/ids.ts";
import {
  offsetAfter,
  recordOffset,
} from "../../../core/log/record/batch_offsets.ts";
import { type ReadContext, readWhenWarm } from "../cold_reads.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { ServedLog } from "../replica.ts";

/** The target size of one read. */
const READ_BYTES = 64 * 1024;
/** Maximum number of records whose times are held, in all partitions together. */
const HELD_RECORDS_MAX = 100_000;

/** The time slicer of a search, and the means to cancel it. */
export interface SearchContext extends ReadContext {
  readonly raftGroup: Pick<RaftGroup, "timeSlicer">;
}

/** A partition to search. */
export interface TailPartition {
  readonly log: ServedLog;
  /** The latest append time of its records. */
  readonly appendedMs: number;
}

interface Stamp {
  readonly offset: number;
  readonly timeMs: number;
}

/** The progress of the search in one partition. */
interface Scan extends HeapItem {
  readonly index: number;
  readonly log: ServedLog;
  /** The offset from which the records belong to the tail. */
  start: number;
  /** The offset from which the records have been read. */
  readFrom: number;
  /** The number of offsets in the next read. */
  width: number;
  /** The records that were read and are not in the tail, in offset order. */
  stamps: Stamp[];
  /** The time of the last of `stamps`, or an upper bound if there is none. */
  timeMs: number;
}

/**
 * Returns the offset in each partition at which the last `count` records of all
 * of them start. Throws like `ServedLog.read`.
 */
export async function findTopicTail(
  context: SearchContext,
  partitions: readonly TailPartition[],
  count: number,
): Promise<number[]> {
  const totalCount = partitions.reduce(
    (sum, { log }) => sum + log.countRecords(log.lowestOffset),
    0,
  );
  if (totalCount <= count) return partitions.map(({ log }) => log.lowestOffset);
  const scans = partitions.map(({ log, appendedMs: timeMs }, index): Scan => {
    const range = {
      start: log.stableOffset,
      readFrom: log.stableOffset,
      width: 1,
    };
    return { index, log, ...range, stamps: [], timeMs, heapIndex: 0 };
  });
  const heap = new Heap<Scan>((a, b) =>
    (a.timeMs - b.timeMs || a.index - b.index) > 0
  );
  for (const scan of scans) if (hasRecords(scan)) heap.add(scan);
  const heldMax = Math.ceil(HELD_RECORDS_MAX / heap.size);
  for (let remaining = count; remaining > 0 && heap.first !== undefined;) {
    const scan = heap.first;
    heap.remove(scan);
    if (heap.size === 0 && !scan.log.mayHaveGaps) {
      scan.start -= remaining;
      break;
    }
    const stamp = scan.stamps.pop();
    if (stamp === undefined) await readBackward(context, scan, heldMax);
    else {
      scan.start = stamp.offset;
      remaining -= 1;
    }
    scan.timeMs = scan.stamps.at(-1)?.timeMs ?? scan.timeMs;
    if (hasRecords(scan)) heap.add(scan);
  }
  return scans.map(({ start, log }) => Math.max(start, log.lowestOffset));
}

function hasRecords({ stamps, readFrom, log }: Scan): boolean {
  return stamps.length > 0 || readFrom > log.lowestOffset;
}

/** Reads the range before `scan.readFrom`, and keeps its last `heldMax` records. */
async function readBackward(
  context: SearchContext,
  scan: Scan,
  heldMax: number,
): Promise<void> {
  const { log, readFrom: end } = scan;
  scan.readFrom = Math.max(end - scan.width, 0);
  for (let from = scan.readFrom; from < end;) {
    const batch = await readWhenWarm(
      context,
      () =>
        context.raftGroup.timeSlicer.deferIfDue("catch_up") ?? log.read({
          offset: offset(Math.max(from, log.lowestOffset)),
          endOffset: offset(end),
          bytesMax: READ_BYTES,
          headroomBytes: 0,
          appendTimes: "all",
          gaps: log.mayHaveGaps ? "span" : "stop",
        }),
    );
    if (batch === undefined) break;
    const { laterTimes = [] } = batch;
    let timeMs = batch.appendTimeMs;
    for (let index = 0, change = 0; index < batch.count; index++) {
      if (laterTimes[change]?.first === index) {
        timeMs = laterTimes[change++]!.appendTimeMs;
      }
      scan.stamps.push({ offset: recordOffset(batch, index), timeMs });
    }
    if (scan.stamps.length > heldMax) {
      scan.stamps = scan.stamps.slice(-heldMax);
      scan.readFrom = scan.stamps[0]!.offset;
    }
    from = offsetAfter(batch);
  }
  // The range grows beyond `heldMax` offsets only while gaps keep it sparse.
  scan.width = scan.stamps.length < heldMax / 2 ? 2 * scan.width : heldMax;
}
