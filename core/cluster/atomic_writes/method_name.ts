/** Selects the name under which a client or a follower sends a native transaction. */

/** The fields of a transaction that decide the name. */
interface TransactionFields {
  readonly appends: readonly {
    readonly newJobs?:
      | readonly {
        readonly dueMs?: unknown;
        readonly replace?: unknown;
        readonly token?: unknown;
      }[]
      | undefined;
    readonly expectKeys: readonly unknown[];
  }[];
  readonly jobs: readonly { readonly result?: unknown }[];
  readonly idempotencyKey?: unknown;
}

/**
 * Returns the name of Transact or of one of its aliases. During a rolling upgrade the
 * receiver may run the previous release, which accepts each request only under the
 * name that this function returns for its fields.
 */
export function selectTransactMethod(
  { appends, jobs, idempotencyKey }: TransactionFields,
): "transact" | "transactIf" | "transactJobs" | "transactJobsWithOptions" {
  const newJobs = appends.flatMap(({ newJobs = [] }) => newJobs);
  const hasOptions = newJobs.some(({ dueMs, replace, token }) =>
    dueMs !== undefined || replace || token
  );
  if (hasOptions) return "transactJobsWithOptions";
  if (newJobs.length > 0 || jobs.some(({ result }) => result !== undefined)) {
    return "transactJobs";
  }
  const hasKeys = idempotencyKey !== undefined ||
    appends.some(({ expectKeys }) => expectKeys.length > 0);
  return hasKeys ? "transactIf" : "transact";
}
