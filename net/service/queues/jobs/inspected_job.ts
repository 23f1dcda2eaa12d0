/** The description of a job that lookups and listings return, and its forms for ended jobs. */
import type { DeadJob } from "../../../../core/cluster/queues/queues.ts";
import type { NewRecord } from "../../../../core/log/record/record.ts";
import { JobState } from "../../../rpc/gen/proglog/v1/queues_pb.ts";
import type { LedgerEntry } from "../../ledger/types.ts";
import type { ScannedRecord } from "../../record_scan.ts";
import type {
  DeadLetterLog,
  StoredDeadLetter,
} from "../dead_letters/dead_letter_log.ts";
import { decodeOutcome, type StoredDeath } from "../outcomes/job_entries.ts";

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
  /** Whether its dead letter is that of another job than the one at its offset. */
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

/** Adds to a job that ended before a reset the death from which it was retried, if any. */
export function addEarlierDeath(
  job: InspectedJob,
  death: StoredDeath | undefined,
): InspectedJob {
  if (!death?.isRetried) return job;
  return {
    ...job,
    attempts: job.attempts + death.attempts,
    reason: job.reason || death.reason,
    record: death.isCorrected ? undefined : job.record,
  };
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
