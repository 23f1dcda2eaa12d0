/**
 * `proglog queues`: lists work queues and their jobs, and shows one job. The
 * subcommands that change jobs are in queue_changes.ts.
 */
import {
  type AnyCommand,
  type CommandWith,
  Option,
} from "../../options/commander.ts";
import { assert } from "../../../core/assert.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { UNFINISHED_JOB_STATES } from "../../../net/client/jobs.ts";
import type {
  JobFilter,
  JobInfo,
  LogInfo,
  ProglogClient,
  QueueInfo,
} from "../../../net/client/mod.ts";
import { isTerminal, outputWidth } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import { warnOfIncompleteRestores } from "../../shared/incomplete_restores.ts";
import {
  toReaderPermissions,
  warnIfFiltered,
} from "../../shared/filtered_listing.ts";
import { printLines, wrapLine } from "../../terminal/lines.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import { logOption, topicOption } from "../../shared/topic_option.ts";
import {
  EXIT,
  ExitError,
  printEscaped,
  printJson,
  printNotice,
} from "../../terminal/output.ts";
import {
  addRegistryOptions,
  type RegistryValues,
} from "../../options/registry_options.ts";
import { type JobDecoder, withJobDecoder } from "./job_schemas.ts";
import { discardCommand, retryCommand } from "./queue_changes.ts";
import { pauseCommand, resumeCommand } from "./queue_pause.ts";
import {
  describeUnwrittenLetters,
  findQueueProblems,
} from "../../shared/queue_findings.ts";
import {
  formatJobDetails,
  formatJobTable,
  type JobLogs,
  jobToJson,
  letterOption,
  trimResult,
} from "./queue_jobs.ts";
import {
  defineJobCommand,
  type JobCommand,
  listLogQueues,
  listTopicQueues,
  readSelection,
  resolveQueues,
  selectQueues,
  warnOfAbsentWorkers,
  warnOfMissingPartitions,
} from "./queue_selection.ts";
import { formatQueueTable, queueToJson } from "../../shared/queue_table.ts";
import { scheduleCommand } from "./queue_schedules.ts";
import { setCommand } from "./queue_settings.ts";
import { parseDurationMs, parseWholeNumber } from "../../text/units.ts";
import { getPlace } from "../../shared/queue_names.ts";
import { isOneOfSeveral, listLogsIfPossible } from "../../shared/partitions.ts";
import { describePartition } from "../../../core/text/vocabulary.ts";
import {
  checkAges,
  readListingSkewMs,
  readListingTimeMs,
  warnOfWrongStates,
} from "../../shared/cluster_time.ts";
import { boundQueueAge } from "../../shared/skewed_ages.ts";

const LIMIT_DEFAULT = 100;
/** Maximum time for which one request waits for a job. */
const POLL_WAIT_MAX_MS = 30_000;

/** Creates the `proglog queues` command. */
export function queuesCommand(): AnyCommand {
  return defineCommand("queues", {
    summary: "manage work queues, their jobs and their schedules",
    examples: [
      "proglog queues",
      "proglog queues failures jobs",
      "proglog queues show jobs --id order-42",
      "proglog queues retry jobs 42",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(jobsCommand())
    .addCommand(failuresCommand())
    .addCommand(showCommand())
    .addCommand(retryCommand())
    .addCommand(discardCommand())
    .addCommand(pauseCommand())
    .addCommand(resumeCommand())
    .addCommand(setCommand())
    .addCommand(scheduleCommand());
}

const PARTIAL_COUNT_NOTE =
  "+: at least this many; `proglog queues jobs TOPIC --state delayed` lists all delayed jobs";
const ABSENT_WORKERS_NOTE =
  "+ in RUNNING or WORKERS: at least this many; workers that have not reconnected to the leader may still be running jobs";

function listCommand(): AnyCommand {
  const command = defineCommand("list", {
    summary: "list the work queues of one topic, or of all",
    examples: ["proglog queues list --topic orders"],
  });
  return addClientOptions(command)
    .addOption(logOption())
    .addOption(topicOption("only queues of the partitions of this topic"))
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const { log, topic } = cmd.opts();
      const reported = await withClient(options, async (client) => {
        const listed = topic === undefined
          ? await listLogQueues(client, log)
          : await listTopicQueues(client, { name: topic });
        if (topic !== undefined) warnOfMissingPartitions(listed);
        await warnOfIncompleteRestores(client, { name: topic ?? log });
        return listed;
      });
      await warnIfFiltered(
        options,
        toReaderPermissions(["queue"], topic ?? log),
      );
      const skewMs = await checkAges(options, reported.map((it) => it.oldest));
      const queues = reported.map((it) => boundQueueAge(it, skewMs));
      if (options.json) return printJson({ queues: queues.map(queueToJson) });
      if (queues.length === 0) {
        const name = topic ?? log;
        return printEscaped(name ? `no queues on topic ${name}` : "no queues");
      }
      const width = outputWidth();
      for (const line of formatQueueTable(queues, width)) printEscaped(line);
      const notices = queues.flatMap(findQueueProblems)
        .filter(({ kind }) => kind !== "dead_letters" && kind !== "old_job")
        .map(({ title, problem }) => ({ text: `${title}: ${problem}` }));
      if (queues.some(({ hasAbsentWorkers }) => hasAbsentWorkers)) {
        notices.unshift({ text: ABSENT_WORKERS_NOTE });
      }
      if (queues.some(({ isDelayedPartial }) => isDelayedPartial)) {
        notices.unshift({ text: PARTIAL_COUNT_NOTE });
      }
      printLines(notices.flatMap((line) => wrapLine(line, width)));
    });
}

function jobsCommand(): AnyCommand {
  const state = new Option(
    "--state <state>",
    "only jobs in this state; done lists recent results, newest first (default: all open jobs)",
  ).choices([...UNFINISHED_JOB_STATES, "done"]);
  return addRegistryOptions(defineJobCommand("jobs", {
    summary: "list the jobs of a queue",
    examples: [
      "proglog queues jobs jobs",
      "proglog queues jobs jobs --queue mail --state running",
    ],
  }))
    .addOption(commandLineOnly(state))
    .addOption(limitOption("maximum number of jobs"))
    .action((_, { state, limit }, cmd) =>
      showJobs(cmd, {
        states: [state as JobFilter["state"]],
        limit,
        emptyMessage: state === "done"
          ? "no recent results; this listing omits the done jobs that have stored none"
          : `no ${state ?? "open"} jobs`,
      })
    );
}

function failuresCommand(): AnyCommand {
  return addRegistryOptions(defineJobCommand("failures", {
    summary: "list the jobs that wait for a retry or are dead, with reasons",
    examples: ["proglog queues failures jobs --queue mail"],
  }))
    .addOption(limitOption("maximum number of jobs in each of the two states"))
    .action((_, { limit }, cmd) =>
      showJobs(cmd, {
        states: ["retrying", "dead"],
        limit,
        emptyMessage: "no failed jobs",
      })
    );
}

function showCommand(): AnyCommand {
  const id = new Option("--id <id>", "the ID of the job, in any partition")
    .conflicts(["letter", "partition"]);
  const wait = valueOption(
    "--wait <duration>",
    "with --id: wait for the job to finish; exit with 0 if it is done, 3 if it is dead or canceled, and 1 if it is still open",
    parseDurationMs,
  );
  return addRegistryOptions(defineJobCommand("show", {
    summary: "show the state, the record and the result of one job",
    examples: [
      "proglog queues show jobs 42",
      "proglog queues show jobs --id order-42 --wait 5m",
    ],
  }))
    .argument("[offset]", "the offset of the job in its partition; or use --id")
    .addOption(letterOption())
    .addOption(commandLineOnly(id))
    .addOption(commandLineOnly(wait))
    .action(async (_log, _offset, { id, wait, letter: isLetter }, cmd) => {
      const selection = readSelection(cmd, id === undefined ? [] : [id]);
      const [offset = 0] = selection.offsets;
      if (selection.offsets.length + selection.ids.length !== 1) {
        return cmd.error("specify the offset of one job, or its ID with --id");
      }
      if (wait !== undefined && id === undefined) {
        cmd.error("--wait requires --id");
      }
      const options = readClientOptions(cmd);
      await withJobClient(cmd, async (client, decode) => {
        const queues = await resolveQueues(client, selection);
        const [first] = queues;
        assert(first !== undefined, "a selection has a queue");
        const { queue } = first;
        const stored = id === undefined
          ? await client.queues.job({ log: first.log, queue, offset, isLetter })
          : await waitForJob(
            client,
            { log: selection.name, queue, id },
            { waitMs: wait ?? 0, timeoutMs: options.timeoutMs },
          );
        const job = (await decode([stored], { log: first.log }))[0]!;
        const info = queues.find(({ log }) => log === job.log) ?? first;
        if (["ready", "blocked", "retrying"].includes(job.state)) {
          warnOfAbsentWorkers([info]);
        }
        if (options.json) {
          printJson({ log: info.log, queue, ...jobToJson(job) });
        } else {
          const logs = await describeJobLogs(client, info, [job]);
          const nowMs = await readListingTimeMs(options);
          await warnOfWrongStates(options, [job], nowMs);
          const shown = isTerminal("stdout") ? trimResult(job) : job;
          formatJobDetails(shown, info, nowMs, logs).forEach(printEscaped);
        }
        if (wait !== undefined) throwUnlessSucceeded(job);
      });
    });
}

/** A command that prints the records of jobs. */
type ListingCommand = CommandWith<
  ReturnType<JobCommand["opts"]> & RegistryValues
>;

/** Calls `use` with a client, and with the decoder of the command's registry. */
function withJobClient(
  command: ListingCommand,
  use: (client: ProglogClient, decode: JobDecoder) => Promise<void>,
): Promise<void> {
  const options = readClientOptions(command);
  return withJobDecoder(
    command,
    options,
    (decode) => withClient(options, (client) => use(client, decode)),
  );
}

/** Describes the logs from which some jobs of a queue have their append times. */
async function describeJobLogs(
  client: ProglogClient,
  { log, deadLog }: QueueInfo,
  jobs: readonly JobInfo[],
): Promise<JobLogs> {
  const partition = await tryDescribeLog(client, log);
  if (jobs.every(({ letter }) => letter === undefined)) return { partition };
  // The permission to list dead jobs does not cover their log, and a listing is never denied.
  const listed = deadLog === undefined
    ? []
    : await listLogsIfPossible(client, deadLog);
  return {
    partition,
    deadLetters: listed.find(({ name }) => name === deadLog),
  };
}

/** Describes a log. Resolves to undefined if the cluster refuses. */
async function tryDescribeLog(
  client: ProglogClient,
  name: string,
): Promise<LogInfo | undefined> {
  try {
    return await client.logs.describe(name);
  } catch (error) {
    if (isProglogError(error)) return undefined;
    throw error;
  }
}

/** Returns a job when it has finished, or in its current state after `waitMs`. */
async function waitForJob(
  { queues }: ProglogClient,
  lookup: { readonly log: string; readonly queue: string; readonly id: string },
  { waitMs, timeoutMs }: {
    readonly waitMs: number;
    readonly timeoutMs: number;
  },
): Promise<JobInfo> {
  const deadlineMs = performance.now() + waitMs;
  for (let isResumed = false;; isResumed = true) {
    const leftMs = Math.max(0, deadlineMs - performance.now());
    const pollMs = Math.ceil(Math.min(leftMs, timeoutMs / 2, POLL_WAIT_MAX_MS));
    const job = await queues.job({ ...lookup, waitMs: pollMs, isResumed });
    if (!isOpen(job) || performance.now() >= deadlineMs) return job;
  }
}

function isOpen({ state }: JobInfo): boolean {
  return !["done", "dead", "resolved"].includes(state);
}

function throwUnlessSucceeded(job: JobInfo): void {
  if (isOpen(job)) {
    throw new ProglogError(
      "deadline_exceeded",
      `Job "${job.id}" has not finished within the time of --wait: it is ${job.state}`,
      { details: { kind: "open_job" } },
    );
  }
  if (job.state !== "done" || job.isCanceled) {
    throw new ExitError(EXIT.needsAttention);
  }
}

function limitOption(description: string) {
  const parse = (text: string) =>
    parseWholeNumber(text, { min: 1, max: Number.MAX_SAFE_INTEGER });
  return commandLineOnly(
    valueOption("--limit <n>", description, parse).default(LIMIT_DEFAULT),
  );
}

interface Listing {
  readonly log: string;
  readonly queue: string;
  readonly jobs: readonly JobInfo[];
  readonly isTruncated: boolean;
  /** The dead jobs that are missing from `jobs`, if dead jobs were requested. */
  readonly unwritten: QueueInfo["unwrittenLetters"];
}

/** The jobs that a command lists in each selected queue. */
interface JobQuery {
  /**
   * The states to list. An undefined element selects all open jobs: those
   * that are neither done nor dead.
   */
  readonly states: readonly JobFilter["state"][];
  readonly limit: number;
  readonly emptyMessage: string;
}

/** Prints the jobs of a queue, with one listing for each partition. */
async function showJobs(
  command: ListingCommand,
  query: JobQuery,
): Promise<void> {
  const selection = readSelection(command);
  const options = readClientOptions(command);
  const skewMs = options.json ? 0 : await readListingSkewMs(options);
  await withJobClient(command, async (client, decode) => {
    const listed: (readonly JobInfo[])[] = [];
    const queues = await selectQueues(client, selection);
    if (query.states.some((state) => state !== "done" && state !== "dead")) {
      warnOfAbsentWorkers(queues);
    }
    for (const info of queues) {
      const place = getPlace(info);
      const hasHeading = selection.kind === "topic" && isOneOfSeveral(place);
      if (hasHeading && !options.json) {
        printEscaped(`${describePartition(place)}:`);
      }
      // The other partitions of the topic may have jobs.
      const emptyMessage = isOneOfSeveral(place) && !hasHeading
        ? `${query.emptyMessage} in ${describePartition(place)}`
        : query.emptyMessage;
      const stored = await listJobs(client, info, query);
      const { log, queue } = info;
      const jobs = await decode(stored.jobs, {
        log,
        listed: { client, queue },
      });
      const listing = { ...stored, jobs };
      const isTable = !options.json && listing.jobs.length > 0;
      const logs = isTable
        ? await describeJobLogs(client, info, listing.jobs)
        : {};
      printJobs(listing, { ...options, emptyMessage, logs, skewMs });
      if (isTable) listed.push(listing.jobs);
    }
    await warnOfWrongStates(options, listed.flat(), Date.now() + skewMs);
  });
}

async function listJobs(
  client: ProglogClient,
  { log, queue, unwrittenLetters }: QueueInfo,
  { states, limit }: JobQuery,
): Promise<Listing> {
  const jobs: JobInfo[] = [];
  let isTruncated = false;
  for (const state of states) {
    let count = 0;
    const filter = { log, queue, ...(state && { state }) };
    for await (const job of client.queues.jobs(filter)) {
      if (count++ === limit) {
        isTruncated = true;
        break;
      }
      jobs.push(job);
    }
  }
  const unwritten = states.includes("dead") ? unwrittenLetters : undefined;
  return { log, queue, jobs, isTruncated, unwritten };
}

function printJobs(
  { log, queue, jobs, isTruncated, unwritten }: Listing,
  { json, emptyMessage, logs, skewMs }: {
    readonly skewMs: number;
    readonly logs: JobLogs;
    readonly json: boolean;
    readonly emptyMessage: string;
  },
): void {
  if (json) {
    const jobsJson = jobs.map(jobToJson);
    return printJson({
      log,
      queue,
      jobs: jobsJson,
      truncated: isTruncated,
      ...(unwritten && { unwritten_letters: unwritten }),
    });
  }
  if (unwritten) printEscaped(describeUnwrittenLetters(unwritten));
  else if (jobs.length === 0) printEscaped(emptyMessage);
  if (jobs.length === 0) return;
  const nowMs = Date.now() + skewMs;
  const shown = isTerminal("stdout") ? jobs.map(trimResult) : jobs;
  for (const line of formatJobTable(shown, nowMs, outputWidth(), logs)) {
    printEscaped(line);
  }
  if (isTruncated) {
    printNotice("there are more jobs; raise --limit to see them");
  }
}
