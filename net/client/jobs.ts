/**
 * The types with which operators inspect and change the jobs of a work queue,
 * with their validation and protobuf conversion.
 *
 * A job is open until it succeeds or fails permanently. A permanently failed
 * job is called dead, and is copied as a dead letter to a separate log.
 */
import {
  bytes,
  type Checks,
  flag,
  listOf,
  omittable,
  oneOf,
  optional,
  type ResultShape,
  text,
  uint32,
  type WholeNumber,
  wholeNumber,
} from "../../core/text/arguments.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { normalizeHeader } from "../../core/log/record/record.ts";
import {
  type DecodedRecord,
  timeAndFlagProperties,
} from "../../core/log/record/record_walk.ts";
import {
  type JobInfo as WireJob,
  JobState as WireState,
} from "../rpc/gen/proglog/v1/queues_pb.ts";
import { type JobId, jobId } from "./new_jobs.ts";
import { type LogSelector, SELECTOR_CHECKS } from "./selectors.ts";
import type { Confirmable } from "./plan_scope.ts";

/**
 * The state of a job that is open or dead.
 *
 * - "ready": due, and waiting for a worker.
 * - "delayed": not due yet.
 * - "blocked": waiting for an earlier job with the same key.
 * - "running": held by a worker.
 * - "retrying": failed, and waiting for its next attempt.
 * - "dead": failed permanently, and was neither retried nor discarded since.
 */
export type UnfinishedJobState =
  | "ready"
  | "delayed"
  | "blocked"
  | "running"
  | "retrying"
  | "dead";

/**
 * The state of any job. "resolved" means that it was dead, and no longer waits for an
 * operator's decision.
 */
export type JobState = UnfinishedJobState | "resolved" | "done";

/** The state of a job, as reported by the leader. */
export interface JobInfo {
  /** The offset of the job's record in the queue's log. */
  readonly offset: number;
  /** The current state of the job. */
  readonly state: JobState;
  /** The number of failed attempts. A job that is done retains it only with a result. */
  readonly attempts: number;
  /** The reason for the last failure or for the cancellation, if one is stored. */
  readonly reason: string | undefined;
  /**
   * The time at which a delayed or failed job is due, in milliseconds since the
   * Unix epoch.
   */
  readonly dueMs: number | undefined;
  /** The name of the worker that holds the job, if any. */
  readonly worker: string | undefined;
  /**
   * The append time of the record, or of the dead letter for a dead job, in
   * milliseconds since the Unix epoch.
   */
  readonly appendTimeMs: number;
  /**
   * The offset of the job's dead letter in the dead-letter log, if it has one. The dead
   * jobs of a share group have none.
   */
  readonly letter: number | undefined;
  /**
   * The full size of the record's value in bytes, even if `record` is
   * truncated.
   */
  readonly valueBytes: number;
  /**
   * The job's record; undefined if it was deleted. In a listing it has no
   * headers, and only the first 256 bytes of the key and of the value.
   */
  readonly record: DecodedRecord | undefined;
  /** The ID of the job, if it has one. */
  readonly id?: string;
  /** The log of the job's partition, if the job was found by its ID. */
  readonly log?: string;
  /** The stored result, if any. In a listing it has only the first 256 bytes. */
  readonly result?: Uint8Array;
  /** The stack trace of the last failure, if one is stored. */
  readonly stack?: string;
  /** The time of its result or cancellation, in milliseconds since the Unix epoch. */
  readonly finishedMs?: number;
  /** Whether the job ended without a success: it was canceled, or skipped by a reset. */
  readonly isCanceled?: true;
  /**
   * The part of `attempts` that precedes the last retry of the dead job, and so does not
   * count toward the queue's limit.
   */
  readonly earlierAttempts?: number;
  /** Whether its dead letter cannot be matched to the job at `offset`. */
  readonly isForeign?: boolean;
  /** Whether it is dead and a newer job has taken its ID, so that it cannot be retried. */
  readonly isReplaced?: boolean;
  /** Whether `appendTimeMs` is the time of a retry, because the record has left the topic. */
  readonly hasRetryTime?: boolean;
}

/** Selects the jobs that `Queues.jobs` lists. */
export interface JobFilter extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /**
   * Lists only jobs in this state; for "done", those with a recent result, newest
   * first. By default all open jobs are listed.
   */
  readonly state?: UnfinishedJobState | "done";
}

/** Identifies the job that `Queues.job` returns. */
export interface JobLookup extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /** The offset of the job in its log. */
  readonly offset: WholeNumber;
  /** Milliseconds to wait for an open job to finish, within the client's timeout. */
  readonly waitMs?: WholeNumber;
  /**
   * Whether `offset` refers to the dead-letter log instead. Defaults to false.
   */
  readonly isLetter?: boolean;
}

/** Identifies a job by its ID. `topic` or `log` names its topic. */
export interface JobIdLookup extends Omit<JobLookup, "offset" | "isLetter"> {
  /** The ID of the job. */
  readonly id: JobId;
  /** Whether the call continues a wait, and so finds a job whose ID has expired with its end. */
  readonly isResumed?: boolean;
}

/** A selection of jobs by their IDs instead of offsets. `topic` or `log` names their topic. */
export type ByIds<Selection> = Omit<Selection, "offsets" | "isLetter"> & {
  readonly ids: readonly JobId[];
};

/** Selects jobs to retry or discard. */
export interface JobSelection extends LogSelector {
  /** The name of the queue. */
  readonly queue: string;
  /** The offsets of the jobs in their log. */
  readonly offsets: readonly WholeNumber[];
  /**
   * Whether `offsets` refer to the dead-letter log instead. Defaults to false.
   */
  readonly isLetter?: boolean;
  /**
   * The state that the jobs must be in. If it is set, jobs in any other state
   * are skipped.
   */
  readonly state?: UnfinishedJobState;
}

/** Selects jobs to retry. */
export interface JobRetry extends JobSelection {
  /**
   * The value with which the job runs again. The selection must be one dead job.
   */
  readonly value?: Uint8Array | string;
}

/** Selects jobs to discard, and specifies what happens to the open ones. */
export interface JobDiscard extends JobSelection {
  /** The reason to store in their dead letters. Defaults to none. */
  readonly reason?: string;
  /**
   * Whether to finish open jobs without writing a dead letter. Defaults to
   * false.
   */
  readonly drop?: boolean;
}

/** A job that was retried or discarded. */
export type ChangedJob =
  & Pick<
    JobInfo,
    "offset" | "state" | "worker" | "letter" | "id" | "log" | "isForeign"
  >
  & {
    /** Whether the retry appends the dead job to the log, at a new offset. */
    readonly isAppended?: true;
  };

/** A job that a request left unchanged. */
export interface SkippedJob {
  /** The offset that was given in the request. */
  readonly offset: number;
  /** The ID that was given in the request, if any. */
  readonly id?: string;
  /** Why the job was skipped, such as "it is running now". */
  readonly reason: string;
}

/** The result of retrying or discarding jobs. */
export interface JobChanges extends Confirmable {
  /** The jobs that were changed, each with its previous state. */
  readonly changed: readonly ChangedJob[];
  /** The jobs that were left unchanged. */
  readonly skipped: readonly SkippedJob[];
  /**
   * The names of the log's other queues, if they also receive a retried dead job. That
   * happens only if the retry appends it, because the queue's store cannot take it.
   */
  readonly otherQueues: readonly string[];
}

/** The result of `Queues.requeue`. */
export interface RequeuedLetters {
  /** The number of jobs that were appended again, by log name. */
  readonly requeued: Readonly<Record<string, number>>;
  /**
   * The number of records in the dead-letter log that were skipped because they
   * hold no job.
   */
  readonly skipped: number;
}

const WIRE_STATES: Readonly<Record<JobState, WireState>> = {
  ready: WireState.READY,
  delayed: WireState.DELAYED,
  blocked: WireState.BLOCKED,
  running: WireState.RUNNING,
  retrying: WireState.RETRYING,
  dead: WireState.DEAD,
  resolved: WireState.RESOLVED,
  done: WireState.DONE,
};

/** All values of {@link UnfinishedJobState}. */
export const UNFINISHED_JOB_STATES: readonly UnfinishedJobState[] = [
  "ready",
  "delayed",
  "blocked",
  "running",
  "retrying",
  "dead",
];

/** A {@link JobInfo}, which together with its queue can be passed as a job's name. */
export const JOB_INFO: ResultShape = {
  marker: "valueBytes",
  fields: [
    "state",
    "attempts",
    "reason",
    "dueMs",
    "worker",
    "appendTimeMs",
    "letter",
    "record",
    "id",
    "result",
    "stack",
    "finishedMs",
    "isCanceled",
    "earlierAttempts",
    "isForeign",
    "isReplaced",
    "hasRetryTime",
  ] satisfies (keyof JobInfo)[],
};

/** Validators for the fields of {@link JobFilter}. */
export const JOB_FILTER_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
  state: optional(oneOf([...UNFINISHED_JOB_STATES, "done"])),
} satisfies Checks<JobFilter>;

/** Validators for the fields of {@link JobLookup}. */
export const JOB_LOOKUP_CHECKS = {
  ...SELECTOR_CHECKS,
  queue: text,
  offset: omittable(wholeNumber),
  id: omittable(jobId),
  waitMs: optional(uint32),
  isResumed: optional(flag),
  isLetter: optional(flag),
} satisfies Checks<JobLookup & JobIdLookup>;

/** Validators for the fields of {@link JobSelection}. */
export const JOB_SELECTION_CHECKS = {
  ...JOB_FILTER_CHECKS,
  state: optional(oneOf(UNFINISHED_JOB_STATES)),
  offsets: omittable(listOf(wholeNumber)),
  ids: omittable(listOf(jobId)),
  isLetter: optional(flag),
} satisfies Checks<JobSelection & ByIds<JobSelection>>;

/** Validators for the fields of {@link JobRetry}. */
export const JOB_RETRY_CHECKS = {
  ...JOB_SELECTION_CHECKS,
  value: omittable(bytes),
} satisfies Checks<JobRetry & ByIds<JobRetry>>;

/** Validators for the fields of {@link JobDiscard}. */
export const JOB_DISCARD_CHECKS = {
  ...JOB_SELECTION_CHECKS,
  reason: optional(text),
  drop: optional(flag),
} satisfies Checks<JobDiscard & ByIds<JobDiscard>>;

/** Converts a job state to its protobuf enum value. */
export function encodeJobState(state: JobState | undefined): WireState {
  return state === undefined ? WireState.UNSPECIFIED : WIRE_STATES[state];
}

/** Converts a protobuf job description to a {@link JobInfo}. */
export function decodeJobInfo(job: WireJob): JobInfo {
  const { record, id, log, result, stack, finishedMs, isCanceled } = job;
  const states = Object.keys(WIRE_STATES) as JobState[];
  return {
    offset: Number(job.offset),
    state: states.find((state) => WIRE_STATES[state] === job.state) ?? "ready",
    attempts: job.attempts,
    reason: job.reason || undefined,
    dueMs: Number(job.dueMs) || undefined,
    worker: job.worker || undefined,
    appendTimeMs: Number(job.appendTimeMs),
    letter: job.letter === undefined ? undefined : Number(job.letter),
    valueBytes: Number(job.valueBytes),
    record: record && {
      value: record.value,
      key: record.key,
      headers: record.headers.map(normalizeHeader),
      ...timeAndFlagProperties(record),
      type: record.type,
    },
    ...(id && { id }),
    ...(log && { log }),
    ...(result && { result }),
    ...(stack && { stack }),
    ...(finishedMs > 0n && { finishedMs: Number(finishedMs) }),
    ...(isCanceled && { isCanceled }),
    ...(job.isForeign && { isForeign: true }),
    ...(job.isReplaced && { isReplaced: true }),
    ...(job.hasRetryTime && { hasRetryTime: true }),
    ...(job.earlierAttempts > 0 && { earlierAttempts: job.earlierAttempts }),
  };
}

/**
 * Returns the error of a change that takes several requests, of which the earlier ones
 * have changed `count` jobs.
 */
export function withChangedJobs(error: unknown, count: number): unknown {
  if (count === 0 || !isProglogError(error)) return error;
  return new ProglogError(
    error.code,
    `${error.message} (earlier requests have changed ${count} of the jobs)`,
    {
      details: { ...error.details, changed: count },
      outcome: "unknown",
      cause: error,
    },
  );
}
