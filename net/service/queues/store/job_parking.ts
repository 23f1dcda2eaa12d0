/**
 * Plans the writes that move active jobs into the store. A plan first reads records and
 * chains, while the jobs may still change. It then selects and withholds the jobs in one
 * turn. The caller ends the move of each job in `write.parked`.
 *
 * An _oversized_ job does not fit into a write, so it can neither join a chain nor guard
 * one. Its key is then suspended: the later jobs of that key wait in memory, apart from
 * the other arrivals, until the chain or the job has ended.
 */
import { EMPTY_BYTES } from "../../../../core/bytes/bytes.ts";
import type {
  JobDispatcher,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import { toOrderKey } from "../../../../core/cluster/queues/order_key.ts";
import type { Clock } from "../../../../core/env.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { JobRecords } from "./job_records.ts";
import { STORED_RECORD_BYTES_MAX, type StoredJob } from "./store_format.ts";
import { MOVED_BYTES_MAX, MOVED_JOBS_MAX } from "./store_write.ts";
import type { Draft } from "./store_writer.ts";

/** The parts of an entry that come from the job's record. */
type Content = Pick<StoredJob, "key" | "appendTimeMs" | "record">;

/** The dependencies of `JobParking`. */
export interface JobParkingOptions {
  readonly dispatcher: JobDispatcher;
  readonly clock: Clock;
  /** Reports whether an operator's change of a job is being committed. */
  readonly isPinned: (offset: number) => boolean;
}

/** Parks the jobs of one queue. */
export class JobParking {
  /** Whether a write that is in flight may create a chain. */
  isCreatingChain = false;
  readonly #options: JobParkingOptions;
  /** The jobs whose records do not fit into a write. They stay on the main line. */
  readonly #oversized = new WeakSet<JobStatus>();

  constructor(options: JobParkingOptions) {
    this.#options = options;
  }

  /** Parks the jobs that wait long for their due time, with those blocked behind them. */
  parkLongWaits(draft: Draft): Promise<void> {
    const jobs = this.#options.dispatcher.longWaits.values();
    return this.#park(draft, [...jobs.take(MOVED_JOBS_MAX)]);
  }

  /**
   * Parks the blocked jobs of some keys, whatever the first job of each does. Those that
   * follow an oversized job are suspended instead.
   */
  async parkBlockedJobs(draft: Draft): Promise<void> {
    const { dispatcher } = this.#options;
    const firstJobs = new Set<JobStatus>();
    for (const { key } of dispatcher.blocked.values().take(MOVED_JOBS_MAX)) {
      firstJobs.add(dispatcher.findFirstOfKey(key!)!);
    }
    await this.#park(draft, [...firstJobs]);
    for (const job of firstJobs) {
      if (this.#oversized.has(job)) this.#suspendFollowers(job);
    }
  }

  /** Stores active jobs as if their chains had released them, so that no later leader chains them. */
  async copyJobs(draft: Draft, jobs: readonly JobStatus[]): Promise<void> {
    const contents = await this.#readContents(draft, jobs);
    for (const job of jobs) {
      const content = contents.get(job.offset);
      if (!content || !draft.write.fits(content.record.length)) continue;
      this.#copy(draft, job, content);
    }
  }

  /** Suspends the followers of the first job of a key until that job has ended. */
  #suspendFollowers(first: JobStatus): void {
    const { dispatcher } = this.#options;
    if (dispatcher.findFirstOfKey(first.key!) !== first) return;
    const followers = dispatcher.listFollowers(first.offset);
    if (followers.some((job) => this.#isChanging(job))) return;
    dispatcher.demote(followers.map(({ offset }) => offset));
    dispatcher.suspendKeys(new Map([[first.key!, first.offset]]));
  }

  /** Reports whether a job that follows another of its key cannot move now. */
  #isChanging(job: JobStatus): boolean {
    return (job.state !== "blocked" && !waitsForTime(job)) ||
      this.#options.isPinned(job.offset);
  }

  /**
   * Checks the oldest arrivals, and reports whether it has admitted or suspended any.
   * Those whose key has a chain join it instead.
   */
  async checkArrivals(draft: Draft): Promise<boolean> {
    const { dispatcher, clock, isPinned } = this.#options;
    const { write, chains, timeSlicer } = draft;
    const jobs = [...dispatcher.arrivals.values().take(MOVED_JOBS_MAX)];
    for (const key of new Set(jobs.map(({ key }) => key!))) {
      await chains.load(key);
      if (write.summary.chainCount > 0) await timeSlicer.take("job_move", 0);
    }
    const chained = jobs.filter(({ key }) => chains.has(key!));
    const contents = await this.#readContents(draft, chained);
    /** The keys with a job that cannot move now. Their later jobs must not pass it. */
    const stalledKeys = new Set<string>();
    const blockers = new Map<string, number>();
    let hasAdmitted = false;
    for (const job of jobs) {
      const [{ offset }, key] = [job, job.key!];
      if (job.state !== "arriving" || stalledKeys.has(key)) continue;
      const content = contents.get(offset);
      if (!chains.has(key)) {
        dispatcher.admit(offset, clock.wallMs());
        hasAdmitted = true;
      } else if (this.#oversized.has(job)) {
        stalledKeys.add(key);
        blockers.set(key, offset);
      } else if (
        content && write.fits(content.record.length) && !isPinned(offset)
      ) {
        if (this.#store(draft, job, { ...content, state: "blocked" })) {
          chains.append(key, { offset, appendTimeMs: content.appendTimeMs });
        }
      } else stalledKeys.add(key);
    }
    dispatcher.suspendKeys(blockers);
    return hasAdmitted || blockers.size > 0;
  }

  async #park(draft: Draft, jobs: readonly JobStatus[]): Promise<void> {
    const { dispatcher, isPinned } = this.#options;
    const { write, chains, timeSlicer } = draft;
    const contents = await this.#readContents(draft, jobs);
    // A job may be admitted during the lookups. Then it waits for the next write.
    const loadedKeys = new Set<string>();
    for (const { offset, key } of jobs) {
      if (!contents.has(offset) || !dispatcher.isAdmitted(offset)) continue;
      await chains.load(key!);
      loadedKeys.add(key!);
      await timeSlicer.take("job_move", 0);
    }
    const demoted: number[][] = [];
    for (const job of jobs) {
      const { offset, key } = job;
      const content = contents.get(offset);
      if (this.#oversized.has(job)) dispatcher.keepInMemory(offset);
      if (content === undefined || !write.fits(content.record.length)) continue;
      if (dispatcher.get(offset) !== job || isPinned(offset)) continue;
      if (!dispatcher.isAdmitted(offset)) {
        const state = job.isRetry ? "retrying" : "delayed";
        if (!waitsForTime(job)) continue;
        this.#store(draft, job, { ...content, state });
        // The queue may have begun to order by key since the job was read.
        write.summary.hasUnchainedJobs ||= key !== content.key;
      } else if (dispatcher.findFirstOfKey(key!) !== job) {
        dispatcher.keepInMemory(offset);
      } else if (loadedKeys.has(key!)) {
        demoted.push(this.#parkKey(draft, job, content));
      }
    }
    dispatcher.demote(demoted.flat());
  }

  /**
   * Makes the first job of a key the guard of its chain. Returns the later jobs that are
   * not in the store yet, which must arrive again in order to join the chain.
   */
  #parkKey(draft: Draft, first: JobStatus, content: Content): number[] {
    const { dispatcher } = this.#options;
    const { write, chains } = draft;
    const followers = dispatcher.listFollowers(first.offset);
    const isChanging = followers.some((job) => this.#isChanging(job));
    const isTimed = waitsForTime(first);
    if (isChanging || (!isTimed && followers.length === 0)) return [];
    // After a claim, a follower that would join the end of the chain can precede its jobs.
    const wouldReorder = chains.has(first.key!) && followers.some(needsEntry);
    if (wouldReorder || this.#hasOtherGuard(draft, first)) {
      dispatcher.keepInMemory(first.offset);
      return [];
    }
    if (isTimed) this.#store(draft, first, { ...content, state: "retrying" });
    else this.#copy(draft, first, content);
    const newIndex = followers.findIndex(needsEntry);
    const known = followers.splice(0, newIndex === -1 ? Infinity : newIndex);
    for (const job of known) {
      dispatcher.beginMove(job.offset);
      write.parked.push(job.offset);
      write.countWaiting({ ...job, state: "blocked" });
    }
    chains.prepend(first.key!, first.offset, known);
    this.isCreatingChain = true;
    return followers.map(({ offset }) => offset);
  }

  /**
   * Reports whether a job has passed an open guard, as one that a worker claims can. It
   * must not replace that guard, which is in no chain and would lose its place.
   */
  #hasOtherGuard({ write, chains }: Draft, first: JobStatus): boolean {
    const guard = chains.findGuard(first.key!) ?? first.offset;
    if (guard === first.offset) return false;
    const row = write.store.queue.store.returned.get(guard);
    return row?.isOpen !== false &&
      this.#options.dispatcher.get(guard)?.origin !== "chain";
  }

  /** Parks a waiting job. Reports false if it ends instead, because its record is gone. */
  #store(
    draft: Draft,
    job: JobStatus,
    content: Content & Pick<StoredJob, "state">,
  ): boolean {
    if (content.record.length === 0) {
      this.#copy(draft, job, content);
      return false;
    }
    this.#options.dispatcher.beginMove(job.offset);
    const { offset, attempts, reason, dueMs } = job;
    draft.write.park({ offset, attempts, reason, dueMs, ...content });
    return true;
  }

  /** Stores the record of a job that stays active, so that it can be a guard. */
  #copy({ write }: Draft, job: JobStatus, content: Content): void {
    const { offset, attempts, reason, dueMs } = job;
    write.copy({
      offset,
      attempts,
      reason,
      dueMs,
      ...content,
      state: "blocked",
    });
    if (content.record.length === 0) {
      write.outcomes.push({ kind: "dropped", offset });
    }
  }

  /**
   * Returns the contents of the first jobs, as far as they fit into a write. The record
   * is empty if it has been deleted or is lost.
   */
  async #readContents(
    { write: { store, signal }, timeSlicer }: Draft,
    jobs: readonly JobStatus[],
  ): Promise<Map<number, Content>> {
    const wanted = jobs.filter((job) => !this.#oversized.has(job));
    const offsets = wanted.map(({ offset }) => offset);
    const records = new JobRecords(store, offsets, { signal, timeSlicer });
    const contents = new Map<number, Content>();
    let sizeBytes = 0;
    for (const job of wanted) {
      if (sizeBytes >= MOVED_BYTES_MAX) break;
      const scanned = await records.take(job.offset);
      const record = scanned ? encodeRecords([scanned.record]) : EMPTY_BYTES;
      const key = scanned ? toOrderKey(scanned.record.key) : job.key;
      const appendTimeMs = scanned?.appendTimeMs ?? 0;
      sizeBytes += record.length;
      if (record.length > STORED_RECORD_BYTES_MAX) this.#oversized.add(job);
      else contents.set(job.offset, { key, appendTimeMs, record });
    }
    return contents;
  }
}

/**
 * Reports whether a follower needs a new entry in the store. A job that returned from a
 * chain can keep its entry, unless a worker has since claimed it and failed or postponed it.
 */
function needsEntry(job: JobStatus): boolean {
  return job.origin !== "chain" || job.attempts !== job.storedAttempts ||
    waitsForTime(job);
}

function waitsForTime({ state }: JobStatus): boolean {
  return state === "delayed" || state === "retrying";
}
