/**
 * `proglog work LOG`: a worker of a work queue, which runs a command for each job;
 * and `--requeue`, which returns dead letters to their log (requeue.ts).
 */
import {
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "./commander.ts";
import type { Job, ProglogClient, WorkOptions } from "../net/client/mod.ts";
import { hostName, onSignal, runShell } from "../net/os/process.ts";
import { withClient } from "./connection.ts";
import { variablesOf } from "./consume_exec.ts";
import {
  addClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "./options.ts";
import { printError, printJson, printLine, printRemark } from "./output.ts";
import { requeue } from "./requeue.ts";
import { parseDurationMs, parseWholeNumber } from "./units.ts";

export function workCommand(): AnyCommand {
  return declareWork().action((log: string, _, own) => work(log, own));
}

type WorkValues = OptionsOf<typeof declareWork>;
type WorkCommand = CommandWith<WorkValues>;

function declareWork() {
  const command = verb("work", {
    summary: "run a command for each job of a log: many workers share them",
    examples: [
      "proglog work jobs --exec ./job.sh --workers 8 --by-key",
      "proglog work jobs --queue mail --exec ./mail.sh --max-attempts 10",
      "proglog work jobs.dead --requeue",
    ],
  }).argument("<log>", "its records are the jobs");
  return addClientOptions(command)
    .option(
      "--queue <name>",
      "all workers of a queue share its jobs",
      "workers",
    )
    .addOption(
      new Option(
        "--exec <command>",
        "run it for each job, with the value as its input and PROGLOG_RECORD_KEY, _OFFSET and _ATTEMPT set; 0 means done, anything else failed",
      ).conflicts("requeue"),
    )
    .addOption(
      valueOption(
        "--workers <n>",
        "how many commands run at a time",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000 }),
      ).default(1),
    )
    .option(
      "--by-key",
      "jobs with the same record key run one after another (default: as the queue has it, at first not)",
    )
    .addOption(
      valueOption(
        "--max-attempts <n>",
        "a job that has failed this often goes to the log LOG.dead (default: as the queue has it, at first 5)",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000_000 }),
      ),
    )
    .addOption(
      valueOption(
        "--retry-after <duration>",
        "delay before the second attempt, doubled for each further one (default: as the queue has it, at first 1s)",
        parseDurationMs,
      ),
    )
    .option(
      "--requeue",
      "return the dead letters in this log to the logs that they are from, and end",
      false,
    );
}

async function work(log: string, command: WorkCommand): Promise<void> {
  const options = command.opts();
  if (options.requeue) return await returnLetters(log, command);
  const { exec } = options;
  if (exec === undefined) {
    command.error("--exec is missing: the command that does a job");
  }
  const stop = new AbortController();
  const kill = new AbortController();
  const unlisten = onSignal(["SIGHUP", "SIGINT", "SIGTERM"], () => {
    if (stop.signal.aborted) return kill.abort();
    stop.abort();
    printRemark("waiting for the jobs under way; a second signal ends them");
  });
  try {
    await withClient(
      clientOptionsOf(command),
      (client) =>
        runJobs(client, {
          command: exec,
          work: { ...workOptionsOf(log, options), signal: stop.signal },
          kill: kill.signal,
        }),
    );
  } finally {
    unlisten();
  }
}

function workOptionsOf(
  log: string,
  options: WorkValues,
): WorkOptions {
  const { queue, workers, byKey, maxAttempts, retryAfter } = options;
  return {
    log,
    queue,
    worker: `${hostName()}-${crypto.randomUUID().slice(0, 8)}`,
    concurrency: workers,
    ...(byKey !== undefined && { byKey }),
    ...(maxAttempts !== undefined && { attemptsMax: maxAttempts }),
    ...(retryAfter !== undefined && { retryMs: retryAfter }),
  };
}

interface Running {
  readonly command: string;
  readonly work: WorkOptions;
  /** Ends the commands; their jobs return to the queue untried. */
  readonly kill: AbortSignal;
}

async function runJobs(
  client: ProglogClient,
  { command, work, kill }: Running,
): Promise<void> {
  const jobs = client.work(work);
  const giveBack = () => void jobs.close();
  kill.addEventListener("abort", giveBack, { once: true });
  await jobs.run((job) => runJob(job, { command, kill }));
}

/** Throws where the command fails; the last line of its stderr is the reason. */
async function runJob(
  job: Job,
  { command, kill }: Pick<Running, "command" | "kill">,
): Promise<void> {
  const { offset, key, value, attempt } = job;
  let lastLine = "";
  const code = await runShell(command, {
    input: value,
    env: {
      ...variablesOf({ offset, count: 1, key }),
      PROGLOG_RECORD_ATTEMPT: `${attempt}`,
    },
    onErrorLine: (line) => {
      printError(line);
      if (line.trim() !== "") lastLine = line.trim();
    },
    signal: AbortSignal.any([job.signal, kill]),
  });
  if (code === 0) return;
  const ending = `the command ended with ${code}`;
  if (job.signal.aborted) {
    printRemark(`job ${offset} was lost to another worker, and ${ending}`);
  } else printRemark(`job ${offset} failed in attempt ${attempt}: ${ending}`);
  throw new Error(lastLine || ending);
}

async function returnLetters(log: string, command: WorkCommand): Promise<void> {
  const options = clientOptionsOf(command);
  const counts = await withClient(options, (client) => requeue(client, log));
  if (options.json) printJson({ requeued: Object.fromEntries(counts) });
  else if (counts.size === 0) printLine("no dead letters to return");
  for (const [to, count] of options.json ? [] : counts) {
    printLine(`${count} to ${to}`);
  }
}
