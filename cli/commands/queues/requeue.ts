/** `proglog work TOPIC --requeue`: runs the dead jobs of a topic's queues again. */
import { deadLetterLogName } from "../../../core/cluster/queues/dead_letter_log.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { formatCount } from "../../shared/queue_table.ts";
import { printNotice } from "../../terminal/output.ts";
import { formatRecordCount } from "../../text/units.ts";
import { describeUnlisted } from "./left_jobs.ts";
import {
  describeNamedQueue,
  type NamedQueue,
  nameQueues,
} from "../../shared/queue_names.ts";

/** The result of requeuing. */
export interface RequeueReport {
  /** The number of jobs that run again, by log name. */
  readonly counts: Map<string, number>;
  /** The messages about jobs that were skipped. */
  readonly problems: string[];
}

/**
 * Requeues all dead jobs that have not been retried or discarded. Each of `logs` names
 * either a dead-letter log or the original log.
 */
export async function requeue(
  client: ProglogClient,
  logs: readonly string[],
): Promise<RequeueReport> {
  const report: RequeueReport = { counts: new Map(), problems: [] };
  for (const log of logs) {
    const { requeued, skipped } = await client.queues.requeue(log);
    for (const [target, count] of Object.entries(requeued)) {
      addCount(report, target, count);
    }
    if (skipped > 0) {
      // These records hold no job that may run, so the requeue is complete without them.
      printNotice(
        `skipped ${
          formatRecordCount(skipped)
        } for good: not a dead job, or a deleted or replaced one, which is now resolved`,
      );
    }
  }
  const names = new Set(logs);
  const listed = (await Array.fromAsync(client.queues.list()))
    .filter(({ log }) => names.has(log) || names.has(deadLetterLogName(log)));
  const queues = await nameQueues(client, listed);
  for (const queue of queues) await retryWithoutLetters(client, queue, report);
  report.problems.push(...describeUnlisted(queues, "requeue"));
  return report;
}

/** Requeues the dead jobs of all partitions of a topic, like {@link requeue}. */
export async function requeueTopic(
  client: ProglogClient,
  topic: string,
): Promise<RequeueReport> {
  const info = await client.topics.describe(topic, { partitions: true });
  return await requeue(client, info.partitions.map(({ log }) => log));
}

function addCount({ counts }: RequeueReport, log: string, count: number): void {
  if (count > 0) counts.set(log, (counts.get(log) ?? 0) + count);
}

/** Retries the dead jobs that have no letter, such as those of a share group. */
async function retryWithoutLetters(
  { queues }: ProglogClient,
  info: NamedQueue,
  report: RequeueReport,
): Promise<void> {
  const { log, queue, deadLetters } = info;
  if (!deadLetters) return;
  const filter = { log, queue, state: "dead" } as const;
  const offsets: number[] = [];
  for await (const { offset, letter } of queues.jobs(filter)) {
    if (letter === undefined) offsets.push(offset);
  }
  const { changed, skipped } = await queues.retryJobs({ ...filter, offsets });
  addCount(report, log, changed.length);
  const [first] = skipped;
  if (first === undefined) return;
  report.problems.push(
    `Cannot requeue ${formatCount(skipped.length, "job")} of ${
      describeNamedQueue(info)
    }; job ${first.offset}: ${first.reason}`,
  );
}
