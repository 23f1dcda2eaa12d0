/**
 * A sample of the oldest failed jobs in a store, for the statistics of its queue. The
 * store has no index by age, so the leader notes the jobs that it parks. After an
 * election, a job is thus in the sample from its next failure on.
 */
import type { StoreState } from "../../../../core/cluster/queues/store_state.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import type { StoreWrite } from "./store_write.ts";

/** Maximum number of jobs in the sample. */
const SAMPLE_SIZE_MAX = 32;

/** A failed job, and the time at which it first became due. */
export interface Retry {
  readonly offset: number;
  readonly attempts: number;
  readonly firstDueMs: number;
}

/** The oldest failed jobs that a leader has parked, until they end. */
export class OldestRetries {
  /** The jobs, oldest first. */
  #jobs: Retry[] = [];

  /** Applies a committed write. */
  update(write: StoreWrite): void {
    const stale = new Set([...write.removed, ...write.forgotten]);
    for (const { offset } of write.retries) stale.add(offset);
    const jobs = this.#jobs.filter(({ offset }) => !stale.has(offset));
    for (const { offset, attempts, appendTimeMs, record } of write.retries) {
      const notBeforeMs = parseNotBefore(decodeRecord(record, 0).headers);
      const firstDueMs = Math.max(appendTimeMs, notBeforeMs);
      jobs.push({ offset, attempts, firstDueMs });
    }
    jobs.sort((a, b) => a.firstDueMs - b.firstDueMs || a.offset - b.offset);
    this.#jobs = jobs.slice(0, SAMPLE_SIZE_MAX);
  }

  /** Returns the oldest job that is still open. */
  find({ returned }: Readonly<StoreState>): Retry | undefined {
    return this.#jobs.find(({ offset }) =>
      returned.get(offset)?.isOpen !== false
    );
  }
}
