/** What the leader's queue and the calls of a worker exchange. */
import type { ProglogError } from "../../../core/errors.ts";

/** A job that is handed to a worker. */
export interface HandedJob {
  readonly offset: number;
  readonly attempt: number;
  /** Epoch of the queue. */
  readonly epoch: number;
  /** Whether a worker may have started this attempt already. */
  readonly isRepeated: boolean;
  readonly appendTimeMs: number;
  /** The encoded record, with its tag and length. */
  readonly record: Uint8Array;
}

/** A job that a worker says it holds. */
export interface HeldJob {
  readonly offset: number;
  readonly attempt: number;
  /** Epoch of the queue that handed it out; 0 if the worker does not say. */
  readonly epoch: number;
  /** Undefined while it runs, and if the worker does not say. */
  readonly outcome?: JobResult["outcome"] | undefined;
}

/** What a worker or an operator reports about a job. */
export interface JobResult extends Omit<HeldJob, "outcome"> {
  readonly outcome: "done" | "retry" | "dead" | "released";
  readonly retryAfterMs?: number | undefined;
  readonly reason?: string | undefined;
}

/** One open call of a worker, through which the queue reaches it. */
export interface WorkerLink {
  /**
   * A stream delivers every message or ends, so one lease covers all its jobs. The
   * response of a poll may be lost unnoticed, so each of its jobs has its own lease.
   */
  readonly kind: "stream" | "poll";
  /** Sends jobs. Returns false if the call can take none any more. */
  give(jobs: readonly HandedJob[]): boolean;
  /** Tells the worker that it no longer holds these jobs. */
  revoke(offsets: readonly number[]): void;
  /** Called when the queue's log may have been renamed. */
  logChanged(): void;
  /** Ends the call. */
  end(reason: ProglogError): void;
}
