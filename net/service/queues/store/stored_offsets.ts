/** Finds the offsets of the open jobs in a store. That needs a scan, because it is not sorted by offset. */
import type { QueueState } from "../../../../core/cluster/queues/queues.ts";
import { countStoredJobs } from "../../../../core/cluster/queues/store_state.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { Call } from "../../types.ts";
import { decodeJob, JobStore } from "./job_store.ts";
import { KEY_KINDS, type StoredJob } from "./store_format.ts";

/** Maximum number of records that are read from a store in order to be exact. */
const SCANNED_RECORDS_MAX = 500_000;

/** A selection of the jobs in a store. */
interface Selection {
  readonly queue: QueueState;
  readonly toOffset: number;
  /** Selects among the jobs before `toOffset`. By default, all are selected. */
  readonly selects?: (job: StoredJob) => boolean;
}

/** Returns the offsets of the open stored jobs before `toOffset`, unless the store is too large. */
export async function listStoredJobsBelow(
  { replica, scheduler, timeSlicer }: RaftGroup,
  { signal }: Call,
  { queue, toOffset, selects }: Selection,
): Promise<Set<number> | undefined> {
  const offsets = new Set<number>();
  if (countStoredJobs(queue.store) === 0 || toOffset === 0) return offsets;
  const store = new JobStore(replica, queue);
  const end = await store.waitForEnd(scheduler);
  if ((store.log?.countRecords(0) ?? 0) > SCANNED_RECORDS_MAX) return undefined;
  const records = store.scan({ from: 0, end }, { signal, timeSlicer });
  for await (const record of records) {
    const { key, value } = record;
    if (!key.startsWith(KEY_KINDS.job)) continue;
    const offset = Number(key.slice(KEY_KINDS.job.length));
    const hasEnded = value === undefined ||
      queue.store.returned.get(offset)?.isOpen === false;
    const isSelected = !hasEnded && offset < toOffset &&
      (selects?.(decodeJob(record)!) ?? true);
    if (isSelected) offsets.add(offset);
    else offsets.delete(offset);
  }
  return offsets;
}

/**
 * Returns the offset of the first open job of a queue, wherever it waits. If the store is
 * too large, the result is the offset at which the queue has started.
 */
export async function findFirstOpenOffset(
  raftGroup: RaftGroup,
  call: Call,
  queue: QueueState,
): Promise<number> {
  // No job below the floor can move to the store during the scan.
  const toOffset = queue.finished.floor;
  const offsets = await listStoredJobsBelow(raftGroup, call, {
    queue,
    toOffset,
  });
  return offsets?.values().reduce((a, b) => Math.min(a, b), toOffset) ??
    queue.store.startOffset;
}
