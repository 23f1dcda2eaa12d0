/** Polls the queues, merges their partitions, and returns their names and links. */
import {
  describeQueue,
  formatQueueTitle,
  type Partition,
} from "../../../core/text/vocabulary.ts";
import { toAge } from "../../../core/timing/age.ts";
import {
  findStuckQueues,
  type QueueSample,
} from "../../shared/stuck_queues.ts";
import { call } from "./api.ts";
import { compareNames, formatCount, pluralize } from "./format.ts";
import type { Queue } from "./messages.ts";
import { type PartitionResolver, useResolver } from "./partitions.ts";
import { type PollState, usePolling } from "./polling.ts";

const POLL_INTERVAL_MS = 3_000;
const CHECK_INTERVAL_MS = 15_000;

/** The tabs of a queue's page. */
export type Tab = "open" | "running" | "delayed" | "failed" | "dead" | "done";

/**
 * Polls all queues, ordered by topic. A new value of `reloadKey`
 * triggers an immediate poll.
 */
export function useQueues(reloadKey?: unknown): PollState<readonly Queue[]> {
  const resolver = useResolver();
  return usePolling(() => listQueues(resolver), POLL_INTERVAL_MS, [reloadKey]);
}

/** The result of a check of all queues. */
export interface QueueCheck {
  readonly queues: PollState<readonly Queue[]>;
  /** A description of each queue that assigns no job. */
  readonly stuck: readonly string[];
}

/** Checks all queues for the page header. It polls only while there is a leader. */
export function useQueueCheck(leader: string | undefined): QueueCheck {
  const resolver = useResolver();
  const load = async () => {
    if (leader === undefined) return undefined;
    const queues = await listQueues(resolver);
    const stuck = await findStuckQueues(
      queues.map(toSample),
      async () => (await listQueues(resolver)).map(toSample),
    );
    return { queues, stuck };
  };
  const { data, failure } = usePolling(load, CHECK_INTERVAL_MS, [leader]);
  return {
    queues: { data: data?.queues, failure },
    stuck: failure === "" ? data?.stuck ?? [] : [],
  };
}

function toSample(queue: Queue): QueueSample {
  const { name, oldestOffset, oldestAttempts, oldestMs } = queue;
  const oldest = oldestOffset === undefined ? undefined : {
    offset: Number(oldestOffset),
    attempts: oldestAttempts,
    ageMs: Number(oldestMs),
  };
  return { ...queue, queue: name, oldest };
}

/** Fetches the queues of all partitions, ordered by topic, name and partition. */
export async function listQueues(
  resolver: PartitionResolver,
): Promise<Queue[]> {
  const { queues } = await call<{ queues: Queue[] }>(
    "proglog.v1.Queues/ListQueues",
  );
  return (await resolver.addPartitions(queues)).sort((a, b) =>
    compareNames(identifyQueue(a), identifyQueue(b)) ||
    a.partition - b.partition
  );
}

/**
 * Returns the URL fragment of a queue's page, optionally with a tab or a job
 * offset. The colon is a safe separator, because names cannot contain one.
 */
export function formatQueueLink(
  { log, name }: Queue,
  target?: Tab | number,
): string {
  return `#queues/${log}:${name}${target === undefined ? "" : `:${target}`}`;
}

/** Returns the URL fragment of the job with an ID, which may have any character. */
export function formatJobLink(queue: Queue, id: string): string {
  return `${formatQueueLink(queue)}:id:${encodeURIComponent(id)}`;
}

/** Returns the number of dead jobs that have been neither retried nor discarded. */
export function countDeadJobs({ deadLetters }: Queue): number {
  return Number(deadLetters ?? 0);
}

/**
 * Formats the number of jobs in a tab. A "+" marks a lower bound: the leader counts only
 * the delayed jobs that it has scanned, and the running jobs of connected workers.
 */
export function formatJobCount(queue: Queue, tab: Tab): string {
  if (tab === "done") return "Recent";
  const count = countJobs(queue, tab);
  const mayBePartial = (tab === "delayed" && !queue.isDelayedExact) ||
    (tab === "running" && queue.hasAbsentWorkers);
  const isPartial = mayBePartial && Number(queue.open) > count;
  return `${formatCount(count)}${isPartial ? "+" : ""}`;
}

/** Describes the workers of a queue, such as "2 workers". */
export function describeWorkers({ workers, hasAbsentWorkers }: Queue): string {
  if (workers === 0) {
    return hasAbsentWorkers ? "waiting for workers to reconnect" : "no workers";
  }
  return `${hasAbsentWorkers ? "at least " : ""}${
    pluralize(workers, "worker")
  }`;
}

/** Returns the number of jobs in a tab. That of finished jobs is unknown, and counts as 0. */
export function countJobs(queue: Queue, tab: Tab): number {
  if (tab === "done") return 0;
  return tab === "dead" ? countDeadJobs(queue) : Number(queue[tab]);
}

/** Returns the title of a queue, which starts with its topic. */
export function formatTitle({ topic, name }: Queue): string {
  return formatQueueTitle(topic, name);
}

/** Describes a queue with all its partitions, such as "queue mail". */
export function describeWholeQueue({ topic, name }: Queue): string {
  return describeQueue({ topic, partition: 0 }, name);
}

/** Describes one partition of a queue, or the queue if it has no other. */
export function describeQueuePartition(queue: Queue): string {
  const { partition, partitionCount = 1 } = queue;
  const whole = describeWholeQueue(queue);
  return partitionCount > 1 ? `partition ${partition} of ${whole}` : whole;
}

/** Returns a suffix such as " in partition 1", or "" if the topic has no other partition. */
export function formatPartitionSuffix(
  { partition, partitionCount = 1 }: Partition,
): string {
  return partitionCount > 1 ? ` in partition ${partition}` : "";
}

/** Returns a value that all partitions of a queue share. */
export function identifyQueue({ topic, name }: Queue): string {
  return `${topic} ${name}`;
}

/** A row of the table of queues: a queue with all its partitions. */
export interface QueueRow {
  /** The totals. The other fields are those of the partition with the oldest due job. */
  readonly queue: Queue;
  readonly partitions: readonly Queue[];
}

/** Merges the partitions of each queue. Each row takes the place of its first partition. */
export function mergeQueues(queues: readonly Queue[]): QueueRow[] {
  const sets = Map.groupBy(queues, identifyQueue);
  return Array.from(sets.values(), (set) => {
    const sum = (getCount: (queue: Queue) => number) =>
      set.reduce((total, queue) => total + getCount(queue), 0);
    const queue = {
      ...findOldest(set),
      // A worker of a topic is counted in each partition.
      workers: Math.max(...set.map(({ workers }) => workers)),
      hasAbsentWorkers: set.some(({ hasAbsentWorkers }) => hasAbsentWorkers),
      open: `${sum(({ open }) => Number(open))}`,
      running: sum(({ running }) => running),
      delayed: sum(({ delayed }) => delayed),
      isDelayedExact: set.every(({ isDelayedExact }) => isDelayedExact),
      failed: sum(({ failed }) => failed),
      deadLetters: `${sum(countDeadJobs)}`,
    };
    return { queue, partitions: set };
  });
}

/**
 * Returns the partition with the oldest due job. An age that is unknown may be 0, like
 * that of a partition without jobs, so the age alone does not decide.
 */
export function findOldest(partitions: readonly Queue[]): Queue {
  const due = partitions.filter(mayHaveDueJob);
  return (due.length > 0 ? due : partitions)
    .reduce((a, b) => Number(b.oldestMs) > Number(a.oldestMs) ? b : a);
}

/** Reports whether a queue has an oldest job that is not known to be delayed. */
export function mayHaveDueJob(queue: Queue): boolean {
  const { oldestOffset, oldestMs, oldestAttempts, oldestWorker } = queue;
  const age = toAge({ ageMs: oldestMs, ageMinMs: queue.oldestMinMs });
  const hasNoAge = queue.delayed > 0 && age.ageMs === 0 &&
    age.ageMinMs === undefined && !oldestWorker;
  const isDelayed = oldestAttempts === 0 &&
    (Number(queue.open) === queue.delayed || hasNoAge);
  return oldestOffset !== undefined && !isDelayed;
}
