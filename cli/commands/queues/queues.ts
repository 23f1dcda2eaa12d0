/**
 * `proglog queues`: lists work queues and their jobs, and shows one job. The
 * subcommands that change jobs are in queue_changes.ts.
 */
import { type AnyCommand, Option } from "../../options/commander.ts";
import { UNFINISHED_JOB_STATES } from "../../../net/client/jobs.ts";
import type {
  JobInfo,
  ProglogClient,
  UnfinishedJobState,
} from "../../../net/client/mod.ts";
import { outputWidth } from "../../../net/os/terminal.ts";
import { withClient } from "../../shared/connection.ts";
import { printLines, wrappedLine } from "../../terminal/lines.ts";
import {
  addClientOptions,
  clientOptionsOf,
  typedOption,
  valueOption,
  verb,
} from "../../options/options.ts";
import { printJson, printNames, printRemark } from "../../terminal/output.ts";
import { discardCommand, retryCommand } from "./queue_changes.ts";
import { findQueueProblems } from "../../shared/queue_findings.ts";
import {
  chooseQueue,
  jobCommand,
  jobJson,
  jobLines,
  jobTable,
  letterOption,
  parseOffset,
} from "./queue_jobs.ts";
import { queueJson, queueTable } from "../../shared/queue_table.ts";
import { parseWholeNumber } from "../../text/units.ts";

const LIMIT_DEFAULT = 100;

/** Creates the `proglog queues` command. */
export function queuesCommand(): AnyCommand {
  return verb("queues", {
    summary: "list work queues; inspect, retry and discard their jobs",
    examples: [
      "proglog queues",
      "proglog queues failures jobs",
      "proglog queues retry jobs 42",
    ],
  })
    .addCommand(listCommand(), { isDefault: true })
    .addCommand(jobsCommand())
    .addCommand(failuresCommand())
    .addCommand(showCommand())
    .addCommand(retryCommand())
    .addCommand(discardCommand());
}

function listCommand(): AnyCommand {
  const command = verb("list", {
    summary: "list the work queues of one log, or of all logs",
    examples: ["proglog queues list --log jobs"],
  });
  return addClientOptions(command)
    .option("--log <name>", "only queues of this log")
    .action(async (_, own) => {
      const options = clientOptionsOf(own);
      const { log } = own.opts();
      const queues = await withClient(
        options,
        ({ queues }) =>
          Array.fromAsync(queues.list(log === undefined ? {} : { log })),
      );
      if (options.json) return printJson({ queues: queues.map(queueJson) });
      if (queues.length === 0) {
        return printNames(`no queues${log ? ` on log ${log}` : ""}`);
      }
      const width = outputWidth();
      for (const line of queueTable(queues, width)) printNames(line);
      const notices = queues.flatMap(findQueueProblems)
        .filter(({ kind }) => kind !== "dead_letters" && kind !== "old_job")
        .map(({ subject, problem }) => ({ text: `${subject}: ${problem}` }));
      printLines(notices.flatMap((line) => wrappedLine(line, width)));
    });
}

function jobsCommand(): AnyCommand {
  const state = new Option(
    "--state <state>",
    "only jobs in this state (default: all open jobs)",
  ).choices(UNFINISHED_JOB_STATES);
  return jobCommand("jobs", {
    summary: "list the jobs of a queue, oldest first",
    examples: [
      "proglog queues jobs jobs",
      "proglog queues jobs jobs --queue mail --state running",
    ],
  })
    .addOption(typedOption(state))
    .addOption(limitOption("maximum number of jobs"))
    .action(async (log: string, { queue, state, limit }, own) => {
      const options = clientOptionsOf(own);
      const states = [state as UnfinishedJobState | undefined];
      const listing = await withClient(
        options,
        (client) => listJobs(client, { log, queue, states, limit }),
      );
      printJobs(listing, { ...options, none: `no ${state ?? "open"} jobs` });
    });
}

function failuresCommand(): AnyCommand {
  return jobCommand("failures", {
    summary: "list the jobs that wait for a retry or are dead, with reasons",
    examples: ["proglog queues failures jobs --queue mail"],
  })
    .addOption(limitOption("maximum number of jobs in each of the two states"))
    .action(async (log: string, { queue, limit }, own) => {
      const options = clientOptionsOf(own);
      const states = ["retrying", "dead"] as const;
      const listing = await withClient(
        options,
        (client) => listJobs(client, { log, queue, states, limit }),
      );
      printJobs(listing, { ...options, none: "no failed jobs" });
    });
}

function showCommand(): AnyCommand {
  return jobCommand("show", {
    summary: "show the state and the record of one job",
    examples: ["proglog queues show jobs 42"],
  })
    .argument("<offset>", "the offset of the job in the log", parseOffset)
    .addOption(letterOption())
    .action(async (log: string, offset: number, values, own) => {
      const options = clientOptionsOf(own);
      await withClient(options, async (client) => {
        const info = await chooseQueue(client, log, values.queue);
        const name = { log: info.log, queue: info.queue };
        const isLetter = values.letter;
        const job = await client.queues.job({ ...name, offset, isLetter });
        if (options.json) return printJson({ ...name, ...jobJson(job) });
        for (const line of jobLines(job, info, Date.now())) printNames(line);
      });
    });
}

function limitOption(description: string) {
  const parse = (text: string) =>
    parseWholeNumber(text, { min: 1, max: Number.MAX_SAFE_INTEGER });
  return typedOption(
    valueOption("--limit <n>", description, parse).default(LIMIT_DEFAULT),
  );
}

interface Listing {
  readonly log: string;
  readonly queue: string;
  readonly jobs: readonly JobInfo[];
  readonly isTruncated: boolean;
}

async function listJobs(
  client: ProglogClient,
  { states, limit, ...name }: {
    readonly log: string;
    readonly queue: string | undefined;
    /** The states to list; an undefined element selects all open jobs. */
    readonly states: readonly (UnfinishedJobState | undefined)[];
    readonly limit: number;
  },
): Promise<Listing> {
  const { log, queue } = await chooseQueue(client, name.log, name.queue);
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
  return { log, queue, jobs, isTruncated };
}

function printJobs(
  { log, queue, jobs, isTruncated }: Listing,
  { json, none }: { readonly json: boolean; readonly none: string },
): void {
  if (json) {
    const listed = jobs.map(jobJson);
    return printJson({ log, queue, jobs: listed, truncated: isTruncated });
  }
  if (jobs.length === 0) return printNames(none);
  for (const line of jobTable(jobs, Date.now(), outputWidth())) {
    printNames(line);
  }
  if (isTruncated) {
    printRemark("there are more jobs; raise --limit to see them");
  }
}
