/**
 * Decides which jobs a worker that connects may keep, and which of its results count.
 *
 * Rules:
 * 1. A failure counts only if it belongs to the job's current assignment.
 * 2. The first success of an open job counts, even after its lease has expired. Any other
 *    worker loses the job.
 * 3. A run from before the job's death counts for nothing after its retry, which may have
 *    changed its data. The retry gives the job a new append time. A worker that reports none
 *    must be the last to have received the job.
 * 4. A job that started before its queue ordered by key may finish its attempt, even if
 *    the store has an earlier job of that key. It then precedes the chain.
 * 5. A claim does not undo an operator's restart, or a result of any worker. A poll can
 *    overtake the response to the worker's own result.
 * 6. When a worker resends a result after a lost response, the leader confirms it only if
 *    the stored state of the job matches that result.
 */
import { crc32 } from "../../../../core/bytes/crc32.ts";
import type {
  JobDispatcher,
  JobStatus,
} from "../../../../core/cluster/queues/job_dispatcher.ts";
import { isPassing } from "../../../../core/cluster/queues/job_states.ts";
import {
  isJobActive,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import { countWaitingJobs } from "../../../../core/cluster/queues/store_state.ts";
import type { ServedLog } from "../../replica.ts";
import type { JobPump } from "../dispatch/job_pump.ts";
import type { Takeover } from "../dispatch/takeover.ts";
import type { WorkerLeases } from "../dispatch/worker_leases.ts";
import {
  decodeFailure,
  decodeOutcome,
  type JobLedger,
  readDeath,
  readEntry,
} from "../outcomes/job_entries.ts";
import type { JobMover } from "../store/job_mover.ts";
import type { StoredJob } from "../store/store_format.ts";
import type { Draft, StoreWriter } from "../store/store_writer.ts";
import type { HeldJob, JobResult } from "../worker_link.ts";

/** The dependencies of `JobClaims`. */
export interface JobClaimsOptions extends JobLedger {
  readonly state: QueueState;
  readonly log: ServedLog;
  readonly dispatcher: JobDispatcher;
  readonly pump: JobPump;
  readonly leases: WorkerLeases;
  readonly takeover: Takeover;
  readonly storeWriter: StoreWriter;
  /** Aborted when the queue has ended. */
  readonly signal: AbortSignal;
  readonly mover: Pick<JobMover, "copyJobs">;
  /** Reports whether an operator's change of a job is being committed. */
  readonly isPinned: (offset: number) => boolean;
  /** Takes a job from its worker, and tells that worker. */
  readonly revoke: (offset: number) => void;
}

/** The fields of a claim that tell which job a worker has received. */
export type JobIdentity = Pick<HeldJob, "offset" | "epoch" | "appendTimeMs">;

/** A worker that claims jobs. */
export interface Claimant {
  readonly name: string;
  /** Whether it was not registered, so that other workers may have run its jobs. */
  readonly hasExpired: boolean;
}

/** The claims of the registered workers of one queue. */
export class JobClaims {
  readonly #options: JobClaimsOptions;

  constructor(options: JobClaimsOptions) {
    this.#options = options;
  }

  /** Resolves when the dispatcher has the active jobs among some claims. */
  load(claims: readonly HeldJob[]): Promise<void> {
    const active = claims.filter((claim) =>
      this.#isCurrentEpoch(claim) && this.#isActive(claim.offset)
    );
    return this.#options.pump.loadJobs(active.map(({ offset }) => offset));
  }

  /**
   * Makes claimed jobs active that are in the store, or would move there (rules 2 and 4).
   * The result is undefined if there can be none.
   */
  recall(claims: readonly HeldJob[]): Promise<void> | undefined {
    const { state, dispatcher, storeWriter } = this.#options;
    const { summary } = state.store;
    const wanted = claims.filter(({ offset, outcome, epoch }) => {
      if (epoch !== state.epoch) return false;
      const job = dispatcher.get(offset);
      const mayWait = job?.state === "moving" ||
        (countWaitingJobs(summary) > 0 && !isJobActive(state, offset));
      if (outcome === "done") return mayWait;
      const mayJoinChain = job?.key !== undefined &&
        !dispatcher.isAdmitted(offset);
      return summary.chainCount > 0 && (mayWait || mayJoinChain);
    });
    if (wanted.length === 0) return undefined;
    const byOffset = new Map(wanted.map((claim) => [claim.offset, claim]));
    return storeWriter.run((draft) =>
      this.#planRecall(draft, byOffset.values())
    );
  }

  async #planRecall(draft: Draft, claims: Iterable<HeldJob>): Promise<void> {
    const { dispatcher, mover } = this.#options;
    const { write, chains, timeSlicer } = draft;
    const chained: JobStatus[] = [];
    write.areJobsClaimed = true;
    for (const claim of claims) {
      await timeSlicer.yieldIfDue();
      const active = dispatcher.get(claim.offset);
      if (active === undefined) {
        const job = await write.store.findWaiting(claim.offset, write.signal);
        if (job && this.#mayBeHeld(job, claim)) write.takeBack(job);
      } else if (active.key !== undefined && await chains.load(active.key)) {
        if (!dispatcher.isAdmitted(claim.offset)) chained.push(active);
      }
    }
    await mover.copyJobs(draft, chained);
  }

  /** Reports whether a claim entitles its worker to a job that waits in the store. */
  #mayBeHeld(job: StoredJob, claim: HeldJob): boolean {
    const isSuccess = claim.outcome === "done";
    if (job.state !== "blocked") return job.state === "retrying" && isSuccess;
    if (job.appendTimeMs !== claim.appendTimeMs) return false;
    return isSuccess ||
      (!this.#options.takeover.isOver && claim.attempt > job.attempts);
  }

  /**
   * Returns the jobs that are not active, and do not show the result that a claim reports
   * (rule 6). The result is undefined if no claim needs such a check.
   */
  findOverruled(
    claims: readonly HeldJob[],
    { hasExpired }: Pick<Claimant, "hasExpired">,
  ): Promise<Set<number>> | undefined {
    const { state } = this.#options;
    // Until a worker has expired, no other worker can have run its jobs.
    const needsCheck = ({ outcome }: HeldJob): boolean =>
      outcome === "done" || outcome === "dead" ||
      (hasExpired && (outcome === "retry" || outcome === "postponed"));
    const checked = claims.filter((claim) =>
      needsCheck(claim) && claim.epoch === state.epoch &&
      !this.#isActive(claim.offset)
    );
    return checked.length === 0 ? undefined : this.#selectOverruled(checked);
  }

  async #selectOverruled(claims: readonly HeldJob[]): Promise<Set<number>> {
    const overruled = new Set<number>();
    for (const claim of claims) {
      if (!await this.#showsResult(claim)) overruled.add(claim.offset);
    }
    return overruled;
  }

  /** Reports whether a job that is not active is as the result of a claim would have left it. */
  async #showsResult(claim: HeldJob): Promise<boolean> {
    const { state: queue, storeWriter: { store }, signal } = this.#options;
    const { offset, outcome: claimed, attempt } = claim;
    const read = (kind: "outcome" | "failure") =>
      readEntry(this.#options, { queue, offset, kind }, signal);
    if (claimed === "postponed") {
      return (await store.findWaiting(offset, signal))?.attempts ===
        attempt - 1;
    }
    const isUnwritten = queue.deadOffsets.has(offset);
    const outcome = await read("outcome");
    const death = await readDeath(this.#options, { queue, offset }, signal);
    const hasDied = isUnwritten || death !== undefined;
    if (claimed === "dead") return hasDied;
    if (claimed === "retry") {
      const failure = await read("failure");
      return hasDied ||
        (failure !== undefined && decodeFailure(failure).attempts >= attempt);
    }
    const result = outcome && decodeOutcome(outcome).result;
    const hasFailed = outcome === undefined
      ? isUnwritten || death?.isRetried === false
      : result === undefined;
    const checksum = claim.result ? crc32(claim.result) : claim.resultChecksum;
    return !hasFailed &&
      (checksum === undefined || checksum === crc32(result ?? ""));
  }

  /**
   * Grants the claims that hold, and returns the offsets of the others. `overruled` is the
   * result of `findOverruled`.
   */
  resolve(
    claimant: Claimant,
    claims: readonly HeldJob[],
    overruled?: ReadonlySet<number>,
  ): { lost: number[]; settled: number[] } {
    const verdicts = {
      granted: [] as number[],
      lost: [] as number[],
      settled: [] as number[],
    };
    for (const claim of claims) {
      const isOverruled = overruled?.has(claim.offset);
      verdicts[isOverruled ? "lost" : this.#check(claimant, claim)].push(
        claim.offset,
      );
    }
    this.#options.leases.extend(claimant.name, verdicts.granted);
    return { lost: verdicts.lost, settled: verdicts.settled };
  }

  /**
   * Reports whether a claim refers to the current assignment of its job. A worker
   * that missed a redelivery still claims the earlier attempt.
   */
  matchesAssignment(name: string, claim: HeldJob): boolean {
    if (!this.#isCurrent(name, claim)) return false;
    // A success completes the job, regardless of the attempt.
    if (claim.outcome === "done") return true;
    const attempt = this.#options.dispatcher.get(claim.offset)?.attempt;
    return claim.attempt === attempt && !this.#isFailureCommitted(claim);
  }

  /** Reports whether a worker's result for a job is accepted. */
  acceptsResult(name: string, job: JobStatus, result: JobResult): boolean {
    if (!this.#isCurrent(name, result) || isPassing(job.state)) return false;
    // The scan may have read the job after an operator's decision, which wins.
    if (this.#options.isPinned(job.offset)) return false;
    if (result.outcome !== "done") {
      return job.worker === name && job.attempt === result.attempt;
    }
    // Without an epoch, the result may belong to an earlier queue of the same name.
    return result.epoch !== 0 ||
      (job.lease === undefined && job.lastWorker === name);
  }

  /** Reports whether a worker may complete a job in a transaction. */
  mayComplete(name: string, claim: JobIdentity): boolean {
    const { state, dispatcher, leases } = this.#options;
    if (!this.#isCurrent(name, claim) || !this.#isActive(claim.offset)) {
      return false;
    }
    // The worker may have received the job from an earlier leader.
    const isInherited = state.workers.has(name) &&
      leases.getLeaseMs(name) === undefined;
    const epoch = isInherited ? state.epoch : claim.epoch;
    const job = dispatcher.get(claim.offset);
    if (job === undefined) return epoch !== 0;
    const { offset, attempt } = job;
    return this.acceptsResult(name, job, {
      offset,
      attempt,
      epoch,
      outcome: "done",
    });
  }

  /** Decides whether a worker's claim to a job is granted. */
  #check(claimant: Claimant, claim: HeldJob): "granted" | "lost" | "settled" {
    const { name } = claimant;
    const { log, dispatcher, pump, takeover, revoke } = this.#options;
    if (!this.#isCurrent(name, claim)) return "lost";
    const { offset } = claim;
    if (offset < log.stableOffset && !this.#isActive(offset)) {
      return isRunning(claim) ? "lost" : "settled";
    }
    if (this.#isFailureCommitted(claim)) {
      // The job is open, so that failure was not a death. A postponement is no failure.
      const isOther = claim.outcome === "dead" || claim.outcome === "postponed";
      return isOther ? "lost" : "settled";
    }
    const job = dispatcher.get(offset);
    if (job !== undefined && hasRunEnded(job, claim, claimant)) {
      const usesNoAttempt = claim.outcome === "postponed" ||
        claim.outcome === "released";
      return usesNoAttempt && job.lastWorker === name ? "settled" : "lost";
    }
    // The worker's lease has expired, and another job may have taken its place.
    const isLate = isRunning(claim) && (takeover.isOver || !job?.isInherited);
    if (isLate && !pump.admitsClaim(offset)) return "lost";
    const isSuccess = claim.outcome === "done" && claim.epoch !== 0;
    if (isSuccess && job?.state === "running" && job.worker !== name) {
      revoke(offset);
      dispatcher.release(offset);
    }
    return dispatcher.claim(name, claim) ? "granted" : "lost";
  }

  /** Reports whether a claim carries a failure that is already committed. */
  #isFailureCommitted(claim: HeldJob): boolean {
    if (isRunning(claim) || claim.outcome === "done") return false;
    const failure = this.#options.state.failed.get(claim.offset);
    return (failure?.attempts ?? 0) >= claim.attempt;
  }

  /** Reports whether a claim may refer to the job as it is now (rule 3). */
  #isCurrent(name: string, claim: JobIdentity): boolean {
    if (!this.#isCurrentEpoch(claim)) return false;
    const job = this.#options.dispatcher.get(claim.offset);
    // A retried job has returned from the store, and only such a job has an append time.
    if (!job?.appendTimeMs) return true;
    return claim.appendTimeMs
      ? claim.appendTimeMs === job.appendTimeMs
      : job.isInherited || job.lastWorker === name;
  }

  /** Reports whether a job may belong to this queue rather than to an earlier one of its name. */
  #isCurrentEpoch({ epoch }: Pick<HeldJob, "epoch">): boolean {
    return epoch === 0 || epoch === this.#options.state.epoch;
  }

  #isActive(offset: number): boolean {
    const { state, log } = this.#options;
    return offset < log.stableOffset && isJobActive(state, offset);
  }
}

/** Reports whether a worker is still running a job that it claims. */
function isRunning({ outcome }: HeldJob): boolean {
  return outcome === undefined;
}

/** Reports whether a result or an operator has ended the run that a claim names (rule 5). */
function hasRunEnded(
  job: JobStatus,
  claim: HeldJob,
  { name, hasExpired }: Claimant,
): boolean {
  const isInUse = job.state === "running" || isPassing(job.state);
  if (isInUse || claim.outcome === "done") return false;
  if (job.lastWorker !== undefined && job.lossCount === 0) return true;
  // The loss of a job can count as an attempt, which its worker may still be running.
  if (job.lastWorker === name) return false;
  // A postponement uses no attempt, and an earlier leader may have had a faster clock.
  return claim.attempt <= job.attempts ||
    (hasExpired && job.state === "retrying");
}
