/**
 * Polls the work queues and detects their problems, for use by several views.
 */
import { call, CallError } from "./api.ts";
import type { Queue } from "./messages.ts";
import { type Polled, usePolled } from "./polling.ts";
import { html, withCode } from "./view.ts";
import { formatDuration, pluralize } from "./format.ts";

const POLL_INTERVAL_MS = 3_000;
/** The age at which a due job is reported, as in the alert ProglogQueueBehind. */
const JOB_AGE_MAX_MS = 15 * 60_000;

/** The tabs of a queue's page. */
export type Tab = "open" | "running" | "delayed" | "failed" | "dead";

/** Returns all queues, the most urgent first. It polls at once when `change` changes. */
export function useQueues(change?: unknown): Polled<readonly Queue[]> {
  return usePolled(listQueues, POLL_INTERVAL_MS, [change]);
}

async function listQueues(): Promise<Queue[]> {
  try {
    const { queues } = await call<{ queues: Queue[] }>(
      "proglog.v1.Queues/ListQueues",
    );
    return queues.sort(byUrgency);
  } catch (error) {
    if (isOlderAgent(error)) return [];
    throw error;
  }
}

function isOlderAgent(error: unknown): boolean {
  return error instanceof CallError &&
    ["not_found", "unimplemented"].includes(error.code);
}

/**
 * Sorts queues with problems first, then by name, so that rows do not move when
 * counts change.
 */
function byUrgency(a: Queue, b: Queue): number {
  const hasProblem = (queue: Queue) => Number(findProblems(queue).length > 0);
  return hasProblem(b) - hasProblem(a) ||
    (`${a.log} ${a.name}` < `${b.log} ${b.name}` ? -1 : 1);
}

/** Returns the address of a queue's page. Names cannot contain a colon. */
export function queueLink({ log, name }: Queue, tab?: Tab | number): string {
  return `#queues/${log}:${name}${tab === undefined ? "" : `:${tab}`}`;
}

/**
 * Returns the number of unresolved dead letters. An older agent reports only
 * the total.
 */
export function deadCount({ deadLetters, dead }: Queue): number {
  return Number(deadLetters ?? dead);
}

/** Returns a predicate that reports whether a cursor is that of a queue. */
export function isQueueCursor(queues: readonly Queue[] = []) {
  const names = new Set(queues.map(({ log, name }) => `${log} ${name}`));
  return ({ log, name }: Pick<Queue, "log" | "name">): boolean =>
    names.has(`${log} ${name}`);
}

/** A problem with a queue that needs an operator's attention. */
export interface Problem {
  readonly kind: "dead" | "old" | "limit" | "retention" | "deleted";
  /** Completes a sentence whose subject is the queue. */
  readonly text: string;
  readonly remedy: string;
  /** The tab or the job that shows it. */
  readonly target: Tab | number;
}

/** Returns the current problems of a queue. */
export function findProblems(queue: Queue): Problem[] {
  const { workers, oldestOffset } = queue;
  const dead = deadCount(queue);
  const deleted = Number(queue.deleted);
  const heldMs = Number(queue.retentionHeldMs);
  const ageMs = Number(queue.oldestMs);
  const problems: (Problem | false)[] = [
    queue.isAtLimit && {
      kind: "limit",
      text: "is at its limit of delayed, failed and blocked jobs",
      remedy: "Later jobs wait. Move long delays to a log of their own.",
      target: "open",
    },
    ageMs > JOB_AGE_MAX_MS && {
      kind: "old",
      text: `has a job that has been due for ${formatDuration(ageMs)}`,
      remedy: workers === 0
        ? "No worker is connected. Start one."
        : "Inspect the job, or add workers if there is a backlog.",
      target: Number(oldestOffset),
    },
    workers === 0 && heldMs > 0 && {
      kind: "retention",
      text: `has no workers and holds back retention by ${
        formatDuration(heldMs)
      }`,
      remedy: "Start a worker, or delete the queue.",
      target: "open",
    },
    dead > 0 && {
      kind: "dead",
      text: `has ${pluralize(dead, "dead letter")}`,
      remedy: "Read the reasons, then retry or discard the jobs.",
      target: "dead",
    },
    deleted > 0 && {
      kind: "deleted",
      text: `lost ${pluralize(deleted, "open job")} to a trim or retention`,
      remedy: "Produce them again, and check the retention of the log.",
      target: "open",
    },
  ];
  return problems.filter((problem) => problem !== false);
}

/** Renders a problem as a notice that links to its details. */
export function problemNotice(queue: Queue, problem: Problem) {
  const { text, remedy, target } = problem;
  return html`
    <div class="notice warn">
      <p>Queue <strong>${queue.name}</strong> of ${queue.log}${" "}
        <a href=${queueLink(queue, target)}>${text}</a></p>
      <p class="quiet">${withCode(remedy)}</p>
    </div>
  `;
}
