/** The description of a job that lookups and listings return, and its forms for ended jobs. */
import type { JobState as DispatcherState } from "../../../../core/cluster/queues/job_states.ts";
import type { DeadJob } from "../../../../core/cluster/queues/queues.ts";
import { JOB_ID_TTL_MS } from "../../../../core/limits.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import { JobState } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { LedgerEntry } from "../../ledger/types.ts";
import type { ScannedRecord } from "../../record_scan.ts";
import type {
  DeadLetterLog,
  StoredDeadLetter,
} from "../dead_letters/dead_letter_log.ts";
import {
  type AgedDeath,
  decodeFailure,
  decodeOutcome,
  type StoredFailure,
} from "../outcomes/job_entries.ts";

/** A job and its state. */
export interface InspectedJob {
  readonly offset: number;
  readonly state: JobState;
  readonly attempts: number;
  /** The part of `attempts` that precedes the last retry of the dead job. */
  readonly earlierAttempts?: number;
  readonly reason: string;
  readonly dueMs: number;
  readonly worker: string;
  readonly appendTimeMs: number;
  /** Whether `appendTimeMs` is the time of a retry, because the record has left the log. */
  readonly hasRetryTime?: boolean;
  /** The offset of its dead letter in the dead-letter log, if it has one. */
  readonly letter: number | undefined;
  /** The record of the job, or undefined if it was deleted. */
  readonly record: NewRecord | undefined;
  readonly id?: string | undefined;
  /** The name of its log, if it was found by its ID. */
  readonly log?: string;
  readonly result?: Uint8Array | undefined;
  readonly stack?: string | undefined;
  readonly finishedMs?: number;
  readonly isCanceled?: boolean;
  /** Whether its dead letter cannot be matched to the job at its offset. */
  readonly isForeign?: boolean;
  /** Whether it is dead and a newer job has taken its ID. */
  readonly isReplaced?: boolean;
  /** Whether it waits in the queue's store. */
  readonly isStored?: boolean;
}

/** Describes the job of a dead letter. */
export async function describeDeadJob(
  deadLetterLog: DeadLetterLog,
  letter: StoredDeadLetter,
): Promise<InspectedJob> {
  const { offset, attempts, reason, appendTimeMs, letterOffset } = letter;
  return {
    offset,
    state: deadLetterLog.isResolved(letterOffset)
      ? JobState.RESOLVED
      : JobState.DEAD,
    attempts,
    reason,
    dueMs: 0,
    worker: "",
    appendTimeMs,
    letter: letterOffset,
    record: await deadLetterLog.readJob(letter),
  };
}

/** Adds the outcome entry to a job that is done. An expired success has no result or reason. */
export function addOutcome(
  job: InspectedJob,
  entry: LedgerEntry,
): InspectedJob {
  const { result, ...outcome } = decodeOutcome(entry);
  const isCanceled = result === undefined;
  return entry.isExpired && !isCanceled
    ? { ...job, ...outcome, isCanceled, reason: "", result: undefined }
    : { ...job, ...outcome, isCanceled, result };
}

/** The entries that describe the failures of a job. */
export interface FailureEntries {
  readonly death: AgedDeath | undefined;
  readonly failure: LedgerEntry | undefined;
  /** The lifetime of the queue's results and failures. */
  readonly ttlMs: number;
}

/**
 * Adds a job's last failure, and the attempts from before it was retried. The entries of a
 * job that has succeeded expire one by one, so it gets only what is still certain.
 */
export function addFailures(
  job: InspectedJob,
  entries: FailureEntries,
): InspectedJob {
  const { death, failure: entry } = entries;
  const { state, letter } = job;
  const stored = entry && decodeFailure(entry);
  const isDead = state === JobState.DEAD || state === JobState.RESOLVED;
  const isLastDeath = isDead && death?.isRetried === false &&
    (letter ?? death.letter) === death.letter;
  const earlierAttempts = death?.isRetried && letter === undefined
    ? death.attempts
    : 0;
  // A later attempt may have failed without a stack, and a retry restarts the count.
  const isBeforeRetry = earlierAttempts > 0 && stored?.isDead === true;
  const isLastFailure = isLastDeath || job.attempts === 0
    ? stored?.isDead
    : stored?.attempts === job.attempts && !isBeforeRetry;
  const mayFollowLetter = letter !== undefined && !isLastDeath &&
    !isOnlyDeath(job, death, stored);
  const failure = isLastFailure && !mayFollowLetter ? stored : undefined;
  const hasOwnRecord = letter !== undefined ||
    (state !== JobState.DONE && state !== JobState.RESOLVED);
  const lastReason = failure?.reason ?? (job.reason || (death?.reason ?? ""));
  const attempts = isLastDeath
    ? death.attempts
    : job.attempts + earlierAttempts;
  const kept = findKeptHistory(job, entries);
  const hasReason = kept === "all";
  return {
    ...job,
    // Corrected data is deleted when its job ends, and the log has the earlier data.
    record: death?.isCorrected && !hasOwnRecord ? undefined : job.record,
    attempts: kept === "nothing" ? 0 : attempts,
    reason: hasReason ? (job.isCanceled && job.reason) || lastReason : "",
    stack: hasReason ? failure?.stack : undefined,
  };
}

/**
 * Reports whether a letter is that of the job's only death, and `failure` has caused it. A
 * retry drops the position of the letter, so only the attempts and the reason can tell.
 */
function isOnlyDeath(
  letter: InspectedJob,
  death: AgedDeath | undefined,
  failure: StoredFailure | undefined,
): boolean {
  if (failure?.reason !== letter.reason) return false;
  return death === undefined ||
    (death.isRetried && failure.isDead && death.attempts === letter.attempts);
}

/** Returns how much of a job's failures is known, and has not expired. */
function findKeptHistory(
  { state, isCanceled, finishedMs, result }: InspectedJob,
  { death, failure, ttlMs }: FailureEntries,
): "all" | "attempts" | "nothing" {
  if (state !== JobState.DONE || isCanceled) return "all";
  // An expired entry stays in the ledger until it is swept.
  if (finishedMs !== undefined) {
    return result === undefined ? "attempts" : "all";
  }
  if (failure !== undefined && !decodeFailure(failure).isDead) {
    return failure.isExpired ? "attempts" : "all";
  }
  // No entry that follows a recent retry can have been swept.
  if (!death?.isRetried || death.ageMs <= Math.max(ttlMs, JOB_ID_TTL_MS)) {
    return "all";
  }
  // A failure after the retry would have replaced the entry from the job's death.
  return failure === undefined ? "nothing" : "attempts";
}

/** Describes a job that is done, or dead but still without a dead letter. */
export function describeFinishedJob(
  offset: number,
  scanned: ScannedRecord | undefined,
  deadJob?: Pick<DeadJob, "attempts" | "reason">,
): InspectedJob {
  return {
    offset,
    state: deadJob === undefined ? JobState.DONE : JobState.DEAD,
    attempts: deadJob?.attempts ?? 0,
    reason: deadJob?.reason ?? "",
    dueMs: 0,
    worker: "",
    appendTimeMs: scanned?.appendTimeMs ?? 0,
    letter: undefined,
    record: scanned?.record,
  };
}

/**
 * Returns the state of an open job that is not running. A job that the dispatcher has
 * found due stays so, even if the clock steps back to before its due time.
 */
export function toWaitingState(
  { attempts, dueMs }: Pick<InspectedJob, "attempts" | "dueMs">,
  nowMs: number,
  dispatcherState?: DispatcherState,
): JobState {
  if (attempts > 0) return JobState.RETRYING;
  const wasDue = dispatcherState === "ready" || dispatcherState === "blocked";
  return dueMs > nowMs && !wasDue ? JobState.DELAYED : JobState.READY;
}
