/** Finds the problems of work queues for `doctor`, `status` and `queues`. */
import { QUEUE_WAITING_JOBS_MAX } from "../../core/limits.ts";
import { formatDuration } from "../../core/text/units.ts";
import type { QueueInfo } from "../../net/client/mod.ts";
import { formatCount } from "./queue_table.ts";
import { formatCommand } from "../text/command_line.ts";

/**
 * Maximum time that a job may be overdue before it is reported as a problem.
 * The Prometheus alert ProglogQueueBehind uses the same threshold.
 */
const JOB_AGE_MAX_MS = 15 * 60_000;

/** A problem of a work queue. */
export interface QueueFinding {
  readonly kind:
    | "at_limit"
    | "deleted_jobs"
    | "holds_retention"
    | "dead_letters"
    | "unwritten_letters"
    | "old_job"
    | "stalled"
    | "unknown";
  /** The affected queue, such as "queue mail of log jobs". */
  readonly subject: string;
  readonly problem: string;
  readonly remedy: string;
}

/** Returns the problems of one queue. */
export function findQueueProblems(info: QueueInfo): QueueFinding[] {
  const { log, queue, oldest, workers, deleted, deadLetters = 0 } = info;
  const subject = `queue ${queue} of log ${log}`;
  const findings: QueueFinding[] = [];
  const addFinding = (
    kind: QueueFinding["kind"],
    problem: string,
    remedy: string,
  ) => findings.push({ kind, subject, problem, remedy });
  const isStalled = info.stallReason !== undefined && !info.isPaused;
  if (isStalled) {
    addFinding(
      "stalled",
      `no job can end: ${info.stallReason}`,
      "Free disk space; the jobs then continue",
    );
  }
  if (info.isAtLimit && !info.isPaused) {
    const limit = formatCount(QUEUE_WAITING_JOBS_MAX, "job");
    addFinding(
      "at_limit",
      `at its limit of ${limit} that are delayed, failed or blocked, or of the leader's memory for jobs, so later jobs wait`,
      `Start a worker, and raise the feature level to 15 so that waiting jobs move to disk; or raise the memory budget, or discard jobs: ${
        suggest("queues jobs", [log], { queue })
      } lists them`,
    );
  }
  if (deleted > 0) {
    addFinding(
      "deleted_jobs",
      `a trim or retention has deleted ${formatCount(deleted, "open job")}`,
      `Produce them again, and check the limits with ${
        suggest("topics describe", [log])
      }`,
    );
  }
  if ((workers === 0 || info.isPaused) && info.retentionHeldMs > 0) {
    const heldDuration = formatDuration(info.retentionHeldMs);
    addFinding(
      "holds_retention",
      `${
        info.isPaused ? "is paused" : "has no workers"
      }, and its open jobs keep records ${heldDuration} beyond the log's age limit`,
      info.isPaused
        ? `Raise the age limit, or resume the queue with ${
          suggest("queues resume", [log], { queue })
        }`
        : `Start a worker, or delete the queue with ${
          suggest("groups delete", [queue], { kind: "queue", topic: log })
        }`,
    );
  }
  if (info.unwrittenLetters !== undefined) {
    addFinding(
      "unwritten_letters",
      describeUnwrittenLetters(info.unwrittenLetters),
      "The jobs stay open, and their dead letters are written when the cause is fixed",
    );
  }
  if (deadLetters > 0) {
    addFinding(
      "dead_letters",
      formatCount(deadLetters, "dead letter"),
      `See the reasons with ${
        suggest("queues failures", [log], { queue })
      }, then retry or discard the jobs`,
    );
  }
  // A rate limit delays jobs by design, but hung jobs may fill a limit on running jobs.
  const isHeldBack = info.isPaused || isStalled ||
    (info.isThrottled && info.limits?.runningMax === undefined);
  if (!isHeldBack && oldest !== undefined && oldest.ageMs > JOB_AGE_MAX_MS) {
    const age = formatDuration(oldest.ageMs);
    const showCommand = suggest("queues show", [log, `${oldest.offset}`], {
      queue,
    });
    addFinding(
      "old_job",
      `job ${oldest.offset} was first due ${age} ago${describeOldestJob(info)}`,
      workers === 0
        ? "Start a worker"
        : oldest.attempts > 0
        ? `See its failure and its next attempt with ${showCommand}`
        : `Inspect it with ${showCommand}; ${
          info.isThrottled ? "raise the queue's limits" : "add workers"
        } if there is a backlog`,
    );
  }
  return findings;
}

/** Describes the dead letters of a queue that cannot be written. */
export function describeUnwrittenLetters(
  { count, reason }: NonNullable<QueueInfo["unwrittenLetters"]>,
): string {
  return `${formatCount(count, "dead letter")} cannot be written: ${reason}`;
}

/** Returns a command line in backquotes. */
function suggest(...command: Parameters<typeof formatCommand>): string {
  return `\`${formatCommand(...command)}\``;
}

function describeOldestJob({ oldest, workers }: QueueInfo): string {
  if (oldest?.worker !== undefined) {
    return ` and is running on ${oldest.worker}`;
  }
  if (workers === 0) return ", and no worker is connected";
  return oldest?.attempts
    ? ` and has failed ${formatCount(oldest.attempts, "time")}`
    : "";
}
