/**
 * Stores the results, cancellations and failures of a queue's jobs in the ledger.
 *
 * A result or cancellation is written by the atomic write that completes its job. A
 * failure is written before the command that counts it, so readers must check it
 * against the state of the queue.
 */
import { assert } from "../../../../core/assert.ts";
import {
  getResultTtlMs,
  isShareQueue,
} from "../../../../core/cluster/queues/queue_limits.ts";
import {
  type FailedJob,
  isJobActive,
  type QueueState,
} from "../../../../core/cluster/queues/queues.ts";
import type { Clock } from "../../../../core/env.ts";
import { isProglogError } from "../../../../core/errors.ts";
import {
  ATOMIC_WRITE_PARTS_MAX,
  JOB_RESULT_BYTES_MAX,
  QUEUE_RESULT_TTL_MAX_MS,
} from "../../../../core/limits.ts";
import type { Ledgers } from "../../ledger/ledgers.ts";
import type { NewEntry } from "../../ledger/types.ts";
import type { GroupReplica } from "../../replica.ts";
import {
  createFailureEntry,
  createOutcomeEntry,
  locateLog,
} from "./job_entries.ts";
import { queueChangedError } from "../store/store_writer.ts";
import { type JobOutcome, truncateReason } from "./outcome_writer.ts";

/** The size of the entries at which a write is full. */
const WRITE_THRESHOLD_BYTES = 1024 * 1024;
/** The approximate size that an entry and the end of its job add to a write. */
const ENTRY_OVERHEAD_BYTES = 64;

type LastFailure = Pick<FailedJob, "attempts" | "reason">;

/** The dependencies of a `ResultWriter`. */
export interface ResultWriterOptions {
  readonly state: QueueState;
  readonly replica: GroupReplica;
  readonly ledgers: Ledgers;
  readonly clock: Clock;
}

/** Writes the ledger entries of one queue. */
export class ResultWriter {
  readonly #options: ResultWriterOptions;

  constructor(options: ResultWriterOptions) {
    this.#options = options;
  }

  /** Reports whether a batch may have entries. */
  hasEntries(batch: readonly JobOutcome[]): boolean {
    return batch.some(hasEntry) || !this.#listLastFailures(batch).next().done;
  }

  /** Stores the entries of a batch, and returns its effective outcomes. */
  async store(batch: readonly JobOutcome[]): Promise<readonly JobOutcome[]> {
    const outcomes = await this.prepare(batch);
    let pending = this.#hasLedger
      ? [...this.#listLastFailures(outcomes), ...this.#selectEntries(outcomes)]
      : [];
    while (pending.length > 0) pending = await this.#writeFirst(pending);
    return outcomes;
  }

  /**
   * Creates the ledger if a batch needs it, and returns the effective outcomes. A job whose
   * result cannot be stored becomes dead, because another attempt would end the same way.
   */
  async prepare(batch: readonly JobOutcome[]): Promise<JobOutcome[]> {
    const { replica, ledgers, state } = this.#options;
    const { ownerId } = locateLog(replica, state.logId);
    const keepsFailures = this.#keepsFailures;
    const needsLedger = batch.some(({ result, stack, isCanceled, isFailure }) =>
      result || stack || isCanceled ||
      (isFailure && keepsFailures)
    );
    const problem = needsLedger
      ? await ledgers.create(ownerId).catch(explainMissingLedger)
      : undefined;
    return batch.map((outcome) =>
      this.#checkResult(outcome, problem || undefined)
    );
  }

  /** Returns the entry of a prepared outcome, if it has one, for a job in the store. */
  listEntries(outcome: JobOutcome, failure: LastFailure): NewEntry[] {
    return this.#hasLedger && hasEntry(outcome)
      ? [this.#toEntry(outcome, failure)]
      : [];
  }

  /**
   * Returns the outcomes that need an entry. A share group's members reject whole batches,
   * and the death entry of such a job says everything that its failure entry would.
   */
  #selectEntries(outcomes: readonly JobOutcome[]): JobOutcome[] {
    const { replica, state } = this.#options;
    const isShared = isShareQueue(replica, state);
    // A job that has returned may have the entry of an earlier death.
    const isRedundant = ({ kind, stack, offset }: JobOutcome): boolean =>
      isShared && kind === "dead" && !stack &&
      !state.store.returned.has(offset);
    const keepsFailures = this.#keepsFailures;
    return outcomes.filter((it) =>
      hasEntry(it) && !isRedundant(it) &&
      (!it.isFailure || keepsFailures || !!it.stack)
    );
  }

  /**
   * Yields the last failure of each job of a share group that succeeds, because the queue
   * then forgets its attempts. A topic without a ledger has no job IDs, and gets no entries.
   */
  *#listLastFailures(outcomes: readonly JobOutcome[]): Generator<JobOutcome> {
    const { replica, state } = this.#options;
    if (state.failed.size === 0 || !isShareQueue(replica, state)) return;
    if (!this.#hasLedger) return;
    for (const outcome of outcomes) {
      if (outcome.kind !== "done" || hasEntry(outcome)) continue;
      const end = outcome.offset + outcome.count;
      const offsets = outcome.count > state.failed.size
        ? state.failed.keys().filter((it) => it >= outcome.offset && it < end)
        : Array.from({ length: outcome.count }, (_, n) => outcome.offset + n);
      for (const offset of offsets) {
        const failure = state.failed.get(offset);
        if (failure?.attempts) yield { ...failure, kind: "retry", offset };
      }
    }
  }

  /**
   * Whether a failure without a stack gets an entry at once. In a share group it does not,
   * because members release whole batches, and an entry for each release would be too costly.
   */
  get #keepsFailures(): boolean {
    const { replica, state } = this.#options;
    return !isShareQueue(replica, state);
  }

  get #hasLedger(): boolean {
    const { replica, ledgers, state } = this.#options;
    return ledgers.has(locateLog(replica, state.logId).ownerId);
  }

  #checkResult(outcome: JobOutcome, problem: string | undefined): JobOutcome {
    const { offset, result } = outcome;
    if (result === undefined) return outcome;
    const cause = result.length > JOB_RESULT_BYTES_MAX
      ? `it has ${result.length} bytes, and the limit is ${JOB_RESULT_BYTES_MAX}`
      : problem;
    if (cause === undefined) return outcome;
    const attempts = this.#options.state.failed.get(offset)?.attempts ?? 0;
    const reason = truncateReason(`Cannot store the result: ${cause}`);
    return { kind: "dead", offset, attempts: attempts + 1, reason };
  }

  /** Writes the entries of as many outcomes as fit into one write, and returns the rest. */
  async #writeFirst(outcomes: readonly JobOutcome[]): Promise<JobOutcome[]> {
    const { replica, ledgers, state } = this.#options;
    const { logId, name, epoch } = state;
    if (replica.queues.get(state) !== state) throw queueChangedError(name);
    const completions = new Map<number, JobOutcome>();
    const entries: NewEntry[] = [];
    const { copyBytesMax } = replica.atomicWriter;
    const thresholdBytes = Math.min(WRITE_THRESHOLD_BYTES, copyBytesMax / 2);
    let [count, sizeBytes] = [0, 0];
    for (const outcome of outcomes) {
      if (count === ATOMIC_WRITE_PARTS_MAX) break;
      if (sizeBytes > thresholdBytes) break;
      count += 1;
      const { offset } = outcome;
      if (!isJobActive(state, offset) || completions.has(offset)) {
        outcome.isLate = true;
        continue;
      }
      if (outcome.kind === "done") completions.set(offset, outcome);
      const entry = this.#toEntry(outcome, state.failed.get(offset));
      entries.push(entry);
      sizeBytes += entry.key.length + entry.value.length + ENTRY_OVERHEAD_BYTES;
    }
    if (entries.length === 0) return outcomes.slice(count);
    const jobs = [...completions.keys()]
      .map((offset) => ({ logId, name, epoch, offset }));
    // Without the locks, the sweeper could append an earlier outcome after this one.
    const result = await ledgers.withLocks(
      entries,
      () => ledgers.write({ jobs, space: "margin" }, entries),
    );
    // A transaction has completed one of the jobs. The next write omits it.
    if (result.kind === "job_lost") return [...outcomes];
    if (result.kind !== "applied") throw queueChangedError(name);
    for (const outcome of completions.values()) outcome.isStored = true;
    return outcomes.slice(count);
  }

  #toEntry(outcome: JobOutcome, last: LastFailure | undefined): NewEntry {
    const { replica, state, clock } = this.#options;
    const { offset, result, stack = "" } = outcome;
    const job = { queue: state, offset };
    if ("count" in outcome) {
      const ttlMs = getResultTtlMs(replica, state);
      const finishedMs = clock.wallMs();
      const attempts = outcome.cancelAttempts ?? last?.attempts ?? 0;
      const reason = outcome.cancelReason ?? last?.reason ?? "";
      const failure = { attempts, reason };
      return createOutcomeEntry(replica, job, {
        result,
        finishedMs,
        ttlMs,
        failure,
      });
    }
    assert(outcome.kind !== "dropped", "A dropped job has no entry");
    const { attempts, reason } = outcome;
    const isDead = outcome.kind === "dead";
    const ttlMs = isDead
      ? QUEUE_RESULT_TTL_MAX_MS
      : getResultTtlMs(replica, state);
    const failure = { attempts, reason, stack, isDead, ttlMs };
    return createFailureEntry(replica, job, failure);
  }
}

/** Returns why a ledger cannot be created. Throws if the failure is transient. */
function explainMissingLedger(error: unknown): string {
  if (isProglogError(error, "too_large")) return error.message;
  throw error;
}

/** Reports whether an outcome has a ledger entry. That of a dead job keeps its ID known. */
function hasEntry(outcome: JobOutcome): boolean {
  const { kind, result, isCanceled, isFailure } = outcome;
  return result !== undefined || kind === "dead" || !!isCanceled || !!isFailure;
}
