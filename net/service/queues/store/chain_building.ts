/**
 * Builds the chains of a queue that has begun to order its jobs by key. A job that failed
 * before then has only a timer, so nothing would hold back the later jobs of its key.
 *
 * The first such job of a key becomes the guard, and the others join its chain. Each step
 * can be repeated, and `JobStore.needsChains` holds until the last has ended. No job may
 * be in the dispatcher meanwhile.
 */
import { readWhenWarm } from "../../cold_reads.ts";
import type { JobParkingOptions } from "./job_parking.ts";
import { decodeJob, type StoreRecord } from "./job_store.ts";
import { visitRecords } from "./store_cleanup.ts";
import { KEY_KINDS, type PlacedJob } from "./store_format.ts";
import type { Draft, StoreWriter } from "./store_writer.ts";

/** Reports whether a job must stay active. */
type PinCheck = JobParkingOptions["isPinned"];

/** Gives a chain to every key with a failed or postponed job. It reads the whole store. */
export async function buildChains(
  writer: StoreWriter,
  isPinned: PinCheck,
): Promise<void> {
  const { log, queue: { store } } = writer.store;
  const end = log?.endOffset ?? 0;
  for (let next: number | undefined = 0; next !== undefined;) {
    const from: number = next;
    next = await writer.run((draft) => chainWaitingJobs(draft, { from, end }));
  }
  const offsets = [...store.returned.keys()].sort((a, b) => b - a);
  const step = (draft: Draft): Promise<void> =>
    chainReturnedJobs(draft, offsets, isPinned);
  // Even without returned jobs, one write must mark the chains as complete.
  do await writer.run(step); while (offsets.length > 0);
}

/**
 * Chains the waiting jobs in a range of positions, as far as they fit into the write.
 * Returns the position at which to continue, or undefined at the end of the range.
 */
async function chainWaitingJobs(
  draft: Draft,
  range: { readonly from: number; readonly end: number },
): Promise<number | undefined> {
  const { write, chains, timeSlicer } = draft;
  const selects = (record: StoreRecord): boolean => {
    const job = record.key.startsWith(KEY_KINDS.job) && decodeJob(record);
    return !!job && job.state === "retrying" && job.key !== undefined &&
      !write.store.queue.store.returned.has(job.offset);
  };
  const jobs: PlacedJob[] = [];
  const next = await visitRecords(draft, { ...range, selects }, (record) => {
    jobs.push(decodeJob(record)!);
    return true;
  });
  for (const job of jobs.sort((a, b) => a.offset - b.offset)) {
    if (!write.fits(job.record.length)) return range.from;
    await timeSlicer.yieldIfDue();
    const chain = await chains.load(job.key!);
    if (chain === undefined) chains.prepend(job.key!, job.offset, []);
    else if (chain.guard !== job.offset) {
      write.update(job, { ...job, state: "blocked" });
      chains.append(job.key!, job);
    }
  }
  return next;
}

/**
 * Chains the returned jobs that have started. It takes them from the end of `offsets`, as
 * far as they fit into the write. The write that takes the last marks the chains as complete.
 */
async function chainReturnedJobs(
  { write, chains, timeSlicer }: Draft,
  offsets: number[],
  isPinned: PinCheck,
): Promise<void> {
  const { store, signal } = write;
  const { failed, store: { returned } } = store.queue;
  for (; offsets.length > 0; offsets.pop()) {
    const offset = offsets.at(-1)!;
    if (returned.get(offset)?.isOpen !== true || isPinned(offset)) continue;
    await timeSlicer.yieldIfDue();
    const job = await readWhenWarm(
      { signal },
      () => store.readReturned(offset),
    );
    const failure = failed.get(offset);
    const hasStarted = failure !== undefined || job.state !== "delayed";
    if (job.key === undefined || !hasStarted) continue;
    const chain = await chains.load(job.key);
    // A chain has released such a job, ahead of its guard.
    const isInTurn = job.state === "blocked" &&
      (chain === undefined || returned.has(chain.guard));
    if (isInTurn || chain?.guard === offset) continue;
    if (!write.fits(job.record.length)) return;
    if (chain === undefined) chains.prepend(job.key, offset, []);
    else {
      write.park({ ...job, ...failure, state: "blocked" });
      chains.append(job.key, job);
    }
  }
  write.summary.hasUnchainedJobs = false;
}
