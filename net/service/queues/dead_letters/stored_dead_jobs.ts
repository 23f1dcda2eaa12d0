/** Retries and discards the dead jobs of a share group, which are in its queue's store. */
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import {
  isJobReplaced,
  readDeath,
  readIdHeader,
} from "../outcomes/job_entries.ts";
import { cancelReopenedJobs } from "../outcomes/replacements.ts";
import { decodeValue } from "../store/job_store.ts";
import { visitRecords } from "../store/store_cleanup.ts";
import {
  DEAD_JOB,
  KEY_KINDS,
  STORED_RECORD_BYTES_MAX,
  type StoredDeadJob,
  toDeadKey,
} from "../store/store_format.ts";
import type { StoreWrite } from "../store/store_write.ts";
import { reopenJob } from "./dead_job_retry.ts";

/** Maximum number of jobs that `retryOldestStoredJobs` retries. */
const BATCH_JOBS_MAX = 1_000;

/**
 * Retries or discards dead jobs, and returns the offsets of those that it found. A retry
 * gives a job `value`, if that is set. The caller must not retry a job that is marked as
 * replaced. Throws `too_large`.
 */
export async function changeStoredDeadJobs(
  raftGroup: RaftGroup,
  { storeWriter, mover, state: { logId } }: LeaderQueue,
  { offsets, action, value }: {
    readonly offsets: readonly number[];
    readonly action: "retry" | "discard";
    readonly value?: Uint8Array | undefined;
  },
): Promise<Set<number>> {
  await mover.forget(offsets);
  // The jobs become due in this order, which is the order of their keys.
  offsets = offsets.toSorted((a, b) => a - b);
  const changed = new Set<number>();
  const jobs: { id: string; offset: number }[] = [];
  for (let index = 0; index < offsets.length;) {
    await storeWriter.run(async ({ write, timeSlicer }) => {
      const { store, signal } = write;
      for (; index < offsets.length && !write.isFull; index++) {
        const offset = offsets[index]!;
        await timeSlicer.take("job_move", 0);
        const dead = await store.findDead(offset, signal);
        if (dead === undefined || store.queue.store.returned.has(offset)) {
          continue;
        }
        if (action === "retry") {
          const result = await addRetry(raftGroup, write, { ...dead, value });
          if (result === "write_full") return;
          if (result === "record_deleted") continue;
          if (result.id !== undefined) jobs.push({ id: result.id, offset });
        }
        write.delete(toDeadKey(offset));
        write.summary.dead = Math.max(0, write.summary.dead - 1);
        changed.add(offset);
      }
    });
  }
  await cancelReopenedJobs(raftGroup, { logId, jobs });
  return changed;
}

/**
 * Retries one batch of the jobs that died until `untilMs`, and discards the replaced ones
 * among them. Returns the numbers of both.
 */
export async function retryOldestStoredJobs(
  raftGroup: RaftGroup,
  queue: LeaderQueue,
  { untilMs, signal }: {
    readonly untilMs: number;
    readonly signal: AbortSignal;
  },
): Promise<{ readonly retried: number; readonly discarded: number }> {
  const { storeWriter, state: { store, logId } } = queue;
  const offsets: number[] = [];
  let next: number | undefined = store.summary.deadPosition;
  let isUnbroken = true;
  while (next !== undefined && offsets.length === 0) {
    const from: number = next;
    next = await storeWriter.run(async (draft) => {
      const selects = ({ key }: { key: string }): boolean =>
        key.startsWith(KEY_KINDS.deadJob);
      const position = await visitRecords(
        draft,
        { from, selects },
        (record) => {
          const { offset, copy } = decodeValue(DEAD_JOB, record.value);
          // The next request can start at the first job that is still dead.
          if (isUnbroken) draft.write.summary.deadPosition = record.position;
          isUnbroken = false;
          const isDeleted = copy === undefined &&
            offset < (raftGroup.replica.logs.startOffset(logId) ?? 0);
          if (record.appendTimeMs <= untilMs && !isDeleted) {
            offsets.push(offset);
          }
          return offsets.length < BATCH_JOBS_MAX;
        },
      );
      return position;
    });
  }
  const selected = { retry: [] as number[], discard: [] as number[] };
  for (const offset of offsets) {
    const isReplaced = await isJobReplaced(
      raftGroup,
      { logId, offset },
      signal,
    );
    selected[isReplaced ? "discard" : "retry"].push(offset);
  }
  const change = async (action: "retry" | "discard"): Promise<number> => {
    const request = { offsets: selected[action], action };
    return (await changeStoredDeadJobs(raftGroup, queue, request)).size;
  };
  return { retried: await change("retry"), discarded: await change("discard") };
}

/** Adds the retry of a dead job to a write, and returns the ID in its header. */
async function addRetry(
  raftGroup: RaftGroup,
  write: StoreWrite,
  { value, ...dead }: StoredDeadJob & {
    readonly value: Uint8Array | undefined;
  },
): Promise<
  { readonly id: string | undefined } | "write_full" | "record_deleted"
> {
  const { store, signal } = write;
  const [{ queue }, { offset }] = [store, dead];
  const job = (await store.readDeadRecord(dead, { signal }))?.record;
  if (job === undefined) return "record_deleted";
  const record = encodeRecords([{ ...job, value: value ?? job.value }]);
  if (record.length > STORED_RECORD_BYTES_MAX) {
    throw new ProglogError(
      "too_large",
      `Cannot retry job ${offset}: its record has ${record.length} bytes, and the limit is ${STORED_RECORD_BYTES_MAX}. Produce it again, and discard the job`,
    );
  }
  if (!write.fits(record.length)) return "write_full";
  const death = await readDeath(raftGroup, { queue, offset }, signal) ?? dead;
  reopenJob(raftGroup, write, { offset, job, record, death });
  return { id: readIdHeader(job) };
}
