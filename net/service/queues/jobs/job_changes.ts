/**
 * Retries and discards jobs on an operator's request. It runs on the leader.
 */
import { isInternalCursor } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { isRetriable } from "../../../../core/outcomes.ts";
import {
  isJobReplaced,
  readDeath,
  readEntry,
} from "../outcomes/job_entries.ts";
import { listSupersededJobs } from "../outcomes/superseded_jobs.ts";
import { changeStoredDeadJobs } from "../dead_letters/stored_dead_jobs.ts";
import type { Call } from "../../types.ts";
import {
  type ChangeJobsRequest,
  JobState,
} from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import { authorizeCursor } from "../../cursors/cursor_access.ts";
import type { RaftGroup } from "../../raft_group.ts";
import {
  addOutcome,
  describeFinishedJob,
  type InspectedJob,
} from "./inspected_job.ts";
import { type InspectorScope, JobInspector } from "./job_inspector.ts";
import type {
  DeadLetterLog,
  StoredDeadLetter,
} from "../dead_letters/dead_letter_log.ts";
import {
  type DeadLetterLocks,
  JobBatch,
} from "../dead_letters/dead_letter_requeue.ts";

/** Maximum number of jobs in one request. */
const JOBS_MAX = 1_000;
const DEFAULT_REASON = "discarded by an operator";
const REPLACED_PROBLEM =
  "a newer job with its ID has replaced it, so it can only be discarded";
const RESOLVED_PROBLEM = "it is already resolved";
const DEAD_PROBLEM =
  "it is already dead; to resolve it, select it as a dead job, as with --dead";
const SUPERSEDED_PROBLEM =
  "a newer job has replaced it, so it can only finish its attempt or be canceled";

/** A changed job, with the fields of the response message. */
interface ChangedJob {
  readonly offset: number;
  readonly state: JobState;
  readonly worker?: string;
  /** The offset of the job's dead letter, if it has one. */
  readonly letter?: number;
  /** Whether that letter cannot be matched to a job at `offset`. */
  readonly isForeign?: boolean;
  /** Whether the retry appends the job to the log, at a new offset. */
  readonly isAppended?: boolean;
}

/** The arguments of one RetryJobs or DiscardJobs request. */
export interface JobChangeOptions {
  readonly action: "retry" | "discard";
  readonly request: Plain<ChangeJobsRequest> & InspectorScope;
  readonly call: Call;
  readonly locks: DeadLetterLocks;
  /** Called before each write that changes jobs. */
  readonly onWrite: () => void;
}

/** Throws `invalid_argument` if a request selects too many jobs. */
export function checkJobCount(
  { action, request }: JobChangeOptions,
  count: number,
): void {
  if (request.value !== undefined && (action !== "retry" || count > 1)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot ${action} ${count} jobs with a value: only the retry of one dead job takes one`,
    );
  }
  if (count <= JOBS_MAX) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot ${action} ${count} jobs in one request: the limit is ${JOBS_MAX}`,
  );
}

/** Returns the reason why a job that has ended cannot be canceled. */
function describeEnding({ state, isCanceled }: InspectedJob): string {
  if (isCanceled) return "it is already canceled";
  if (state === JobState.RESOLVED) return RESOLVED_PROBLEM;
  return state === JobState.DEAD
    ? DEAD_PROBLEM
    : `it is ${JobState[state].toLowerCase()} now`;
}

/** Reports whether a request cancels jobs by their IDs. */
export function isCancellation({ action, request }: JobChangeOptions): boolean {
  return action === "discard" && request.drop && request.ids.length > 0;
}

/** One RetryJobs or DiscardJobs request. */
export class JobChange {
  readonly #raftGroup: RaftGroup;
  readonly #options: JobChangeOptions;
  readonly #inspector: JobInspector;
  readonly #changed: ChangedJob[] = [];
  readonly #skipped: { offset: number; reason: string }[] = [];
  /** The offsets of the letters whose jobs were, or would be, appended to the queue's log. */
  readonly #appendedLetters = new Set<number>();

  constructor(raftGroup: RaftGroup, options: JobChangeOptions) {
    this.#raftGroup = raftGroup;
    this.#options = options;
    this.#inspector = new JobInspector(
      raftGroup,
      options.request,
      options.call,
    );
  }

  /** Applies the change, unless it is a dry run, and returns the response. */
  async run() {
    const { request, action } = this.#options;
    const inspector = this.#inspector;
    const offsets = [...new Set(request.offsets)];
    checkJobCount(this.#options, offsets.length);
    const open: InspectedJob[] = [];
    const other: number[] = [];
    for (const offset of offsets) {
      await this.#raftGroup.timeSlicer.yieldIfDue();
      const job = request.isLetter
        ? undefined
        : await inspector.findOpenJob(offset);
      if (job === undefined) other.push(offset);
      else open.push({ ...job, record: undefined });
    }
    if (action === "discard") this.#authorizeOwner();
    const permitted = action === "retry"
      ? await this.#authorizeRetry(open)
      : open;
    const changedOpen = await this.#changeOpenJobs(permitted, other);
    if (this.#isCancellation) await this.#skipEnded(other);
    else if (other.length > 0) await this.#changeDeadJobs(other);
    const appended = this.#appendedLetters;
    const changedDead = this.#changed.map((job): ChangedJob => ({
      ...job,
      isAppended: job.letter !== undefined && appended.has(job.letter),
    }));
    return {
      changed: [...changedDead, ...changedOpen],
      skipped: this.#skipped.toSorted((a, b) => a.offset - b.offset),
      otherQueues: appended.size > 0 ? this.#listOtherQueues() : [],
      acceptsValue: request.value !== undefined,
    };
  }

  /** Whether the request cancels jobs, which leaves dead ones unchanged. */
  get #isCancellation(): boolean {
    return isCancellation(this.#options);
  }

  #authorizeOwner(): void {
    authorizeCursor(this.#raftGroup, this.#options.call.peer, {
      cursor: this.#inspector.queue,
      access: "manage",
    });
  }

  /**
   * Returns the open jobs that the caller may retry, or throws `permission_denied`. Anyone
   * who may retry a dead job may repeat that request, which then skips the job.
   */
  async #authorizeRetry(
    open: readonly InspectedJob[],
  ): Promise<readonly InspectedJob[]> {
    try {
      if (open.length > 0) this.#authorizeOwner();
      return open;
    } catch (error) {
      if (!isProglogError(error, "permission_denied")) throw error;
      const { queue } = this.#inspector;
      const { signal } = this.#options.call;
      for (const { offset } of open) {
        const job = { queue, offset };
        const death = await readDeath(this.#raftGroup, job, signal);
        if (!death?.isRetried) throw error;
        this.#skip(offset, "it has been retried already");
      }
      return [];
    }
  }

  #listOtherQueues(): string[] {
    const { logId, name } = this.#inspector.queue;
    return this.#raftGroup.replica.queues.listByLog(logId)
      .filter((queue) => queue.name !== name && !isInternalCursor(queue))
      .map(({ name }) => name).sort();
  }

  #skip(offset: number, reason: string): void {
    this.#skipped.push({ offset, reason });
  }

  /** Skips the jobs that a cancellation finds ended, and says how they have ended. */
  async #skipEnded(offsets: readonly number[]): Promise<void> {
    for (const offset of offsets) {
      await this.#raftGroup.timeSlicer.yieldIfDue();
      const job = await this.#tryGetJob(offset);
      const isDeleted = offset < this.#inspector.openedLog.log.lowestOffset;
      const reason = isDeleted
        ? "it is not open, and its record was deleted"
        : "it has already ended";
      this.#skip(offset, job ? describeEnding(job) : reason);
    }
  }

  /** Returns a job, unless its record is deleted or the caller may not read its dead letter. */
  async #tryGetJob(offset: number): Promise<InspectedJob | undefined> {
    try {
      return await this.#inspector.getJob(offset);
    } catch (error) {
      if (!isProglogError(error) || isRetriable(error, "client")) throw error;
      return undefined;
    }
  }

  #skipMissing(offsets: Iterable<number>): void {
    for (const offset of offsets) {
      this.#skip(
        offset,
        this.#options.request.isLetter
          ? "this failure was already retried or discarded, or the offset names no dead job of the queue"
          : this.#inspector.explainNotOpen(offset),
      );
    }
  }

  /**
   * Reports whether the request selects a job in this state, and skips it if not. A discard
   * selects a dead job only by that state or by its letter, so that a repeated discard does
   * not resolve the jobs that the first one made dead.
   */
  #checkStateFilter(offset: number, state: JobState): boolean {
    const { action, request } = this.#options;
    if (request.state === state) return true;
    if (request.state === JobState.UNSPECIFIED) {
      const isResolution = action === "discard" && state === JobState.DEAD;
      if (!isResolution || request.isLetter) return true;
      this.#skip(offset, DEAD_PROBLEM);
      return false;
    }
    this.#skip(offset, `it is ${JobState[state].toLowerCase()} now`);
    return false;
  }

  /** Changes open jobs, and returns them. Those that end first are added to `ended`. */
  async #changeOpenJobs(
    open: readonly InspectedJob[],
    ended: number[],
  ): Promise<ChangedJob[]> {
    const { request, action } = this.#options;
    const jobs: ChangedJob[] = [];
    const due: ChangedJob[] = [];
    const isCanceled = action === "discard" && request.drop;
    const superseded = new Set(listSupersededJobs(this.#inspector.queue));
    for (const { offset, state, worker } of open) {
      if (!this.#checkStateFilter(offset, state)) continue;
      if (request.value !== undefined) {
        this.#skip(offset, "only a dead job can be retried with other data");
        continue;
      }
      if (superseded.has(offset) && !isCanceled) {
        this.#skip(offset, SUPERSEDED_PROBLEM);
        continue;
      }
      // A ready job has a worker if that worker has been absent since an election.
      const isDue = (state === JobState.READY && worker === "") ||
        state === JobState.BLOCKED;
      const isNoOp = isDue && action === "retry";
      (isNoOp ? due : jobs).push({ offset, state, worker });
    }
    if (request.dryRun || jobs.length === 0) return [...due, ...jobs];
    const discardOutcome = isCanceled ? "done" : "dead";
    const outcome = action === "retry" ? "released" : discardOutcome;
    const reason = request.reason || (isCanceled ? "" : DEFAULT_REASON);
    const decision = {
      attempt: 0,
      epoch: 0,
      outcome,
      reason,
      isCanceled,
    } as const;
    this.#options.onWrite();
    const lost = new Set(
      await this.#openQueue().applyOperatorResults(
        jobs.map(({ offset }) => ({ ...decision, offset })),
      ),
    );
    ended.push(...lost);
    return [...due, ...jobs.filter(({ offset }) => !lost.has(offset))];
  }

  #openQueue() {
    return this.#raftGroup.consumers.queues.open(
      this.#inspector.currentQueue(),
    );
  }

  async #changeDeadJobs(offsets: readonly number[]): Promise<void> {
    const { request, action, locks } = this.#options;
    const inspector = this.#inspector;
    const missing = new Set(offsets);
    if (!request.isLetter) {
      const isUnwritten = offsets.some((it) =>
        inspector.queue.deadOffsets.has(it)
      );
      if (isUnwritten) await this.#openQueue().waitForLetters();
      await this.#changeStoredDeadJobs(missing);
    }
    const deadLetterLog = missing.size === 0
      ? undefined
      : inspector.openDeadLetterLog(() => {
        if (action === "discard") this.#authorizeOwner();
      });
    if (deadLetterLog !== undefined) {
      await deadLetterLog.waitForPublication();
      await locks.run(
        deadLetterLog.id,
        () => this.#changeLetters(deadLetterLog, missing),
      );
    }
    for (const offset of request.isLetter ? [] : missing) {
      const reason = await this.#explainMissing(offset);
      if (reason === undefined) continue;
      missing.delete(offset);
      this.#skip(offset, reason);
    }
    this.#skipMissing(missing);
  }

  /** Returns why a job is not dead, if its entries tell. */
  async #explainMissing(offset: number): Promise<string | undefined> {
    if (await this.#inspector.findOpenJob(offset) !== undefined) {
      return "another request has just retried it";
    }
    const { queue, openedLog } = this.#inspector;
    const { signal } = this.#options.call;
    const job = { queue, offset, kind: "outcome" } as const;
    const outcome = await readEntry(this.#raftGroup, job, signal);
    const ended = outcome &&
      addOutcome(describeFinishedJob(offset, undefined), outcome);
    // The deletion of its record must not pass for the loss of a job that has ended.
    if (ended && (ended.isCanceled || offset < openedLog.log.lowestOffset)) {
      return describeEnding(ended);
    }
    const death = await readDeath(this.#raftGroup, job, signal);
    if (death?.letter === undefined || queue.deadOffsets.has(offset)) {
      return undefined;
    }
    // A job also counts as resolved if its letter cannot be found.
    const dead = await this.#tryGetJob(offset);
    return dead?.state === JobState.RESOLVED && dead.letter !== undefined
      ? RESOLVED_PROBLEM
      : "its record in the topic of dead jobs was discarded or deleted, has stayed under the former name of its topic, or cannot be matched to the job";
  }

  /** Changes the dead jobs of a share group, and removes their offsets from `missing`. */
  async #changeStoredDeadJobs(missing: Set<number>): Promise<void> {
    const { request, action, call } = this.#options;
    const { store, context, openedLog, queue: { logId } } = this.#inspector;
    const offsets: number[] = [];
    for (const offset of missing) {
      const dead = await store.findDead(offset, call.signal);
      if (dead === undefined) continue;
      // A real retry finds that out when it reads the record.
      const isLost = request.dryRun && action === "retry" &&
        await store.readDeadRecord(dead, context) === undefined;
      if (isLost) continue;
      missing.delete(offset);
      if (!this.#checkStateFilter(offset, JobState.DEAD)) continue;
      const isRefused = action === "retry" &&
        await isJobReplaced(this.#raftGroup, { logId, offset }, call.signal);
      if (isRefused) this.#skip(offset, REPLACED_PROBLEM);
      else offsets.push(offset);
    }
    if (offsets.length === 0) return;
    if (action === "discard") this.#authorizeOwner();
    else this.#raftGroup.guard.authorize(call.peer, openedLog.name, "produce");
    const { value } = request;
    if (!request.dryRun) this.#options.onWrite();
    const changed = request.dryRun
      ? new Set(offsets)
      : await changeStoredDeadJobs(this.#raftGroup, this.#openQueue(), {
        offsets,
        action,
        value,
      });
    for (const offset of offsets) {
      if (changed.has(offset)) {
        this.#changed.push({ offset, state: JobState.DEAD });
      } else missing.add(offset);
    }
  }

  /** Changes the jobs that have a dead letter, and removes their offsets from `missing`. */
  async #changeLetters(
    deadLetterLog: DeadLetterLog,
    missing: Set<number>,
  ): Promise<void> {
    const { request, action, call } = this.#options;
    let batch: JobBatch | undefined;
    let pending: StoredDeadLetter[] = [];
    const commit = async () => {
      if (request.dryRun) {
        this.#markAppended(batch?.listUnstorable());
        batch = undefined;
      } else if (pending.length > 0) {
        await deadLetterLog.prepareResolve();
        this.#options.onWrite();
        this.#markAppended(await batch?.retry(deadLetterLog));
        await deadLetterLog.resolve(pending);
      }
      pending = [];
    };
    for await (const letter of this.#findLetters(deadLetterLog, missing)) {
      const { offset, letterOffset } = letter;
      const requestedOffset = request.isLetter ? letterOffset : offset;
      missing.delete(requestedOffset);
      if (!this.#checkStateFilter(requestedOffset, JobState.DEAD)) continue;
      if (action === "retry") {
        const logName = this.#inspector.openedLog.name;
        batch ??= new JobBatch(this.#raftGroup, logName, call);
        const job = await deadLetterLog.readJob(letter);
        const problem = await batch.isReplaced(job, letter)
          ? REPLACED_PROBLEM
          : batch.add(job, letter, request.value);
        if (problem !== undefined) {
          this.#skip(requestedOffset, problem);
          continue;
        }
      }
      pending.push({ ...letter, job: undefined });
      const isForeign = await this.#inspector.isBeyondEnd(letter) ||
        (request.isLetter &&
          await this.#inspector.isForeignLetter(deadLetterLog, letter));
      this.#changed.push({
        offset,
        state: JobState.DEAD,
        letter: letterOffset,
        isForeign,
      });
      // The queue has no dead job that such a letter could open again.
      if (isForeign && action === "retry" && request.dryRun) {
        this.#markAppended([letter]);
      }
      if (batch?.isFull) await commit();
    }
    await commit();
  }

  /** Records that the jobs of some letters were, or would be, appended to the queue's log. */
  #markAppended(letters: readonly StoredDeadLetter[] = []): void {
    for (const { letterOffset } of letters) {
      this.#appendedLetters.add(letterOffset);
    }
  }

  /**
   * Yields one unresolved dead letter of the queue for each offset that is
   * still in `missing`.
   */
  async *#findLetters(
    deadLetterLog: DeadLetterLog,
    missing: ReadonlySet<number>,
  ): AsyncGenerator<StoredDeadLetter> {
    const { request: { isLetter }, call } = this.#options;
    const { queue } = this.#inspector;
    const letterOffsets: number[] = [];
    const unindexed = new Set<number>();
    for (const offset of missing) {
      const death = isLetter || queue.store.summary.version === 0
        ? undefined
        : await readDeath(this.#raftGroup, { queue, offset }, call.signal);
      const letterOffset = isLetter ? offset : death?.letter;
      if (letterOffset !== undefined) letterOffsets.push(letterOffset);
      else if (death === undefined) unindexed.add(offset);
    }
    for await (const letter of deadLetterLog.readUnresolved(letterOffsets)) {
      const offset = isLetter ? letter.letterOffset : letter.offset;
      if (letter.queue !== queue.name || !missing.has(offset)) continue;
      if (
        isLetter ||
        !await this.#inspector.isForeignLetter(deadLetterLog, letter)
      ) yield letter;
    }
    const end = unindexed.size > 0
      ? this.#inspector.getUnindexedEnd(deadLetterLog)
      : 0;
    for await (const { letter } of deadLetterLog.scanUnresolved(0, end)) {
      if (letter?.queue !== queue.name || !unindexed.has(letter.offset)) {
        continue;
      }
      if (await this.#inspector.isForeignLetter(deadLetterLog, letter)) {
        continue;
      }
      unindexed.delete(letter.offset);
      yield letter;
      if (unindexed.size === 0) return;
    }
  }
}
