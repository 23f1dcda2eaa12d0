/** Applies the commands on cursors to all partitions of a topic. */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { forEachConcurrently } from "../../../core/timing/concurrency.ts";
import type { Plan, ProglogClient } from "../../../net/client/mod.ts";
import { describeCursor } from "../../../core/text/vocabulary.ts";
import { quoteName } from "../../../core/names.ts";
import { executeDirectly, type Execution } from "../../shared/execution.ts";

/** The number of requests that are in flight. */
const CONCURRENT_REQUESTS_MAX = 16;

/** A change to the cursor of one name in all partitions of a topic. */
export interface TopicCursorChange {
  readonly topic: string;
  /** The partitions to change. Defaults to all. */
  readonly partitions?: readonly number[] | undefined;
  readonly cursor: string;
  /** The reader in the plan, such as "cursor mailer of topic orders". */
  readonly title: string;
  /** The change as a verb, such as "delete". */
  readonly verb: string;
  /** Changes the cursor in one log. */
  readonly apply: (log: string, execution: Execution) => Promise<Plan>;
}

/** Matches a remark that has a count but names no partition, as "this deletes 3 dead jobs". */
const COUNT_PATTERN = /^(?!.*partition \d).* \d+ /;

/**
 * Changes a cursor in each partition that has it, and returns the combined plan. It
 * first checks all partitions, so that a rejection in one leaves the others unchanged.
 */
export async function changeTopicCursor(
  { topics }: ProglogClient,
  change: TopicCursorChange,
  execution: Execution,
): Promise<Plan> {
  const { topic, cursor, title, verb } = change;
  const { partitions } = await topics.describe(topic, { partitions: true });
  const allLogs = partitions.filter(({ partition }) =>
    change.partitions?.includes(partition) ?? true
  ).map(({ log }) => log);
  const isDryRun = execution.mode === "dry_run";
  const check = isDryRun ? execution : executeDirectly("dry_run");
  const plans = new Map<string, Plan>();
  await forEachConcurrently(allLogs, CONCURRENT_REQUESTS_MAX, async (log) => {
    try {
      plans.set(log, await change.apply(log, check));
    } catch (error) {
      const lacksCursor = isProglogError(error, "not_found") &&
        error.details["cursor"] !== undefined;
      if (!lacksCursor) throw error;
    }
  });
  const logs = allLogs.filter((log) => plans.has(log));
  if (logs.length === 0) {
    const message = `There is no ${
      describeCursor(cursor, quoteName)
    } on topic "${topic}"`;
    throw new ProglogError("not_found", message);
  }
  if (!isDryRun) await applyAll(change, execution, { logs, plans });
  const missingCount = allLogs.length - logs.length;
  const remarks = mergeRemarks(partitions, plans);
  return {
    ...plans.get(logs[0]!)!,
    change: `${verb} ${title}`,
    cursors: logs.flatMap((log) => plans.get(log)!.cursors),
    cursorCount: logs.length,
    remarks: missingCount === 0 ? remarks : [
      ...remarks,
      `the cursor does not exist in ${missingCount} of ${allLogs.length} partitions`,
    ],
  };
}

/**
 * Returns the distinct remarks of the plans, which are keyed by log. A remark with a count
 * covers only its partition, so it names that partition if the topic has several.
 */
function mergeRemarks(
  partitions: readonly { readonly partition: number; readonly log: string }[],
  plans: ReadonlyMap<string, Plan>,
): string[] {
  const remarks = partitions.flatMap(({ partition, log }) =>
    (plans.get(log)?.remarks ?? []).map((remark) =>
      partitions.length > 1 && COUNT_PATTERN.test(remark)
        ? `partition ${partition}: ${remark}`
        : remark
    )
  );
  return [...new Set(remarks)];
}

/** Applies a change to each log, and replaces its plan. An error says how far it got. */
async function applyAll(
  { apply }: TopicCursorChange,
  execution: Execution,
  { logs, plans }: {
    readonly logs: readonly string[];
    readonly plans: Map<string, Plan>;
  },
): Promise<void> {
  try {
    await forEachConcurrently(logs, CONCURRENT_REQUESTS_MAX, async (log) => {
      plans.set(log, await apply(log, execution));
    });
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    const doneCount = logs.filter((log) => plans.get(log)!.done).length;
    throw new ProglogError(
      cause.code,
      `${cause.message}; at least ${doneCount} of ${logs.length} partitions were changed`,
      { details: cause.details, cause },
    );
  }
}
