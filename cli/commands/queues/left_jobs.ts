/** Reports the jobs that a command was asked to change, and has left unchanged. */
import { ProglogError } from "../../../core/errors.ts";
import type { ByIds } from "../../../net/client/jobs.ts";
import type {
  JobSelection,
  ProglogClient,
  SkippedJob,
} from "../../../net/client/mod.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { printNotice } from "../../terminal/output.ts";
import {
  describeNamedQueue,
  type NamedQueue,
} from "../../shared/queue_names.ts";

/** The selected jobs of one log, or of one topic if they have IDs. */
export type LogSelection = (JobSelection | ByIds<JobSelection>) & {
  readonly log: string;
};

/**
 * Divides skipped jobs into failures, and jobs that have left the state of --all since
 * they were selected.
 */
export async function classifySkipped(
  { queues }: ProglogClient,
  selection: LogSelection,
  skipped: readonly SkippedJob[],
): Promise<Partial<Record<"failed" | "overtaken", readonly SkippedJob[]>>> {
  const { log, queue, state } = selection;
  if (state === undefined || skipped.length === 0) return { failed: skipped };
  const remaining = new Set<number | undefined>();
  for await (const job of queues.jobs({ log, queue, state })) {
    remaining.add(selectsLetters(selection) ? job.letter : job.offset);
  }
  return Object.groupBy(
    skipped,
    ({ offset }) => remaining.has(offset) ? "failed" : "overtaken",
  );
}

/** Reports whether the offsets of a selection are those of dead letters. */
export function selectsLetters(selection: LogSelection): boolean {
  return "isLetter" in selection && selection.isLetter === true;
}

/** Returns a message for each queue with dead jobs that no listing contains yet. */
export function describeUnlisted(
  queues: readonly NamedQueue[],
  action: string,
): string[] {
  return queues.flatMap((info) => {
    const { unwrittenLetters } = info;
    if (unwrittenLetters === undefined) return [];
    const jobs = formatCount(unwrittenLetters.count, "dead job");
    return `Cannot ${action} ${jobs} of ${
      describeNamedQueue(info)
    } until the leader can store them: ${unwrittenLetters.reason}`;
  });
}

/** Prints all messages but the last, and throws the last as a `conflict` error. */
export function throwIfAny(messages: readonly string[]): void {
  const last = messages.at(-1);
  if (last === undefined) return;
  for (const message of messages.slice(0, -1)) printNotice(message);
  throw new ProglogError("conflict", last);
}
