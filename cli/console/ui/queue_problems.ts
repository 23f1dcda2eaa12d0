/** Finds the problems of queues, and renders one notice for each kind of problem. */
import type { ComponentChild } from "preact";
import { capitalize } from "../../../core/text/vocabulary.ts";
import { formatCount, formatDuration, pluralize } from "./format.ts";
import type { Queue } from "./messages.ts";
import {
  countDeadJobs,
  describeWholeQueue,
  findOldest,
  formatQueueLink,
  formatTitle,
  identifyQueue,
  type Tab,
} from "./queue_list.ts";
import { html, renderInlineCode } from "./view.ts";

/**
 * Maximum time that a job may be overdue before it is reported as a problem.
 * The Prometheus alert ProglogQueueBehind uses the same threshold.
 */
const JOB_AGE_MAX_MS = 15 * 60_000;
const QUEUES_NAMED_MAX = 5;
const REMEDIES_MAX = 2;

/** The text that follows "3 queues" for each kind of problem, causes before symptoms. */
const PLURAL_TEXTS = {
  stalled: "have stalled jobs",
  unwritten_jobs: "cannot store their dead jobs",
  at_limit: "are at their limit of delayed, failed and blocked jobs",
  old_job: "may have stuck jobs",
  holds_retention: "hold back retention",
  dead_jobs: "have dead jobs",
  deleted_jobs: "lost open jobs to a trim or retention",
};

/** A problem with a queue that needs an operator's attention. */
export interface Problem {
  readonly kind: keyof typeof PLURAL_TEXTS;
  /**
   * The text displayed after the queue's name, such as "has 2 dead jobs".
   */
  readonly text: string;
  readonly remedy: string;
  /** The tab, or the offset of the job, to which the notice links. */
  readonly target: Tab | number;
}

/** Returns the current problems of a queue. */
export function findProblems(queue: Queue): Problem[] {
  const { workers, hasAbsentWorkers, oldestOffset, isPaused } = queue;
  const deadCount = countDeadJobs(queue);
  const deletedCount = Number(queue.deleted);
  const heldMs = Number(queue.retentionHeldMs);
  const ageMs = Number(queue.oldestMs);
  const ageMinMs = Number(queue.oldestMinMs ?? ageMs);
  const age = ageMinMs > JOB_AGE_MAX_MS
    ? `at least ${formatDuration(ageMinMs)}`
    : undefined;
  // A rate limit delays jobs by design, but hung jobs may fill a limit on running jobs.
  const isRateLimited = queue.isThrottled && !queue.limits?.runningMax;
  const isStalled = !isPaused && Boolean(queue.stallReason);
  const problems: (Problem | false)[] = [
    isStalled && {
      kind: "stalled",
      text: "has stalled jobs",
      remedy:
        `${queue.stallReason}. The jobs continue when the cause is fixed.`,
      target: "open",
    },
    queue.unwrittenLetters > 0 && {
      kind: "unwritten_jobs",
      text: `cannot store ${pluralize(queue.unwrittenLetters, "dead job")}`,
      remedy: `${queue.letterError}.`,
      target: "open",
    },
    !isPaused && queue.isAtLimit && {
      kind: "at_limit",
      text: "is at its limit of delayed, failed and blocked jobs",
      remedy:
        "Later jobs wait. Start a worker, so that waiting jobs move to disk.",
      target: "open",
    },
    !isPaused && !isStalled && !isRateLimited && ageMs > JOB_AGE_MAX_MS && {
      kind: "old_job",
      text: queue.mayOldestBeDelayed
        ? `has jobs that may be delayed or overdue${
          age ? `: the first was appended ${age} ago` : ""
        }`
        : `has a job that has been open for ${age ?? "an unknown time"}`,
      remedy: workers === 0
        ? hasAbsentWorkers
          ? "Its workers have not reconnected to the leader. Start one if none does."
          : "No worker is connected. Start one."
        : "Inspect the job, or add workers if there is a backlog.",
      target: queue.mayOldestBeDelayed ? "open" : Number(oldestOffset),
    },
    (isPaused || (workers === 0 && !hasAbsentWorkers)) && heldMs > 0 && {
      kind: "holds_retention",
      text: `${
        isPaused ? "is paused" : "has no workers"
      } and holds back retention by at least ${formatDuration(heldMs)}`,
      remedy: isPaused
        ? "Resume the queue, or raise the age limit."
        : "Start a worker, or delete the queue.",
      target: "open",
    },
    deadCount > 0 && {
      kind: "dead_jobs",
      text: `has ${pluralize(deadCount, "dead job")}`,
      remedy: "Read the reasons, then retry or discard the jobs.",
      target: "dead",
    },
    deletedCount > 0 && {
      kind: "deleted_jobs",
      text: `lost ${
        pluralize(deletedCount, "open job")
      } to a trim or retention`,
      remedy:
        "Produce them again, with --replace if they have IDs, or restore a copy of the topic from a backup. Check the retention of the topic.",
      target: "open",
    },
  ];
  return problems.filter((problem): problem is Problem => Boolean(problem));
}

/** A problem of a queue, and one of its partitions that has the problem. */
export interface QueueProblem extends Problem {
  readonly queue: Queue;
}

/** Reports whether to show a problem of one partition of a queue. */
export type ProblemFilter = (problem: Problem, queue: Queue) => boolean;

/** Returns a list for each kind of problem that occurs, with one item for each queue. */
export function groupProblems(
  queues: readonly Queue[],
  isShown: ProblemFilter,
): QueueProblem[][] {
  const problems = queues.flatMap((queue) =>
    findProblems(queue).filter((problem) => isShown(problem, queue))
      .map((problem) => ({ ...problem, queue }))
  );
  return Object.keys(PLURAL_TEXTS).map((kind) => {
    const byQueue = Map.groupBy(
      problems.filter((problem) => problem.kind === kind),
      ({ queue }) => identifyQueue(queue),
    );
    return Array.from(byQueue.values(), mergePartitions);
  }).filter((list) => list.length > 0);
}

/**
 * Returns the problem of one kind in a queue, with the counts of all partitions. An age is
 * that of the partition with the oldest job.
 */
function mergePartitions(problems: readonly QueueProblem[]): QueueProblem {
  const { kind } = problems[0]!;
  const partitions = problems.map(({ queue }) => queue);
  const sum = (getCount: (queue: Queue) => number) =>
    partitions.reduce((total, queue) => total + getCount(queue), 0);
  const queue = {
    ...findOldest(partitions),
    deadLetters: `${sum(countDeadJobs)}`,
    deleted: `${sum(({ deleted }) => Number(deleted))}`,
    unwrittenLetters: sum(({ unwrittenLetters }) => unwrittenLetters),
  };
  const problem = findProblems(queue).find((it) => it.kind === kind)!;
  return { ...problem, queue };
}

/** Renders one notice for each kind of problem that the queues have. */
export function QueueNotices({ queues, isShown }: {
  readonly queues: readonly Queue[];
  readonly isShown: ProblemFilter;
}): ComponentChild {
  return groupProblems(queues, isShown).map((problems) => {
    const remedies = [...new Set(problems.map(({ remedy }) => remedy))];
    const remedy = remedies.slice(0, REMEDIES_MAX).join(" ");
    const summary = problems.length === 1
      ? renderOneQueue(problems[0]!)
      : renderSeveralQueues(problems);
    return html`
      <div class="notice warn">
        <p>${summary}</p>
        <p class="quiet">${renderInlineCode(remedy)}</p>
      </div>
    `;
  });
}

function renderOneQueue({ queue, text, target }: QueueProblem) {
  const link = html`<a href=${formatQueueLink(queue, target)}>${text}</a>`;
  return html`${capitalize(describeWholeQueue(queue))} ${link}`;
}

function renderSeveralQueues(problems: readonly QueueProblem[]) {
  const links = problems.slice(0, QUEUES_NAMED_MAX).map((problem, index) => {
    const { queue, text, target } = problem;
    const link = formatQueueLink(queue, target);
    const title = formatTitle(queue);
    return [
      index > 0 && ", ",
      html`<a href=${link} title=${text}>${title}</a>`,
    ];
  });
  const omittedCount = problems.length - links.length;
  const rest = omittedCount > 0 && ` and ${formatCount(omittedCount)} more`;
  const text = PLURAL_TEXTS[problems[0]!.kind];
  return html`${pluralize(problems.length, "queue")} ${text}: ${links}${rest}`;
}
