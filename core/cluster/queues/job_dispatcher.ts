/**
 * Assigns the jobs of a work queue to workers. The state exists only in the
 * leader's memory, and this module does no I/O and reads no clock. Each
 * operation on a job takes O(log n) time.
 *
 * 1. A job is held by at most one worker at a time.
 * 2. Jobs with the same key run sequentially. A job becomes ready only after
 *    its predecessor has finished, including all retries. A delayed job does
 *    not block other jobs. Jobs that ran together before the queue ordered by key
 *    may finish their attempts.
 * 3. Workers are served round-robin, each up to its capacity.
 * 4. A job is "lost" if its worker disconnects while running it. One that was lost
 *    twice is a "suspect", because it may crash its workers. A worker runs one suspect
 *    at a time, and a job that was lost three times runs alone. A loss counts as a
 *    failed attempt only if the job was running alone, and was lost before.
 * 5. A job never overtakes a stored one with the same key. It joins the jobs of its key
 *    only when the store has been checked, and when the earlier timers have been taken.
 *
 * job_states.ts lists the states of a job, and their transitions.
 */
import { assert } from "../../assert.ts";
import { Heap, type HeapItem } from "../../collections/heap.ts";
import type { OffsetRange } from "../../pack/run.ts";
import { assertTransition, isPassing, type JobState } from "./job_states.ts";
import { KeyedLists, type ListItem } from "./keyed_lists.ts";
import { isEarlier, type Timer } from "./store_state.ts";

/** An unfinished job, as described by the log and the replicated state. */
export interface UnfinishedJob {
  readonly offset: number;
  /** The ordering key. A job without a key never waits for another job. */
  readonly key: string | undefined;
  /** Number of failed attempts. */
  readonly attempts: number;
  /**
   * Earliest start time in milliseconds since the Unix epoch, or 0 to start
   * immediately.
   */
  readonly dueMs: number;
  /** The reason for the last failure, if it is known. */
  readonly reason?: string;
  /**
   * Whether it has started before, and so keeps its place among the jobs of its key while
   * it waits. By default, that is a job with a failed attempt.
   */
  readonly isRetry?: boolean;
  /** Whether it is on the main line, which is the default, or how it has returned. */
  readonly origin?: "log" | "timer" | "chain";
  /** Whether a worker of an earlier leader may be running it. */
  readonly isInherited?: boolean;
  /** The append time of a job that has returned from the store, or else 0. */
  readonly appendTimeMs?: number;
  /** The number of failed attempts in the entry of a job that has returned, or else 0. */
  readonly storedAttempts?: number;
}

/** The store of a queue, as its dispatcher sees it. */
export interface StoreView {
  /** Whether some keys may have jobs in the store. */
  readonly hasChains: boolean;
  /** The earliest timer of a job that is in the store, or on its way to or from it. */
  readonly firstTimer: Timer | undefined;
  /** Reports whether a job that begins to wait for its due time belongs into the store. */
  isLongWait(job: JobStatus): boolean;
}

const NO_STORE: StoreView = {
  hasChains: false,
  firstTimer: undefined,
  isLongWait: () => false,
};

/** The current status of a job. */
export interface JobStatus extends Required<UnfinishedJob> {
  readonly state: JobState;
  /** The registered worker that holds the job, if any. */
  readonly worker: string | undefined;
  /** The lease of the transient worker that holds the job, if any. */
  readonly lease: JobLease | undefined;
  /** The worker that holds or most recently held the job. */
  readonly lastWorker: string | undefined;
  /** The attempt number that was sent to `lastWorker`, starting at 1. */
  readonly attempt: number;
  /** Number of consecutive times that a worker lost the job (rule 4). */
  readonly lossCount: number;
  /** Whether a worker may have started the next attempt, and returned or lost the job. */
  readonly mayHaveStarted: boolean;
}

/** The jobs that a transient worker took together. Rules 3 and 4 do not apply to them. */
export interface JobLease {
  readonly worker: string;
  /** When the lease expires, on the monotonic clock. */
  readonly endMs: number;
  /** A range that contains the jobs. */
  readonly range: OffsetRange;
  /** The number of jobs that are still held. The dispatcher maintains it. */
  heldCount: number;
  /** Called when the last job is no longer held. */
  readonly onEmpty: () => void;
}

/** A job whose worker disconnected or stopped reporting it. */
export interface LostJob {
  readonly job: JobStatus;
  /** Whether the loss counts as a failed attempt (rule 4). */
  readonly countsAsAttempt: boolean;
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

interface Job extends Mutable<JobStatus>, HeapItem, ListItem<Job> {}

interface Worker {
  readonly name: string;
  capacity: number;
  /**
   * Number of additional jobs that the worker accepts regardless of its
   * capacity.
   */
  credit: number;
  readonly running: Set<Job>;
  /** The running job that is a suspect, if any. */
  suspect: Job | undefined;
}

/** The arrivals of one key that can be neither admitted nor parked for now. */
interface Suspension {
  /** The offset of the job that they wait for. */
  readonly blocker: number;
  readonly jobs: Set<Job>;
}

/** Number of losses after which a job is a suspect. A single one usually has another cause. */
const SUSPECT_LOSS_THRESHOLD = 2;
/** Number of losses after which a job runs alone. */
const ISOLATION_LOSS_THRESHOLD = 3;

/** Dispatches the jobs of one work queue to its workers. */
export class JobDispatcher {
  /** The unfinished jobs by offset. */
  readonly #jobs = new Map<number, Job>();
  readonly #workers = new Map<string, Worker>();
  /** The workers that can accept a job, in round-robin order. */
  readonly #availableWorkers = new Set<Worker>();
  /** The ready jobs that are not suspects. */
  readonly #ready = new Heap<Job>(hasLowerOffset);
  /** The ready suspects that may run beside other jobs. */
  readonly #suspects = new Heap<Job>(hasLowerOffset);
  /** The ready jobs that were lost repeatedly and must run alone. */
  readonly #isolated = new Heap<Job>(hasLowerOffset);
  readonly #held = new Heap<Job>(hasLowerOffset);
  readonly #delayed = new Heap<Job>(isEarlier);
  readonly #retrying = new Heap<Job>(isEarlier);
  /** The delayed and retrying jobs that belong into the store. */
  readonly #longWaits = new Set<Job>();
  readonly #blocked = new Set<Job>();
  /** The arriving jobs in order. One that is moving keeps its place. */
  #arrivals = new Set<Job>();
  /** The suspended arrivals by key. They follow the jobs of their key in `#arrivals`. */
  readonly #suspensions = new Map<string, Suspension>();
  /**
   * The keyed jobs that have become due. All but the first of each key are
   * blocked.
   */
  readonly #jobsByKey = new KeyedLists<Job>();
  readonly #getStore: () => StoreView;
  #runningCount = 0;
  #returnedReadyCount = 0;
  /** Whether inherited jobs are held when they become due. */
  #isHolding = true;

  /** Creates a dispatcher. The store is looked up late, because it uses the dispatcher. */
  constructor(getStore: () => StoreView = () => NO_STORE) {
    this.#getStore = getStore;
  }

  /** The jobs that belong into the store because of their due time, oldest first. */
  get longWaits(): ReadonlySet<JobStatus> {
    return this.#longWaits;
  }

  /** The jobs that wait for an earlier job of their key. */
  get blocked(): ReadonlySet<JobStatus> {
    return this.#blocked;
  }

  /** The jobs that wait for `admit`, in the order in which they must get it. It omits suspended ones. */
  get arrivals(): ReadonlySet<JobStatus> {
    return this.#arrivals;
  }

  /** Number of delayed and retrying jobs that stay in memory. */
  get shortWaitCount(): number {
    return this.#delayed.size + this.#retrying.size - this.#longWaits.size;
  }

  /** Number of ready jobs that have returned from the store. */
  get returnedReadyCount(): number {
    return this.#returnedReadyCount;
  }

  /** Number of jobs that a worker of an earlier leader may be running. */
  get heldCount(): number {
    return this.#held.size;
  }

  /** The held job with the lowest offset. */
  get firstHeld(): JobStatus | undefined {
    return this.#held.first;
  }

  /** Number of jobs that the registered workers can run at a time. */
  get capacity(): number {
    return this.#workers.values()
      .reduce((sum, { capacity, credit }) => sum + capacity + credit, 0);
  }

  /** Number of jobs that were added and are not finished. */
  get unfinishedCount(): number {
    return this.#jobs.size;
  }

  /** Number of jobs that workers hold. */
  get runningCount(): number {
    return this.#runningCount;
  }

  /** Number of jobs whose first attempt is not due yet. */
  get delayedCount(): number {
    return this.#delayed.size;
  }

  /**
   * Whether a job that is not a suspect is ready, so that any available worker
   * could take it.
   */
  get hasReadyJob(): boolean {
    return this.#ready.size > 0;
  }

  /**
   * The time at which the next delayed or retrying job is due, or Infinity if
   * there is none.
   */
  get nextDueMs(): number {
    return Math.min(
      this.#findNextDelayed()?.dueMs ?? Infinity,
      this.#retrying.first?.dueMs ?? Infinity,
    );
  }

  /** Returns up to `countMax` ready jobs and as many blocked ones, roughly the oldest. */
  listDue(countMax: number): JobStatus[] {
    return [this.#ready.values(), this.#blocked.values()].flatMap((jobs) =>
      jobs.take(countMax).toArray()
    );
  }

  /** The ready job with the lowest offset. */
  get firstReady(): JobStatus | undefined {
    const suspect = selectFirst(this.#suspects.first, this.#isolated.first);
    return selectFirst(this.#ready.first, suspect);
  }

  /**
   * Returns the status of an unfinished job, or undefined if the job is
   * unknown.
   */
  get(offset: number): JobStatus | undefined {
    return this.#jobs.get(offset);
  }

  /** Returns the unfinished jobs of a range of any size, in no particular order. */
  listRange({ fromOffset, endOffset }: OffsetRange): JobStatus[] {
    const jobs: Job[] = [];
    if (endOffset - fromOffset > this.#jobs.size) {
      for (const job of this.#jobs.values()) {
        if (job.offset >= fromOffset && job.offset < endOffset) jobs.push(job);
      }
      return jobs;
    }
    for (let offset = fromOffset; offset < endOffset; offset++) {
      const job = this.#jobs.get(offset);
      if (job !== undefined) jobs.push(job);
    }
    return jobs;
  }

  /** Returns the jobs that a worker holds. */
  jobsHeldBy(name: string): JobStatus[] {
    return [...this.#workers.get(name)?.running ?? []];
  }

  /** Adds a worker, or changes how many jobs it may run concurrently. */
  join(name: string, capacity: number): void {
    const worker = this.#workers.get(name) ??
      { name, capacity, credit: 0, running: new Set(), suspect: undefined };
    worker.capacity = capacity;
    worker.credit = 0;
    this.#workers.set(name, worker);
    this.#updateAvailability(worker);
  }

  /**
   * Allows a worker to take exactly `count` more jobs. This replaces its
   * capacity until the next call to `join`.
   */
  grant(name: string, count: number): void {
    const worker = this.#workers.get(name);
    assert(worker !== undefined, `Worker ${name} has not joined`);
    worker.capacity = 0;
    worker.credit = count;
    this.#updateAvailability(worker);
  }

  /** Removes a worker, which must not hold any jobs. */
  leave(name: string): void {
    const worker = this.#workers.get(name);
    if (worker === undefined) return;
    assert(worker.running.size === 0, `Worker ${name} still holds jobs`);
    this.#workers.delete(name);
    this.#availableWorkers.delete(worker);
  }

  /** Adds an unfinished job. Each must be added once, and the due ones in offset order. */
  add(unfinished: UnfinishedJob, nowMs: number): void {
    const { offset, key, attempts, dueMs } = unfinished;
    assert(!this.#jobs.has(offset), "A job is added twice");
    const job: Job = {
      offset,
      key,
      attempts,
      dueMs,
      reason: unfinished.reason ?? "",
      isRetry: unfinished.isRetry ?? attempts > 0,
      origin: unfinished.origin ?? "log",
      isInherited: unfinished.isInherited ?? false,
      appendTimeMs: unfinished.appendTimeMs ?? 0,
      storedAttempts: unfinished.storedAttempts ?? 0,
      state: "settling",
      worker: undefined,
      lease: undefined,
      lastWorker: undefined,
      attempt: 0,
      lossCount: 0,
      mayHaveStarted: unfinished.isInherited ?? false,
      heapIndex: 0,
      list: undefined,
      previous: undefined,
      next: undefined,
    };
    this.#jobs.set(offset, job);
    this.#place(job, nowMs);
  }

  /** Activates up to `countMax` delayed or retrying jobs that are due. */
  activateDueJobs(nowMs: number, countMax: number): void {
    for (let count = 0; count < countMax; count++) {
      const retry = this.#retrying.first;
      const job = retry && retry.dueMs <= nowMs
        ? retry
        : this.#findNextDelayed();
      if (job === undefined || job.dueMs > nowMs) return;
      this.#markDue(job);
    }
  }

  /** Stops holding inherited jobs, and makes up to `countMax` of the held ones ready. */
  releaseHeldJobs(countMax: number): void {
    this.#isHolding = false;
    for (let count = 0; count < countMax && this.#held.first; count++) {
      this.#markDue(this.#held.first);
    }
  }

  /** Lets an arriving job join the jobs of its key, none of which is in the store. */
  admit(offset: number, nowMs: number): void {
    const job = this.#jobs.get(offset);
    assert(job?.state === "arriving", "A job is admitted twice");
    this.#enqueueByKey(job);
    if (job.isRetry && job.dueMs > nowMs) this.#setState(job, "retrying");
    else this.#markDue(job);
  }

  /** Returns the first job of a key, among those that have been admitted. */
  findFirstOfKey(key: string): JobStatus | undefined {
    return this.#jobsByKey.first(key);
  }

  /** Reports whether a job has a place among the jobs of its key. */
  isAdmitted(offset: number): boolean {
    return this.#jobs.get(offset)?.list !== undefined;
  }

  /** Returns the jobs that follow a job among those of its key. */
  listFollowers(offset: number): JobStatus[] {
    const followers: Job[] = [];
    for (let job = this.#jobs.get(offset)?.next; job; job = job.next) {
      followers.push(job);
    }
    return followers;
  }

  /** Makes waiting jobs arrive again, in order and ahead of all other arrivals. */
  demote(offsets: readonly number[]): void {
    if (offsets.length === 0) return;
    const later = this.#arrivals;
    this.#arrivals = new Set();
    for (const offset of offsets) {
      const job = this.#jobs.get(offset)!;
      this.#setState(job, "settling");
      this.#jobsByKey.remove(job);
      this.#arrivals.add(job);
      this.#setState(job, "arriving");
    }
    for (const job of later) this.#arrivals.add(job);
  }

  /**
   * Sets aside the present and future arrivals of some keys, so that they hold back no
   * other key. `blockers` has the offset of a job for each key. The key resumes when that
   * job finishes, or at `resumeKey`.
   */
  suspendKeys(blockers: ReadonlyMap<string, number>): void {
    if (blockers.size === 0) return;
    // The jobs that are already suspended must stay behind the others.
    for (const [key, blocker] of blockers) {
      this.resumeKey(key);
      this.#suspensions.set(key, { blocker, jobs: new Set() });
    }
    for (const job of this.#arrivals) {
      if (job.state !== "arriving" || !blockers.has(job.key!)) continue;
      this.#arrivals.delete(job);
      this.#suspensions.get(job.key!)!.jobs.add(job);
    }
  }

  /** Returns the suspended jobs of a key to `arrivals`, if it has any. */
  resumeKey(key: string): void {
    for (const job of this.#suspensions.get(key)?.jobs ?? []) {
      this.#arrivals.add(job);
    }
    this.#suspensions.delete(key);
  }

  /** Withholds a waiting job while it is parked. `finish` or `abortMove` must follow. */
  beginMove(offset: number): void {
    this.#setState(this.#jobs.get(offset)!, "moving");
  }

  /** Lets a job wait as before, if it is still moving. */
  abortMove(offset: number, nowMs: number): void {
    const job = this.#jobs.get(offset);
    if (job?.state !== "moving") return;
    if (this.#arrivals.has(job)) return this.#setState(job, "arriving");
    this.#setState(job, "settling");
    this.#place(job, nowMs);
  }

  /** Removes a job from `longWaits`, because it cannot be parked. */
  keepInMemory(offset: number): void {
    const job = this.#jobs.get(offset);
    if (job !== undefined) this.#longWaits.delete(job);
  }

  /** Returns the job that `assignNext` would assign, without assigning it. */
  peek(): JobStatus | undefined {
    return this.#findAssignment()?.job;
  }

  /** Returns the name of the worker that would get the result of `peek`. */
  peekWorker(): string | undefined {
    return this.#findAssignment()?.worker.name;
  }

  /**
   * Assigns the next job to a worker and returns it. Returns undefined if no
   * job can start now.
   */
  assignNext(): JobStatus | undefined {
    const assignment = this.#findAssignment();
    return assignment && this.#assign(assignment.job, assignment.worker);
  }

  #findAssignment(): { job: Job; worker: Worker } | undefined {
    const isolated = this.#isolated.first;
    // Drain the least busy worker so that it can run the isolated job alone.
    const drainingWorker = isolated && this.#findLeastBusyWorker();
    if (isolated && drainingWorker?.running.size === 0) {
      return { job: isolated, worker: drainingWorker };
    }
    for (const worker of this.#availableWorkers) {
      if (worker === drainingWorker) continue;
      const suspect = worker.suspect ? undefined : this.#suspects.first;
      const job = suspect ?? this.#ready.first;
      if (job !== undefined) return { job, worker };
      if (this.#suspects.size === 0) break;
    }
    return undefined;
  }

  /**
   * Reassigns a job to a worker that reports it is still running the job.
   * Returns false if the job is unknown or in a passing state, or if it has started
   * elsewhere. Unless it is inherited, no other job of its key may have started either.
   */
  claim(
    name: string,
    { offset, attempt }: Pick<JobStatus, "offset" | "attempt">,
  ): boolean {
    const job = this.#jobs.get(offset);
    const worker = this.#workers.get(name);
    assert(worker !== undefined, `Worker ${name} has not joined`);
    if (job === undefined || isPassing(job.state)) return false;
    if (job.state === "running") return job.worker === name;
    const first = job.key === undefined ? job : this.#jobsByKey.first(job.key);
    if (job.key !== undefined && first !== job) {
      const isIdle = first?.state === "ready" || first?.state === "held";
      const isProtected = job.isInherited && this.#isHolding;
      if (first !== undefined && !isIdle && !isProtected) return false;
      if (isIdle) this.#setState(first, "blocked");
      this.#jobsByKey.remove(job);
      this.#jobsByKey.prepend(job.key, job);
    }
    this.#setState(job, "settling");
    job.lossCount = 0;
    job.isInherited = false;
    this.#startJob(job, worker);
    job.attempt = attempt;
    return true;
  }

  /** Assigns a ready or settling job to a transient worker. */
  lease(offset: number, lease: JobLease): void {
    const job = this.#jobs.get(offset);
    assert(job !== undefined, "An unknown job is leased");
    this.#setState(job, "running");
    job.lease = lease;
    job.attempt = job.attempts + 1;
    lease.heldCount += 1;
    this.#runningCount += 1;
  }

  /** Withholds a job from workers while its outcome is being committed. */
  settle(offset: number): void {
    const job = this.#jobs.get(offset);
    if (job === undefined) return;
    this.#setState(job, "settling");
    job.lossCount = 0;
    job.isInherited = false;
  }

  /**
   * Marks jobs as lost because their worker has disconnected or no longer
   * reports them. The jobs become "settling"; the caller must `release` or
   * `retry` each one.
   */
  markLost(name: string, offsets: readonly number[]): LostJob[] {
    const isOnlyRunningJob = this.#workers.get(name)?.running.size === 1;
    return offsets.flatMap((offset) => {
      const job = this.#jobs.get(offset);
      if (job?.worker !== name) return [];
      this.#setState(job, "settling");
      job.lossCount += 1;
      job.mayHaveStarted = true;
      return [{ job, countsAsAttempt: isOnlyRunningJob && job.lossCount > 1 }];
    });
  }

  /** Records that a worker may have started the next attempt of a job. */
  markStarted(offset: number): void {
    const job = this.#jobs.get(offset);
    if (job !== undefined) job.mayHaveStarted = true;
  }

  /** Returns a settling job to the queue without counting a failed attempt. */
  release(offset: number): void {
    const job = this.#jobs.get(offset);
    if (job?.state === "settling") this.#markDue(job);
  }

  /** Schedules the next attempt of a settling job. */
  retry(
    offset: number,
    { attempts, dueMs, reason }: Pick<
      UnfinishedJob,
      "attempts" | "dueMs" | "reason"
    >,
  ): void {
    const job = this.#jobs.get(offset);
    if (job?.state !== "settling") return;
    if (attempts !== job.attempts) job.mayHaveStarted = false;
    job.attempts = attempts;
    job.dueMs = dueMs;
    job.reason = reason ?? job.reason;
    job.isRetry = job.key === undefined || job.list !== undefined;
    this.#setState(job, "retrying");
  }

  /** Removes a job that has ended or is parked, and unblocks the next job with the same key. */
  finish(offset: number): void {
    const job = this.#jobs.get(offset);
    if (job === undefined) return;
    this.#setState(job, "settling");
    this.#jobs.delete(offset);
    const first = job.list?.first === job ? job.next : job.list?.first;
    const isUnblocked = first === job.next && first?.state === "blocked";
    this.#jobsByKey.remove(job);
    if (isUnblocked) this.#markDue(first);
    // Only the first job of a key can be parked, and a follower may have prevented that.
    if (first?.state === "retrying") this.#noteLongWait(first);
    if (this.#findSuspension(job)?.blocker === offset) this.resumeKey(job.key!);
  }

  /** Gives a job that has no worker the state that follows from its due time. */
  #place(job: Job, nowMs: number): void {
    if (job.dueMs <= nowMs && !this.#followsStoredJob(job)) {
      return this.#markDue(job);
    }
    if (!job.isRetry) return this.#setState(job, "delayed");
    if (this.#needsCheck(job)) return this.#setState(job, "arriving");
    this.#enqueueByKey(job);
    this.#setState(job, "retrying");
  }

  /** Marks a due job as ready, unless it must wait for its key or an absent worker. */
  #markDue(job: Job): void {
    if (this.#needsCheck(job)) return this.#setState(job, "arriving");
    this.#enqueueByKey(job);
    if (job.previous !== undefined) return this.#setState(job, "blocked");
    this.#setState(job, job.isInherited && this.#isHolding ? "held" : "ready");
  }

  /** Reports whether earlier jobs of a job's key may be in the store (rule 5). */
  #needsCheck(job: Job): boolean {
    if (job.key === undefined || job.list !== undefined) return false;
    return !hasReturnedInTurn(job) &&
      (this.#arrivals.size > 0 || this.#getStore().hasChains ||
        this.#suspensions.has(job.key));
  }

  #findSuspension({ key }: Job): Suspension | undefined {
    return key === undefined ? undefined : this.#suspensions.get(key);
  }

  /** Reports whether a delayed job must let an earlier timer go first (rule 5). */
  #followsStoredJob(job: Job): boolean {
    const isDelayed = job.dueMs > 0 && !job.isRetry && job.origin !== "chain";
    if (!isDelayed || job.key === undefined || job.list !== undefined) {
      return false;
    }
    const { firstTimer } = this.#getStore();
    return firstTimer !== undefined && isEarlier(firstTimer, job);
  }

  #findNextDelayed(): Job | undefined {
    const job = this.#delayed.first;
    return job && !this.#followsStoredJob(job) ? job : undefined;
  }

  #enqueueByKey(job: Job): void {
    if (job.key === undefined || job.list !== undefined) return;
    this.#jobsByKey.append(job.key, job);
  }

  #assign(job: Job, worker: Worker): Job {
    if (worker.credit > 0) worker.credit -= 1;
    this.#startJob(job, worker);
    return job;
  }

  #startJob(job: Job, worker: Worker): void {
    this.#setState(job, "running");
    job.worker = job.lastWorker = worker.name;
    job.attempt = job.attempts + 1;
    worker.running.add(job);
    if (job.lossCount >= SUSPECT_LOSS_THRESHOLD) worker.suspect = job;
    this.#runningCount += 1;
    // Move the worker to the end of the round-robin order.
    this.#availableWorkers.delete(worker);
    this.#updateAvailability(worker);
  }

  /**
   * Changes the state of a job, and updates the heaps and its worker
   * accordingly.
   */
  #setState(job: Job, state: JobState): void {
    assertTransition(job.state, state);
    this.#leaveState(job, state);
    job.state = state;
    this.#selectHeap(job)?.add(job);
    if (state === "blocked") this.#blocked.add(job);
    else if (state === "arriving") {
      if (this.#arrivals.has(job)) return;
      (this.#findSuspension(job)?.jobs ?? this.#arrivals).add(job);
    } else if (state === "ready") {
      if (job.origin !== "log") this.#returnedReadyCount += 1;
    } else if (state === "delayed" || state === "retrying") {
      this.#noteLongWait(job);
    }
  }

  #noteLongWait(job: Job): void {
    if (this.#getStore().isLongWait(job)) this.#longWaits.add(job);
  }

  #leaveState(job: Job, next: JobState): void {
    const { state } = job;
    this.#selectHeap(job)?.remove(job);
    if (job.worker !== undefined) this.#takeFromWorker(job, job.worker);
    if (job.lease !== undefined) this.#takeFromLease(job, job.lease);
    if (state === "blocked") this.#blocked.delete(job);
    else if (state === "ready") {
      if (job.origin !== "log") this.#returnedReadyCount -= 1;
    } else if (state === "delayed" || state === "retrying") {
      this.#longWaits.delete(job);
    } else if (state === "arriving" || state === "moving") {
      if (next === "arriving" || next === "moving") return;
      this.#arrivals.delete(job);
      this.#findSuspension(job)?.jobs.delete(job);
    }
  }

  #takeFromWorker(job: Job, name: string): void {
    const worker = this.#workers.get(name);
    assert(worker !== undefined, "A job is held by an unknown worker");
    job.worker = undefined;
    worker.running.delete(job);
    if (worker.suspect === job) worker.suspect = undefined;
    this.#runningCount -= 1;
    this.#updateAvailability(worker);
  }

  #takeFromLease(job: Job, lease: JobLease): void {
    job.lease = undefined;
    this.#runningCount -= 1;
    if (--lease.heldCount === 0) lease.onEmpty();
  }

  /** Returns the heap that holds jobs in this job's state, if any. */
  #selectHeap({ state, lossCount }: Job): Heap<Job> | undefined {
    if (state === "delayed") return this.#delayed;
    if (state === "retrying") return this.#retrying;
    if (state === "held") return this.#held;
    if (state !== "ready") return undefined;
    if (lossCount < SUSPECT_LOSS_THRESHOLD) return this.#ready;
    return lossCount < ISOLATION_LOSS_THRESHOLD
      ? this.#suspects
      : this.#isolated;
  }

  #updateAvailability(worker: Worker): void {
    const hasCapacity = worker.running.size < worker.capacity ||
      worker.credit > 0;
    if (hasCapacity && !isRunningIsolatedJob(worker)) {
      this.#availableWorkers.add(worker);
    } else this.#availableWorkers.delete(worker);
  }

  /**
   * Returns the worker with the fewest running jobs among those that accept
   * work.
   */
  #findLeastBusyWorker(): Worker | undefined {
    let leastBusy: Worker | undefined;
    for (const worker of this.#workers.values()) {
      if (
        worker.capacity + worker.credit === 0 || isRunningIsolatedJob(worker)
      ) {
        continue;
      }
      if (worker.running.size < (leastBusy?.running.size ?? Infinity)) {
        leastBusy = worker;
      }
    }
    return leastBusy;
  }
}

/** Reports whether a worker is running a job that must run alone. */
function isRunningIsolatedJob({ suspect }: Worker): boolean {
  return (suspect?.lossCount ?? 0) >= ISOLATION_LOSS_THRESHOLD;
}

/** Returns the job with the lower offset. */
function selectFirst(a: Job | undefined, b: Job | undefined): Job | undefined {
  return a === undefined || (b !== undefined && hasLowerOffset(b, a)) ? b : a;
}

function hasLowerOffset(a: Job, b: Job): boolean {
  return a.offset < b.offset;
}

/** Reports whether a job was the first of its key in the store. */
function hasReturnedInTurn({ origin, isRetry }: Job): boolean {
  return origin === "chain" || (origin === "timer" && isRetry);
}
