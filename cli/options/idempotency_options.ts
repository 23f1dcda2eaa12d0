/** The options with which `produce` and `transact` set an idempotency key. */
import { ProglogError } from "../../core/errors.ts";
import type {
  IdempotencyOptions,
  ProglogClient,
  Transaction,
  TransactionResult,
} from "../../net/client/mod.ts";
import { Command, Option, type OptionsOf } from "./commander.ts";
import { commandLineOnly, valueOption } from "./options.ts";
import { printNotice } from "../terminal/output.ts";
import { parseDurationMs } from "../text/units.ts";

/** The notice for input whose idempotency key has been used. */
export const DUPLICATE_NOTICE =
  "duplicate: the idempotency key has already been used, so nothing was appended";

/** The values of `idempotencyOptions`. */
export type IdempotencyValues = OptionsOf<typeof idempotencyOptions>;

/** Declares --idempotency-key, which conflicts with the named options, and its TTL. */
export function idempotencyOptions(conflicts: string[] = []) {
  const key = new Option(
    "--idempotency-key <id>",
    "apply the input once, as one transaction: a later command with this ID, such as that of a job, changes nothing and succeeds",
  ).conflicts(conflicts);
  const ttl = valueOption(
    "--idempotency-ttl <duration>",
    "minimum time for which the cluster stores the idempotency key, up to 30d (default: 24h)",
    parseDurationMs,
  );
  return new Command().addOption(commandLineOnly(key)).addOption(
    commandLineOnly(ttl),
  );
}

/** Converts the values of the flags to the options of the client. */
export function toIdempotencyOptions(
  { idempotencyKey, idempotencyTtl }: IdempotencyValues,
): IdempotencyOptions {
  return {
    ...(idempotencyKey !== undefined && { idempotencyKey }),
    ...(idempotencyTtl !== undefined && { idempotencyTtlMs: idempotencyTtl }),
  };
}

/** Applies a transaction with the options, and prints a notice if it is a duplicate. */
export async function transactOnce(
  client: ProglogClient,
  transaction: Transaction,
  values: IdempotencyValues,
): Promise<TransactionResult> {
  const fields = toIdempotencyOptions(values);
  const repeated = Object.keys(fields).find((name) => name in transaction);
  if (repeated !== undefined) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot set "${repeated}" both in the JSON and with an option`,
    );
  }
  const result = await client.transact({ ...transaction, ...fields });
  if (result.duplicate) printNotice(DUPLICATE_NOTICE);
  return result;
}
