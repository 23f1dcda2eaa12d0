/**
 * The types that a queue on the leader exchanges with the calls of its workers.
 */
import type { ReadAdmission } from "../../../core/cold_read.ts";
import type { ProglogError } from "../../../core/errors.ts";

/** A job that is assigned to a worker. */
export interface AssignedJob {
  readonly offset: number;
  readonly attempt: number;
  /**
   * The epoch of the queue, which distinguishes it from earlier queues of the
   * same name.
   */
  readonly epoch: number;
  /** Whether a worker may have started this attempt already. */
  readonly isRedelivered: boolean;
  readonly appendTimeMs: number;
  /** The encoded record, with its tag and length. */
  readonly record: Uint8Array;
}

/** A job that a worker claims to hold. */
export interface HeldJob {
  readonly offset: number;
  readonly attempt: number;
  /**
   * The epoch of the queue that assigned the job, or 0 if the worker does not
   * report it.
   */
  readonly epoch: number;
  /** The append time in the delivery; 0 or undefined if the worker does not report it. */
  readonly appendTimeMs?: number | undefined;
  /**
   * The worker's result. Undefined while the job runs, or if the worker does
   * not report it.
   */
  readonly outcome?: JobResult["outcome"] | undefined;
  /** The value to store with a completion. A claim usually has only its checksum. */
  readonly result?: Uint8Array | undefined;
  /** The CRC-32 of that value, or 0 without one, if the worker reports it. */
  readonly resultChecksum?: number | undefined;
}

/** The result of a job, as a worker or an operator reports it. */
export interface JobResult extends Omit<HeldJob, "outcome"> {
  /** "postponed" is like "retry", but does not use an attempt. */
  readonly outcome: "done" | "retry" | "postponed" | "dead" | "released";
  readonly retryAfterMs?: number | undefined;
  readonly reason?: string | undefined;
  /** Whether the worker releases the job without having started it. */
  readonly isUnstarted?: boolean | undefined;
  /** The stack trace of a failure. */
  readonly stack?: string | undefined;
  /** Whether an operator's "done" is recorded as a cancellation. */
  readonly isCanceled?: boolean | undefined;
  /** Whether a cancellation lets a running job finish its attempt. */
  readonly isReplacement?: boolean | undefined;
}

/** One open call of a worker, through which the queue reaches it. */
export interface WorkerLink {
  /**
   * The kind of call. A stream either delivers every message or ends, so one
   * lease covers all its jobs. The response of a poll may be lost unnoticed, so
   * each of its jobs has its own lease.
   */
  readonly kind: "stream" | "poll";
  /** Admits the reads of the jobs that the call delivers. */
  readonly readAdmission?: ReadAdmission | undefined;
  /** Sends jobs. Returns false if the call can no longer accept any. */
  deliver(jobs: readonly AssignedJob[]): boolean;
  /** Notifies the worker that it no longer holds these jobs. */
  revoke(offsets: readonly number[]): void;
  /** Called when the queue's log may have been renamed. */
  logChanged(): void;
  /** Ends the call. */
  end(reason: ProglogError): void;
}

/** A worker's request to join a queue. */
export interface JoinRequest {
  /** The jobs that the worker claims to hold. A stream lists all of them. */
  readonly holding: readonly HeldJob[];
  /** The lease duration. The default is the worker's previous one. */
  readonly leaseMs?: number;
  /**
   * The worker's open call. For a poll, `capacity` does not include the jobs
   * that the worker already holds.
   */
  readonly call?: { readonly link: WorkerLink; readonly capacity: number };
}

/** The leader's decision on the jobs that a worker claims to hold. */
export interface ClaimResult {
  /** The jobs that the worker must stop. */
  readonly lost: number[];
  /** The jobs whose results are already committed. */
  readonly settled: number[];
  readonly leaseMs: number;
}

/**
 * The offsets whose results were rejected, and the pending commit of the
 * others.
 */
export interface Settlement {
  readonly lost: readonly number[];
  readonly written: Promise<void>;
}
