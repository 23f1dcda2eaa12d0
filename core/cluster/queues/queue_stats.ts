/**
 * Defines the statistics of a work queue, which the leader computes and sends
 * to clients.
 */

/** The numbers of workers and jobs in a work queue. */
export interface QueueStats {
  /** The number of connected workers. */
  readonly workers: number;
  /**
   * Set if a worker has not reconnected since an election, and may still be running jobs.
   * `workers` and `running` are then lower bounds.
   */
  readonly hasAbsentWorkers?: true;
  /**
   * The number of open jobs, that is, jobs that have neither succeeded nor been
   * moved to the dead-letter log.
   */
  readonly open: number;
  /** The number of open jobs that workers currently hold. */
  readonly running: number;
  /** The number of open jobs that have failed and are waiting to be retried. */
  readonly failed: number;
  /** The number of dead letters written since the queue was created. */
  readonly dead: number;
  /**
   * The number of open jobs that are not due yet, among those that the leader
   * has scanned.
   */
  readonly delayed: number;
  /**
   * Set if `delayed` is only a lower bound. The leader scans no further than the next
   * due job, and scans nothing before a worker connects.
   */
  readonly isDelayedPartial?: true;
  /**
   * The number of jobs that a trim or retention deleted before they were done.
   */
  readonly deleted: number;
  /**
   * Whether dispatch of later jobs is paused because too many jobs are delayed,
   * waiting for a retry, or waiting for an earlier job with the same key.
   */
  readonly isAtLimit: boolean;
  /** Set if the rate limit or the limit on running jobs holds back a job that is due. */
  readonly isThrottled?: true;
  /** Why jobs are stalled, if they are: a full disk, or an archive that cannot be read. */
  readonly stallReason?: string;
  /**
   * The number of dead jobs whose dead letters cannot be written, and the reason.
   * The jobs stay open, and the leader keeps trying. It is absent if there are none.
   */
  readonly unwrittenLetters?: {
    readonly count: number;
    readonly reason: string;
  };
  /**
   * The oldest job that is due or has failed, or otherwise the first open job.
   * It is undefined if no job is open.
   */
  readonly oldest: OldestJob | undefined;
}

/** The job that has waited longest in a queue. */
export interface OldestJob {
  /** The offset of the job's record. */
  readonly offset: number;
  /** The number of failed attempts. */
  readonly attempts: number;
  /**
   * Milliseconds since the job was appended or became due; 0 if it is not due
   * yet.
   */
  readonly ageMs: number;
  /**
   * A lower bound on the age in milliseconds, which may be 0. It is set only if `ageMs` is
   * not exact, because the record is archived, restored or copied, or its time is in the
   * future.
   */
  readonly ageMinMs?: number | undefined;
  /**
   * Set if the job is not known to be due, because the leader has found no job that is.
   * `ageMs` is then 0, or an estimate of the time since the job was appended.
   */
  readonly mayBeDelayed?: true;
  /** The name of the worker that holds the job; undefined if there is none. */
  readonly worker: string | undefined;
}
