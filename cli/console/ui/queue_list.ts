/**
 * Work queue helpers that several views share: polling, links and problem
 * detection.
 */
import { call, CallError } from "./api.ts";
import {
  findStuckQueues,
  type QueueSample,
} from "../../shared/stuck_queues.ts";
import { stripPartition } from "./links.ts";
import type { Queue } from "./messages.ts";
import { type PollState, usePolling } from "./polling.ts";
import { html, renderInlineCode } from "./view.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;
const STUCK_POLL_INTERVAL_MS = 15_000;
/**
 * Maximum time that a job may be overdue before it is reported as a problem.
 * The Prometheus alert ProglogQueueBehind uses the same threshold.
 */
const JOB_AGE_MAX_MS = 15 * 60_000;

/** The tabs of a queue's page. */
export type Tab = "open" | "running" | "delayed" | "failed" | "dead" | "done";

/**
 * Returns all queues, the most urgent first. A new value of `reloadKey`
 * triggers an immediate poll.
 */
export function useQueues(reloadKey?: unknown): PollState<readonly Queue[]> {
  return usePolling(listQueues, POLL_INTERVAL_MS, [reloadKey]);
}

/** Returns a description of each stuck queue. It polls only while there is a leader. */
export function useStuckQueues(leader: string | undefined): readonly string[] {
  const list = async (): Promise<QueueSample[]> =>
    leader === undefined ? [] : (await listQueues()).map(toSample);
  const load = async (): Promise<string[]> =>
    findStuckQueues(await list(), list);
  const { data = [], failure } = usePolling(load, STUCK_POLL_INTERVAL_MS, [
    leader,
  ]);
  return failure === "" ? data : [];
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

async function listQueues(): Promise<Queue[]> {
  try {
    const { queues } = await call<{ queues: Queue[] }>(
      "proglog.v1.Queues/ListQueues",
    );
    return queues.sort(compareByUrgency);
  } catch (error) {
    if (isUnsupportedCallError(error)) return [];
    throw error;
  }
}

/** Reports whether a call failed because the agent does not have its method. */
export function isUnsupportedCallError(error: unknown): boolean {
  return error instanceof CallError &&
    ["not_found", "unimplemented"].includes(error.code);
}

/**
 * Orders queues with problems first, then by log and name, so that rows do not
 * move when counts change.
 */
function compareByUrgency(a: Queue, b: Queue): number {
  const hasProblem = (queue: Queue) => Number(findProblems(queue).length > 0);
  return hasProblem(b) - hasProblem(a) ||
    (`${a.log} ${a.name}` < `${b.log} ${b.name}` ? -1 : 1);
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

/**
 * Returns the number of dead letters (permanently failed jobs) that have been
 * neither retried nor discarded. An older server reports only the total.
 */
export function countDeadLetters({ deadLetters, dead }: Queue): number {
  return Number(deadLetters ?? dead);
}

/**
 * Formats the number of jobs in a tab. A "+" marks a lower bound: the leader counts only
 * the delayed jobs that it has scanned.
 */
export function formatJobCount(queue: Queue, tab: Tab): string {
  if (tab === "done") return "Recent";
  const count = tab === "dead" ? countDeadLetters(queue) : Number(queue[tab]);
  const isPartial = tab === "delayed" && !queue.isDelayedExact &&
    Number(queue.open) > count;
  return `${formatCount(count)}${isPartial ? "+" : ""}`;
}

/** A row of the table of queues: one queue, or the totals of several. */
export interface QueueRow {
  /** The totals. The other fields are those of the queue with the oldest job. */
  readonly queue: Queue;
  readonly logCount: number;
  /** The number of its queues that are paused. */
  readonly pausedCount: number;
}

/**
 * Merges the queues that have the same name in the logs "T", "T/1" and so on, as
 * the workers of a topic create them. Each row takes the place of its first queue.
 */
export function mergeQueues(queues: readonly Queue[]): QueueRow[] {
  const sets = Map.groupBy(
    queues,
    ({ name, log }) => `${name} ${stripPartition(log)}`,
  );
  return Array.from(sets.values(), (set) => {
    const sum = (getCount: (queue: Queue) => number) =>
      set.reduce((total, queue) => total + getCount(queue), 0);
    const queue = {
      ...set.reduce((a, b) => Number(b.oldestMs) > Number(a.oldestMs) ? b : a),
      // A worker of a topic is counted in each partition.
      workers: Math.max(...set.map(({ workers }) => workers)),
      open: `${sum(({ open }) => Number(open))}`,
      running: sum(({ running }) => running),
      delayed: sum(({ delayed }) => delayed),
      isDelayedExact: set.every(({ isDelayedExact }) => isDelayedExact),
      failed: sum(({ failed }) => failed),
      deadLetters: `${sum(countDeadLetters)}`,
    };
    return {
      queue,
      logCount: set.length,
      pausedCount: set.filter(({ isPaused }) => isPaused).length,
    };
  });
}

/**
 * Returns a predicate that reports whether a cursor belongs to one of the given
 * queues.
 */
export function createQueueCursorMatcher(queues: readonly Queue[] = []) {
  const names = new Set(queues.map(({ log, name }) => `${log} ${name}`));
  return ({ log, name }: Pick<Queue, "log" | "name">): boolean =>
    names.has(`${log} ${name}`);
}

/** A problem with a queue that needs an operator's attention. */
export interface Problem {
  readonly kind:
    | "dead_letters"
    | "unwritten_letters"
    | "old_job"
    | "stalled"
    | "at_limit"
    | "holds_retention"
    | "deleted_jobs";
  /**
   * The text displayed after the queue's name, such as "has 2 dead letters".
   */
  readonly text: string;
  readonly remedy: string;
  /** The tab, or the offset of the job, to which the notice links. */
  readonly target: Tab | number;
}

/** Returns the current problems of a queue. */
export function findProblems(queue: Queue): Problem[] {
  const { workers, oldestOffset, isPaused } = queue;
  const deadLetterCount = countDeadLetters(queue);
  const deletedCount = Number(queue.deleted);
  const heldMs = Number(queue.retentionHeldMs);
  const ageMs = Number(queue.oldestMs);
  // A rate limit delays jobs by design, but hung jobs may fill a limit on running jobs.
  const isRateLimited = queue.isThrottled && !queue.limits?.runningMax;
  const isStalled = !isPaused && Boolean(queue.stallReason);
  const problems: (Problem | false)[] = [
    isStalled && {
      kind: "stalled",
      text: "cannot end any job",
      remedy: `${queue.stallReason}. Free disk space; the jobs then continue.`,
      target: "open",
    },
    queue.unwrittenLetters > 0 && {
      kind: "unwritten_letters",
      text: `cannot write ${pluralize(queue.unwrittenLetters, "dead letter")}`,
      remedy: `${queue.letterError}.`,
      target: "open",
    },
    !isPaused && queue.isAtLimit && {
      kind: "at_limit",
      text: "is at its limit of delayed, failed and blocked jobs",
      remedy:
        "Later jobs wait. Start a worker, and raise the feature level to 15 so that waiting jobs move to disk.",
      target: "open",
    },
    !isPaused && !isStalled && !isRateLimited && ageMs > JOB_AGE_MAX_MS && {
      kind: "old_job",
      text: `has an open job that was first due ${formatDuration(ageMs)} ago`,
      remedy: workers === 0
        ? "No worker is connected. Start one."
        : "Inspect the job, or add workers if there is a backlog.",
      target: Number(oldestOffset),
    },
    (isPaused || workers === 0) && heldMs > 0 && {
      kind: "holds_retention",
      text: `${
        isPaused ? "is paused" : "has no workers"
      } and holds back retention by ${formatDuration(heldMs)}`,
      remedy: isPaused
        ? "Resume the queue, or raise the age limit."
        : "Start a worker, or delete the queue.",
      target: "open",
    },
    deadLetterCount > 0 && {
      kind: "dead_letters",
      text: `has ${pluralize(deadLetterCount, "dead letter")}`,
      remedy: "Read the reasons, then retry or discard the jobs.",
      target: "dead",
    },
    deletedCount > 0 && {
      kind: "deleted_jobs",
      text: `lost ${
        pluralize(deletedCount, "open job")
      } to a trim or retention`,
      remedy: "Produce them again, and check the retention of the log.",
      target: "open",
    },
  ];
  return problems.filter((problem) => problem !== false);
}

/** Renders a problem as a notice that links to its details. */
export function renderProblemNotice(queue: Queue, problem: Problem) {
  const { text, remedy, target } = problem;
  return html`
    <div class="notice warn">
      <p>Queue <strong>${queue.name}</strong> of ${queue.log}${" "}
        <a href=${formatQueueLink(queue, target)}>${text}</a></p>
      <p class="quiet">${renderInlineCode(remedy)}</p>
    </div>
  `;
}
