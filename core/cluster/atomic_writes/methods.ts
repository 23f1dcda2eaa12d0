/** The rule by which clients and agents select the API method of a transaction. */

/**
 * Returns the name of the method for a transaction. Older agents have only Transact,
 * and would ignore key conditions and an idempotency key.
 */
export function selectTransactMethod({ appends, idempotencyKey }: {
  readonly appends: readonly { readonly expectKeys: readonly unknown[] }[];
  readonly idempotencyKey?: string | undefined;
}): "transact" | "transactIf" {
  const hasKeys = idempotencyKey !== undefined ||
    appends.some(({ expectKeys }) => expectKeys.length > 0);
  return hasKeys ? "transactIf" : "transact";
}
