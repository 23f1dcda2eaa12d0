/**
 * The periodic check of the schema with which a command encodes. A registry that has lost
 * its data reuses IDs, and readers would decode further records with the wrong schema.
 */
import type { Clock } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { RECHECK_INTERVAL_MS } from "./limits.ts";
import type { Registry } from "./registry.ts";
import { formatResponse, waitForCheck } from "./schema_cache.ts";

/** The schema that an encoder expects the registry to have. */
interface ExpectedSchema {
  readonly id: number | string;
  /** The result of `formatResponse`. */
  readonly response: string;
  /** The subject that selects the context of the ID. */
  readonly subject: string | undefined;
  /** The version of `subject`, if the schema was selected by that and not by its ID. */
  readonly selected?: { readonly version?: number | undefined } | undefined;
}

/** Returns the function `Encoder.confirm` for a schema. */
export function createEncoderCheck(
  registry: Registry,
  clock: Clock,
  expected: ExpectedSchema,
): () => Promise<void> {
  let dueMs = clock.monotonicMs() + RECHECK_INTERVAL_MS;
  let failure: ProglogError | undefined;
  let pending: Promise<void> | undefined;
  // A response that arrives after the wait still fails the next call.
  const check = async (): Promise<void> => {
    const found = await findChange(registry, expected);
    failure ??= found;
  };
  return async () => {
    if (failure === undefined && clock.monotonicMs() >= dueMs) {
      await (pending ??= waitForCheck(check()).finally(() => {
        pending = undefined;
        dueMs = clock.monotonicMs() + RECHECK_INTERVAL_MS;
      }));
    }
    if (failure !== undefined) throw failure;
  };
}

/** Returns an error if the registry lacks the schema. An outage proves nothing. */
async function findChange(
  registry: Registry,
  { id, response, subject, selected }: ExpectedSchema,
): Promise<ProglogError | undefined> {
  const options = { isCheck: true };
  let change: string;
  try {
    const found = await registry.findById(id, subject, options);
    if (found && formatResponse(found) === response) return undefined;
    if (found && selected && subject !== undefined) {
      // A registry may format the same schema differently in its two responses.
      const again = await registry.findVersion({
        subject,
        version: selected.version,
      }, options);
      if (again?.id === id && formatResponse(again) === response) {
        return undefined;
      }
    }
    change = found ? "now has another schema with" : "no longer has";
  } catch (error) {
    if (isProglogError(error)) return undefined;
    throw error;
  }
  return new ProglogError(
    "conflict",
    `Cannot encode with schema ${id}: the registry ${change} this ID, so it has probably lost its data`,
    { details: { kind: "schema_registry" }, outcome: "not_done" },
  );
}
