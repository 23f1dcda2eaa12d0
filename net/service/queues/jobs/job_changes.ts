/**
 * Retries and discards jobs on an operator's request. It runs on the leader.
 */
import { isInternalCursor } from "../../../../core/cluster/queues/dead_letter_log.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { parseNotBefore } from "../../../../core/log/record/job_headers.ts";
import type { Call } from "../../types.ts";
import {
  type ChangeJobsRequest,
  JobState,
} from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { Plain } from "../../../rpc/types.ts";
import { authorizeCursor } from "../../cursors/cursor_access.ts";
import type { RaftGroup } from "../../raft_group.ts";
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

/** A changed job, with the fields of the response message. */
interface ChangedJob {
  readonly offset: number;
  readonly state: JobState;
  readonly worker?: string;
  /** The offset of the job's dead letter, if it has one. */
  readonly letter?: number;
}

/** The arguments of one RetryJobs or DiscardJobs request. */
export interface JobChangeOptions {
  readonly action: "retry" | "discard";
  readonly request: Plain<ChangeJobsRequest> & InspectorScope;
  readonly call: Call;
  readonly locks: DeadLetterLocks;
}

/** Throws `invalid_argument` if a request selects too many jobs. */
export function checkJobCount(
  { action }: JobChangeOptions,
  count: number,
): void {
  if (count <= JOBS_MAX) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot ${action} ${count} jobs in one request: the limit is ${JOBS_MAX}`,
  );
}

/** One RetryJobs or DiscardJobs request. */
export class JobChange {
  readonly #raftGroup: RaftGroup;
  readonly #options: JobChangeOptions;
  readonly #inspector: JobInspector;
  readonly #changed: ChangedJob[] = [];
  readonly #skipped: { offset: number; reason: string }[] = [];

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
    const { request, action, locks } = this.#options;
    const inspector = this.#inspector;
    const offsets = [...new Set(request.offsets)];
    checkJobCount(this.#options, offsets.length);
    const { open = [], other = [] } = Object.groupBy(
      offsets,
      (offset) =>
        !request.isLetter && inspector.isOpen(offset) ? "open" : "other",
    );
    if (open.length > 0 || action === "discard") this.#authorizeOwner();
    const deadLetterLog = other.length > 0 && !this.#isCancellation
      ? inspector.openDeadLetterLog(() => {
        if (action === "discard") this.#authorizeOwner();
      })
      : undefined;
    if (deadLetterLog === undefined) this.#skipMissing(other);
    else {await locks.run(deadLetterLog.id, () =>
        this.#changeDeadJobs(deadLetterLog, other));}
    await this.#changeOpenJobs(open);
    return {
      changed: this.#changed,
      skipped: this.#skipped,
      otherQueues: this.#listOtherQueues(),
    };
  }

  /** Whether the request cancels jobs, which leaves dead ones unchanged. */
  get #isCancellation(): boolean {
    const { action, request } = this.#options;
    return action === "discard" && request.drop && request.ids.length > 0;
  }

  #authorizeOwner(): void {
    authorizeCursor(this.#raftGroup, this.#options.call.peer, {
      cursor: this.#inspector.queue,
      access: "manage",
    });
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

  #skipMissing(offsets: Iterable<number>): void {
    for (const offset of offsets) {
      if (this.#isCancellation && this.#inspector.queue.finished.has(offset)) {
        this.#skip(offset, "it has finished");
        continue;
      }
      this.#skip(
        offset,
        this.#options.request.isLetter
          ? "the queue has no unresolved dead letter at this offset"
          : this.#inspector.explainNotOpen(offset),
      );
    }
  }

  /** Reports whether the request selects a job in this state, and skips it if not. */
  #checkStateFilter(offset: number, state: JobState): boolean {
    const requestedState = this.#options.request.state;
    if (requestedState === JobState.UNSPECIFIED || requestedState === state) {
      return true;
    }
    this.#skip(offset, `it is ${JobState[state].toLowerCase()} now`);
    return false;
  }

  async #changeOpenJobs(offsets: readonly number[]): Promise<void> {
    const { request, action } = this.#options;
    const { consumers: { queues }, timeSlicer } = this.#raftGroup;
    const inspector = this.#inspector;
    // All records are read first, so that no job can change state between the
    // check of its state and the change.
    const notBeforeTimesMs = new Map<number, number | undefined>();
    for (const offset of offsets) {
      await timeSlicer.yieldIfDue();
      const headers = inspector.isWithheld(offset)
        ? []
        : (await inspector.read(offset))?.record.headers;
      notBeforeTimesMs.set(offset, headers && parseNotBefore(headers));
    }
    // The caller may have lost its permission during the reads.
    if (offsets.length > 0) this.#authorizeOwner();
    const jobs: ChangedJob[] = [];
    for (const [offset, notBeforeMs] of notBeforeTimesMs) {
      if (notBeforeMs === undefined || !inspector.isOpen(offset)) {
        this.#skipMissing([offset]);
        continue;
      }
      const { state, worker } = inspector.statusOf({ offset, notBeforeMs });
      if (!this.#checkStateFilter(offset, state)) continue;
      const isDue = state === JobState.READY || state === JobState.BLOCKED;
      const isNoOp = isDue && action === "retry";
      (isNoOp ? this.#changed : jobs).push({ offset, state, worker });
    }
    if (request.dryRun || jobs.length === 0) {
      this.#changed.push(...jobs);
      return;
    }
    const discardOutcome = request.drop ? "done" : "dead";
    const outcome = action === "retry" ? "released" : discardOutcome;
    const reason = request.reason || DEFAULT_REASON;
    const isCanceled = this.#isCancellation;
    const decision = { attempt: 0, epoch: 0, outcome, reason } as const;
    const rejectedOffsets = await queues.open(inspector.currentQueue())
      .applyOperatorResults(
        jobs.map(({ offset }) => ({ ...decision, offset, isCanceled })),
      );
    for (const job of jobs) {
      if (!rejectedOffsets.includes(job.offset)) this.#changed.push(job);
      else this.#skip(job.offset, "its state is changing; try again");
    }
  }

  async #changeDeadJobs(
    deadLetterLog: DeadLetterLog,
    offsets: readonly number[],
  ): Promise<void> {
    const { request, action, call } = this.#options;
    const missing = new Set(offsets);
    let batch: JobBatch | undefined;
    let pending: StoredDeadLetter[] = [];
    const commit = async () => {
      if (request.dryRun) batch = undefined;
      else if (pending.length > 0) {
        await deadLetterLog.prepareResolve();
        await batch?.append();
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
        batch ??= new JobBatch(
          this.#raftGroup,
          this.#inspector.openedLog.name,
          call,
        );
        const problem = batch.add(await deadLetterLog.readJob(letter), letter);
        if (problem !== undefined) {
          this.#skip(requestedOffset, problem);
          continue;
        }
      }
      pending.push({ ...letter, job: undefined });
      this.#changed.push({
        offset,
        state: JobState.DEAD,
        letter: letterOffset,
      });
      if (batch?.isFull) await commit();
    }
    await commit();
    this.#skipMissing(missing);
  }

  /**
   * Yields one unresolved dead letter of the queue for each offset that is
   * still in `missing`.
   */
  async *#findLetters(
    deadLetterLog: DeadLetterLog,
    missing: ReadonlySet<number>,
  ): AsyncGenerator<StoredDeadLetter> {
    const { isLetter } = this.#options.request;
    const from = isLetter ? Math.min(...missing) : 0;
    const lastOffset = isLetter ? Math.max(...missing) : Infinity;
    const end = Math.min(lastOffset + 1, deadLetterLog.log.stableOffset);
    for await (const { letter } of deadLetterLog.scanUnresolved(from, end)) {
      if (letter?.queue !== this.#inspector.queue.name) continue;
      if (!missing.has(isLetter ? letter.letterOffset : letter.offset)) {
        continue;
      }
      yield letter;
      if (missing.size === 0) return;
    }
  }
}
