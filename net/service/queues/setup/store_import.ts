/** Adds the jobs of a backup to the store of a restored queue. */
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import { isJobActive } from "../../../../core/cluster/queues/queues.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import type { PutQueueRequest_StoredJob } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import type { RaftGroup } from "../../raft_group.ts";
import { createDeathEntry, locateLog } from "../outcomes/job_entries.ts";
import { DEAD_JOB, toDeadKey, toJobKey } from "../store/store_format.ts";
import type { Draft, StoreWriter } from "../store/store_writer.ts";

/** A job to import. Its record has been validated. */
export type ImportedJob = Plain<PutQueueRequest_StoredJob>;

/**
 * Stores jobs whose offsets have left the main line. The jobs of a key keep the order in
 * which they are given. It skips a job that the store has or had, so it can be repeated.
 */
export async function importStoredJobs(
  { replica, ledgers }: RaftGroup,
  writer: StoreWriter,
  jobs: readonly ImportedJob[],
): Promise<void> {
  const { queue } = writer.store;
  if (jobs.some(hasDied)) {
    await ledgers.create(locateLog(replica, queue.logId).ownerId);
  }
  for (let index = 0; index < jobs.length;) {
    await writer.run(async (draft) => {
      const { write, timeSlicer } = draft;
      const added = new Set<number>();
      for (; index < jobs.length; index++) {
        const job = jobs[index]!;
        if (!write.fits(job.record.length)) return;
        await timeSlicer.yieldIfDue();
        if (added.has(job.offset) || await isKnown(draft, job)) continue;
        added.add(job.offset);
        if (job.isDead) addDeadJob(draft, job);
        else await addWaitingJob(draft, job);
        if (hasDied(job)) {
          write.ledgerEntries.push(
            createDeathEntry(
              replica,
              { queue, offset: job.offset },
              {
                // An open job counts only the attempts since its retry.
                attempts: job.isDead ? job.attempts : 0,
                reason: job.isDead ? job.reason : "",
                isRetried: !job.isDead,
                isCorrected: job.isCorrected,
                letterLogId: 0,
              },
            ),
          );
        }
      }
    });
  }
}

/** Reports whether a job needs a death entry, which also records a correction. */
function hasDied({ isDead, isCorrected }: ImportedJob): boolean {
  return isDead || isCorrected;
}

async function isKnown(
  { write: { store, signal } }: Draft,
  { offset }: ImportedJob,
): Promise<boolean> {
  if (isJobActive(store.queue, offset)) return true;
  const record = await store.findRecord(toJobKey(offset), signal) ??
    await store.findRecord(toDeadKey(offset), signal);
  return record !== undefined;
}

/** Stores a dead job of a share group. */
function addDeadJob({ write }: Draft, job: ImportedJob): void {
  const copy = job.record.length > 0
    ? { ...job, keptUntilMs: job.dueMs }
    : undefined;
  write.put(toDeadKey(job.offset), DEAD_JOB, { ...job, copy });
  write.summary.dead += 1;
}

/** Stores an open job. The first admitted job of a key becomes the guard of its chain. */
async function addWaitingJob(
  { write, chains }: Draft,
  job: ImportedJob,
): Promise<void> {
  const key = toOrderKey(decodeRecord(job.record, 0).key);
  if (!job.isAdmitted) return write.add({ ...job, key, state: "delayed" });
  if (key !== undefined && write.store.queue.isByKey) {
    if (await chains.load(key) !== undefined) {
      write.add({ ...job, key, state: "blocked" });
      return chains.append(key, job);
    }
    chains.prepend(key, job.offset, []);
  }
  write.add({ ...job, key, state: "retrying" });
}
