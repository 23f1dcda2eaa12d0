/**
 * Limits the time of one pass over the partitions of a fetch. A limit on bytes would not,
 * because a small entry costs as much as kilobytes of a large one.
 */
import {
  SLICE_MS,
  type WorkKind,
} from "../../../../core/timing/time_slicer.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { isBacklog } from "../../records/backlog.ts";

/** The time for backlogs. Other requests take several turns, and wait this long in each. */
const BACKLOG_MS = 1;
/** The size that only large batches reach in that time. Their reader needs large responses. */
const BULK_BYTES_MIN = 512 * 1024;
/** The time that each partition of a fetch adds, because every response has to visit it. */
const PARTITION_MS = 0.002;
/** The work of one read, as a number of records. */
const READ_COST = 8;
/** The work that a pass may do however long it takes, so that small fetches are complete. */
const UNTIMED_COST = 512;

/** Returns the kind of work of a fetch. One with a backlog must not delay those without. */
export function getWorkKind(unreadCountMax: number): WorkKind {
  return isBacklog(unreadCountMax) ? "catch_up" : "transcode";
}

/** The time and the work of one pass. */
export class PassBudget {
  readonly #clock: RaftGroup["clock"];
  readonly #partitionCount: number;
  readonly #startMs: number;
  #cost = 0;

  constructor(clock: RaftGroup["clock"], partitionCount: number) {
    this.#clock = clock;
    this.#partitionCount = partitionCount;
    this.#startMs = clock.monotonicMs();
  }

  /** Records a read that has returned a number of records. */
  charge(recordCount: number): void {
    this.#cost += READ_COST + recordCount;
  }

  /** Reports whether a partition with some unread offsets must wait, given the size of the response. */
  isSpent(unreadCount: number, responseBytes: number): boolean {
    if (this.#cost < UNTIMED_COST) return false;
    const isSlow = isBacklog(unreadCount) && responseBytes < BULK_BYTES_MIN;
    const limitMs = isSlow ? BACKLOG_MS : SLICE_MS;
    return this.#clock.monotonicMs() - this.#startMs >=
      limitMs + this.#partitionCount * PARTITION_MS;
  }
}
