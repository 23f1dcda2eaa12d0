/** Releases the delayed jobs in the store of a queue that has begun to ignore delays. */
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import { decodeRecord } from "../../../../core/log/record/record_walk.ts";
import type { RaftGroup } from "../../raft_group.ts";
import type { LeaderQueue } from "../leader_queue.ts";
import type { JobResult } from "../worker_link.ts";
import { decodeJob } from "./job_store.ts";
import { KEY_KINDS } from "./store_format.ts";
import { MOVED_JOBS_MAX } from "./store_write.ts";

/** Releases every stored job that waits for the time in its header. It is idempotent. */
export async function releaseDelayedJobs(
  { clock, scheduler, timeSlicer }: RaftGroup,
  queue: LeaderQueue,
  signal: AbortSignal,
): Promise<void> {
  const { store } = queue;
  const end = await store.waitForEnd(scheduler);
  if (queue.state.store.summary.delayed === 0) return;
  const releases: JobResult[] = [];
  for await (
    const record of store.scan({ from: 0, end }, { signal, timeSlicer })
  ) {
    const job = record.key.startsWith(KEY_KINDS.job) && decodeJob(record);
    if (!job || job.state !== "delayed" || job.dueMs <= clock.wallMs()) {
      continue;
    }
    // A postponed job has a due time of its own.
    const { headers } = decodeRecord(job.record, 0);
    if (parseNotBefore(headers) !== job.dueMs) continue;
    const current = await store.findWaiting(job.offset, signal);
    if (current?.position !== job.position) continue;
    releases.push({
      offset: job.offset,
      attempt: 0,
      epoch: 0,
      outcome: "released",
    });
    if (releases.length < MOVED_JOBS_MAX) continue;
    await queue.applyOperatorResults(releases.splice(0));
  }
  if (releases.length > 0) await queue.applyOperatorResults(releases);
}
