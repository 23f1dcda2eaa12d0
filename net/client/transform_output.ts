/** Converts the result of a transform's handler to the appends of one transaction. */
import { concatBytes } from "../../core/bytes/bytes.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../core/limits.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import { listOf } from "../../core/text/arguments.ts";
import type { NewJob } from "./new_jobs.ts";
import type { EncodedRecords } from "./records.ts";
import {
  checkAppend,
  CONDITIONS,
  encodeAppend,
  type TransactionAppend,
} from "./transact.ts";

/** The appends to one log or topic. */
interface AppendGroup {
  /** The target and the conditions of the first append. */
  readonly fields: TransactionAppend;
  readonly batches: EncodedRecords[];
  readonly newJobs: NewJob[];
}

/**
 * Validates and encodes appends, and merges those to the same log or topic in order.
 * An append with a condition is not merged into an earlier one, because the condition
 * would ignore the earlier records. Throws `invalid_argument` or `too_large`.
 */
export function mergeAppends(
  appends: readonly TransactionAppend[],
  clock: Clock,
): TransactionAppend[] {
  const groups: AppendGroup[] = [];
  const groupsByTarget = new Map<string, AppendGroup>();
  let sizeBytes = 0;
  // A handler that lacks a return statement must not discard its input.
  const list = listOf((append) => append)(appends, "result of the handler");
  for (const [position, append] of list.entries()) {
    const checked = checkAppend(append, `appends[${position}]`);
    const batch = encodeAppend(checked, clock);
    sizeBytes += batch.records.length;
    if (sizeBytes > ATOMIC_WRITE_BYTES_MAX) throw outputTooLargeError();
    const target = JSON.stringify([
      checked.log || DEFAULT_LOG,
      checked.topic || "",
    ]);
    const fields = selectFields(Object(append));
    const { newJobs = [] }: TransactionAppend = Object(append);
    const earlier = groupsByTarget.get(target);
    if (earlier !== undefined && !CONDITIONS.some((name) => name in fields)) {
      earlier.batches.push(batch);
      earlier.newJobs.push(...newJobs);
    } else {
      const group = { fields, batches: [batch], newJobs: [...newJobs] };
      groups.push(group);
      groupsByTarget.set(target, group);
    }
  }
  return groups.map(({ fields, batches, newJobs }) => ({
    ...fields,
    ...(newJobs.length > 0 && { newJobs }),
    records: {
      records: concatBytes(batches.map(({ records }) => records)),
      count: batches.reduce((sum, { count }) => sum + count, 0),
    },
  }));
}

/** Returns the target and the conditions of a valid append. */
function selectFields(append: Record<string, unknown>): TransactionAppend {
  return Object.fromEntries(
    ["log", "topic", ...CONDITIONS]
      .filter((name) => append[name] !== undefined)
      .map((name) => [name, append[name]]),
  );
}

function outputTooLargeError(): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot store the output: it exceeds a transaction's limit of ${ATOMIC_WRITE_BYTES_MAX} bytes of records`,
  );
}
