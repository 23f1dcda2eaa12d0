/** The rule by which clients and agents select the API method of a transaction. */

/** The name of a method that runs a transaction. */
export type TransactMethod =
  | "transact"
  | "transactIf"
  | "transactJobs"
  | "transactJobsWithOptions";

/** The fields of a new job that only "transactJobsWithOptions" accepts. */
interface JobOptions {
  readonly dueMs?: number | undefined;
  readonly replace?: boolean | undefined;
  readonly token?: bigint | undefined;
}

/**
 * Returns the name of the method for a transaction. An older agent lacks the later
 * methods, and would ignore their fields in the earlier ones.
 */
export function selectTransactMethod({ appends, jobs = [], idempotencyKey }: {
  readonly appends: readonly {
    readonly expectKeys: readonly unknown[];
    readonly newJobs?: readonly JobOptions[] | undefined;
  }[];
  readonly jobs?: readonly {
    readonly offset: number;
    readonly result?: unknown;
  }[];
  readonly idempotencyKey?: string | undefined;
}): TransactMethod {
  if (appends.some(({ newJobs = [] }) => newJobs.some(hasJobOptions))) {
    return "transactJobsWithOptions";
  }
  const hasJobData = appends.some(({ newJobs = [] }) => newJobs.length > 0) ||
    jobs.some(({ result }) => result !== undefined);
  if (hasJobData) return "transactJobs";
  const hasKeys = idempotencyKey !== undefined ||
    appends.some(({ expectKeys }) => expectKeys.length > 0);
  return hasKeys ? "transactIf" : "transact";
}

/** Reports whether a new job requires the method "transactJobsWithOptions". */
export function hasJobOptions({ dueMs, replace, token }: JobOptions): boolean {
  return dueMs !== undefined || Boolean(replace || token);
}
