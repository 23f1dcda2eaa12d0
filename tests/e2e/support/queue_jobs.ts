/** The job definitions that queue_run.ts and queue_worker.ts share. */

/** The name of the log that holds the jobs. */
export const LOG = "jobs";
/** The name of the work queue. */
export const QUEUE = "workers";

/**
 * Reports whether an attempt at a job succeeds. One job in a thousand always
 * fails, and every other attempt fails with a probability of 5%.
 */
export function attemptSucceeds(offset: number, attempt: number): boolean {
  const mixed = Math.imul(offset * 8 + attempt, 0x9e3779b1) >>> 16;
  return offset % 1_000 !== 7 && mixed % 100 >= 5;
}
