/** Finds the problems of work queues for `doctor`, `status` and `queues`. */
import { QUEUE_WAITING_JOBS_MAX } from "../../core/limits.ts";
import { formatDuration } from "../../core/text/units.ts";
import { type Age, getAgeMinMs } from "../../core/timing/age.ts";
import type { QueueInfo } from "../../net/client/mod.ts";
import { formatCount } from "./queue_table.ts";
import { formatCommand } from "../text/command_line.ts";
import {
  describeNamedQueue,
  formatQueueCommand,
  getPlace,
  type NamedQueue,
  toQueueArgument,
} from "./queue_names.ts";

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
  /** The stored names of the queue for `--json`, such as "queue workers of log mail". */
  readonly subject: string;
  /** The queue in text for people, such as "queue mail". */
  readonly title: string;
  readonly problem: string;
  readonly remedy: string;
}

/** Returns the problems of one queue. */
export function findQueueProblems(info: NamedQueue): QueueFinding[] {
  const { log, queue, oldest, workers, deleted, deadLetters = 0 } = info;
  const subject = `queue ${queue} of log ${log}`;
  const title = describeNamedQueue(info);
  const suggest = (subcommand: string, ...operands: string[]): string =>
    `\`${formatQueueCommand(subcommand, info, operands)}\``;
  const findings: QueueFinding[] = [];
  const addFinding = (
    kind: QueueFinding["kind"],
    problem: string,
    remedy: string,
  ) => findings.push({ kind, subject, title, problem, remedy });
  const isStalled = info.stallReason !== undefined && !info.isPaused;
  if (isStalled) {
    addFinding(
      "stalled",
      `jobs are stalled: ${info.stallReason}`,
      "The jobs continue when the cause is fixed",
    );
  }
  if (info.isAtLimit && !info.isPaused) {
    const limit = formatCount(QUEUE_WAITING_JOBS_MAX, "job");
    addFinding(
      "at_limit",
      `at its limit of ${limit} that are delayed, failed or blocked, or of the leader's memory for jobs, so later jobs wait`,
      `Start a worker, so that waiting jobs move to disk; or raise the memory budget, or discard jobs: ${
        suggest("jobs")
      } lists them`,
    );
  }
  if (deleted > 0) {
    addFinding(
      "deleted_jobs",
      `a trim or retention has deleted ${formatCount(deleted, "open job")}`,
      `Produce them again, with --replace if they have IDs, or restore a copy of the topic with \`proglog backup restore\`. Check the limits with \`${
        formatCommand("topics describe", [getPlace(info).topic])
      }\``,
    );
  }
  const hasNoWorkers = workers === 0 && !info.hasAbsentWorkers;
  if ((hasNoWorkers || info.isPaused) && info.retentionHeldMs > 0) {
    const heldDuration = formatDuration(info.retentionHeldMs);
    addFinding(
      "holds_retention",
      `${
        info.isPaused ? "is paused" : "has no workers"
      }, and its open jobs keep records at least ${heldDuration} beyond the topic's age limit`,
      info.isPaused
        ? `Raise the age limit, or resume the queue with ${suggest("resume")}`
        : `Start a worker, or delete the queue with \`${
          formatDeleteCommand(info)
        }\``,
    );
  }
  if (info.unwrittenLetters !== undefined) {
    addFinding(
      "unwritten_letters",
      describeUnwrittenLetters(info.unwrittenLetters),
      "The jobs stay open, and become dead when the cause is fixed",
    );
  }
  if (deadLetters > 0) {
    addFinding(
      "dead_letters",
      formatCount(deadLetters, "dead job"),
      `See the reasons with ${
        suggest("failures")
      }, then retry or discard the jobs`,
    );
  }
  // A rate limit delays jobs by design, but hung jobs may fill a limit on running jobs.
  const isHeldBack = info.isPaused || isStalled ||
    (info.isThrottled && info.limits?.runningMax === undefined);
  const isOld = !isHeldBack && oldest !== undefined &&
    oldest.ageMs > JOB_AGE_MAX_MS;
  if (isOld && oldest.mayBeDelayed) {
    addFinding(
      "old_job",
      describeBacklog(info, oldest),
      `Start a worker if any are due: ${suggest("jobs")} lists them`,
    );
  } else if (isOld) {
    const age = formatOldAge(oldest);
    const showCommand = suggest("show", `${oldest.offset}`);
    addFinding(
      "old_job",
      `job ${oldest.offset} has been open for ${age ?? "an unknown time"}${
        describeOldestJob(info)
      }`,
      workers === 0
        ? hasNoWorkers ? "Start a worker" : "Start a worker if none reconnects"
        : oldest.attempts > 0
        ? `See its failure and its next attempt with ${showCommand}`
        : `Inspect it with ${showCommand}; ${
          info.isThrottled ? "raise the queue's limits" : "add workers"
        } if there is a backlog`,
    );
  }
  return findings;
}

/** Describes the dead jobs of a queue that cannot be stored. */
export function describeUnwrittenLetters(
  { count, reason }: NonNullable<QueueInfo["unwrittenLetters"]>,
): string {
  return `${formatCount(count, "dead job")} cannot be stored: ${reason}`;
}

/** Returns the command line that deletes a queue from all partitions of its topic. */
function formatDeleteCommand(info: NamedQueue): string {
  const { topic } = getPlace(info);
  const name = toQueueArgument(info.queue, info.siblings ?? []);
  return formatCommand("groups delete", [name], { kind: "queue", topic });
}

/** Describes old jobs whose due times are unknown. */
function describeBacklog(info: QueueInfo, oldest: Age): string {
  const age = formatOldAge(oldest);
  const ageNote = age === undefined
    ? ""
    : `: the first was appended ${age} ago`;
  return `has jobs that may be delayed or overdue${ageNote}${
    describeOldestJob(info)
  }`;
}

/** Formats the lower bound of an age. Returns undefined unless it shows that the job is old. */
function formatOldAge(age: Age): string | undefined {
  const ageMinMs = getAgeMinMs(age);
  return ageMinMs > JOB_AGE_MAX_MS
    ? `at least ${formatDuration(ageMinMs)}`
    : undefined;
}

function describeOldestJob(
  { oldest, workers, hasAbsentWorkers }: QueueInfo,
): string {
  if (oldest?.worker !== undefined) {
    return ` and is running on ${oldest.worker}`;
  }
  if (workers === 0) {
    return hasAbsentWorkers
      ? ", and its workers have not reconnected to the leader"
      : ", and no worker is connected";
  }
  return oldest?.attempts
    ? ` and has failed ${formatCount(oldest.attempts, "time")}`
    : "";
}
