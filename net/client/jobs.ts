/** The jobs of a work queue as an operator sees them: types, checks and conversions. */
import {
  type Checks,
  flag,
  listOf,
  oneOf,
  optional,
  text,
  type WholeNumber,
  wholeNumber,
} from "../../core/arguments.ts";
import type { DecodedRecord } from "../../core/log/record_walk.ts";
import {
  type JobInfo as WireJob,
  JobState as WireState,
} from "../rpc/gen/proglog/v1/queues_pb.ts";

/**
 * The state of a job that is open or dead.
 *
 * - "ready": it is due and waits for a worker.
 * - "delayed": its time has not come.
 * - "blocked": it waits for an earlier job with the same key.
 * - "running": a worker holds it.
 * - "retrying": it has failed and waits for its next attempt.
 * - "dead": it has a dead letter that was neither retried nor discarded.
 */
export type UnfinishedJobState =
  | "ready"
  | "delayed"
  | "blocked"
  | "running"
  | "retrying"
  | "dead";

/** The state of any job. A "resolved" job's dead letter was retried or discarded. */
export type JobState = UnfinishedJobState | "resolved" | "done";

/** A job as the leader sees it. */
export interface JobInfo {
  /** The offset of its record in the queue's log. */
  readonly offset: number;
  /** Its current state. */
  readonly state: JobState;
  /** The number of failed attempts. It is not kept for a job that is done. */
  readonly attempts: number;
  /** Why it last failed, if that is stored. */
  readonly reason: string | undefined;
  /** When a delayed or failed job is due, in milliseconds since the epoch. */
  readonly dueMs: number | undefined;
  /** The worker that holds it. */
  readonly worker: string | undefined;
  /** When its record or, for a dead job, its letter was appended. */
  readonly appendTimeMs: number;
  /** The offset of its letter in the dead-letter log. */
  readonly letter: number | undefined;
  /** The size of the record's whole value. */
  readonly valueBytes: number;
  /**
   * Its record, unless that was deleted. A list has only the first 256 bytes of the
   * key and of the value, and no headers.
   */
  readonly record: DecodedRecord | undefined;
}

/** Selects the jobs of a queue to list. */
export interface JobFilter {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** Only jobs in this state; default all open jobs. */
  readonly state?: UnfinishedJobState;
}

/** Names one job to look up. */
export interface JobLookup {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** The offset of the job in its log. */
  readonly offset: WholeNumber;
  /** Whether `offset` is that of a letter in the dead-letter log; default false. */
  readonly isLetter?: boolean;
}

/** Selects jobs to retry or discard. */
export interface JobSelection {
  /** Log name; default the log "default". */
  readonly log?: string;
  /** Queue name. */
  readonly queue: string;
  /** The offsets of the jobs in their log. */
  readonly offsets: readonly WholeNumber[];
  /** Whether `offsets` are those of letters in the dead-letter log; default false. */
  readonly isLetter?: boolean;
  /** If set, a job in any other state is skipped. */
  readonly state?: UnfinishedJobState;
}

/** Selects jobs to discard, and says what becomes of those that are open. */
export interface JobDiscard extends JobSelection {
  /** The reason in their dead letters. */
  readonly reason?: string;
  /** Whether they are finished without a dead letter; default false. */
  readonly drop?: boolean;
}

/** A job that was retried or discarded. */
export type ChangedJob = Pick<
  JobInfo,
  "offset" | "state" | "worker" | "letter"
>;

/** A job that a request left unchanged. */
export interface SkippedJob {
  /** The offset as it was requested. */
  readonly offset: number;
  /** Why it was skipped, such as "it is running now". */
  readonly reason: string;
}

/** The effect of retrying or discarding jobs. */
export interface JobChanges {
  /** The jobs that were changed, each with its previous state. */
  readonly changed: readonly ChangedJob[];
  /** The jobs that were left unchanged. */
  readonly skipped: readonly SkippedJob[];
  /** The log's other queues, which also receive a dead job that is retried. */
  readonly otherQueues: readonly string[];
}

/** The effect of returning all dead letters of a log. */
export interface RequeuedLetters {
  /** The number of jobs that were appended, by log. */
  readonly requeued: Readonly<Record<string, number>>;
  /** The number of records that were passed over because they hold no job. */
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

export const UNFINISHED_JOB_STATES: readonly UnfinishedJobState[] = [
  "ready",
  "delayed",
  "blocked",
  "running",
  "retrying",
  "dead",
];

export const JOB_FILTER = {
  log: optional(text),
  queue: text,
  state: optional(oneOf(UNFINISHED_JOB_STATES)),
} satisfies Checks<JobFilter>;

export const JOB_LOOKUP = {
  log: optional(text),
  queue: text,
  offset: wholeNumber,
  isLetter: optional(flag),
} satisfies Checks<JobLookup>;

export const JOB_SELECTION = {
  ...JOB_FILTER,
  offsets: listOf(wholeNumber),
  isLetter: optional(flag),
} satisfies Checks<JobSelection>;

export const JOB_DISCARD = {
  ...JOB_SELECTION,
  reason: optional(text),
  drop: optional(flag),
} satisfies Checks<JobDiscard>;

export function encodeJobState(state: JobState | undefined): WireState {
  return state === undefined ? WireState.UNSPECIFIED : WIRE_STATES[state];
}

export function decodeJobInfo(job: WireJob): JobInfo {
  const { record } = job;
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
      headers: record.headers.map(({ name, value }) => ({ name, value })),
      timestampMs: Number(record.timestampMs),
      type: record.type,
    },
  };
}
