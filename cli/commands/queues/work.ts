/**
 * `proglog work`: a worker that runs a command for each job of a log or a topic. With
 * --requeue, it retries the dead jobs instead (see requeue.ts).
 */
import { isProglogError } from "../../../core/errors.ts";
import {
  addOptions,
  type AnyCommand,
  type CommandWith,
  Option,
  type OptionsOf,
} from "../../options/commander.ts";
import {
  QUEUE_LEASE_MAX_MS,
  QUEUE_LEASE_MIN_MS,
} from "../../../core/limits.ts";
import type {
  ProglogClient,
  TopicWorkOptions,
  Work,
} from "../../../net/client/mod.ts";
import { getHostName } from "../../../net/os/process.ts";
import { withClient } from "../../shared/connection.ts";
import { retryAtStartup } from "../../shared/outages.ts";
import { addRegistryOptions } from "../../options/registry_options.ts";
import type { Schemas } from "../../schemas/types.ts";
import {
  checkOutputSchemas,
  findOutputTarget,
  outputOption,
  withEncoder,
} from "../records/exec_output.ts";
import { RecordDecoder } from "../records/record_decoder.ts";
import { withSchemas } from "../records/registry.ts";
import { schemaOptions } from "../records/schema_options.ts";
import { JobRunner, POSTPONE_EXIT_CODE } from "./job_runner.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
  readClientOptions,
  readReconnectTimeoutMs,
  repeatableOption,
  valueOption,
} from "../../options/options.ts";
import { printJson, printLine, printNotice } from "../../terminal/output.ts";
import {
  logOption,
  partitionOption,
  topicOption,
  unlessPartition,
  usePartitionLog,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import { throwIfAny } from "./left_jobs.ts";
import { settingOptions, toSettings } from "./queue_settings.ts";
import { requeue, requeueTopic } from "./requeue.ts";
import { listenForShutdown } from "../../shared/shutdown.ts";
import {
  type Parsed,
  parseDurationMs,
  parseText,
  parseWholeNumber,
} from "../../text/units.ts";
import {} from "../../../core/text/vocabulary.ts";

/** Creates the `proglog work` command. */
export function workCommand(): AnyCommand {
  return declareWorkCommand().action(async (log, { partition }, cmd) => {
    if (partition !== undefined) await usePartitionLog(cmd);
    await withSchemas(
      cmd,
      (schemas) => work(readSource(log, cmd), cmd, schemas),
    );
  });
}

type WorkValues = OptionsOf<typeof declareWorkCommand>;
type WorkCommand = CommandWith<WorkValues>;

function declareWorkCommand() {
  const command = defineCommand("work", {
    summary:
      "run a command for each job of a queue: several workers can share the jobs",
    notes: `
Commands:
  --exec runs with \`sh -c\`, and the job ends when that shell exits and any
  output that is stored has ended. The last line of its stderr is the reason for
  a failure. In a topic, it also gets PROGLOG_RECORD_TOPIC and _PARTITION. Avoid
  the exit codes 126 and 127, which can mean that the command cannot start: the
  worker then returns the job and exits with 1, as it does if a command fails
  after stdout was closed.

Signals:
  On its first SIGTERM or SIGINT, the worker waits for the running commands. On
  the second it terminates them and returns their jobs, and on the third it
  kills them. Under systemd, set KillMode=mixed, so that only the worker gets
  the signal. \`kill -9\` of a worker leaves its commands running. If a job times
  out or is lost, its process group gets SIGTERM, and SIGKILL after 5 s.`,
    examples: [
      "proglog work jobs --exec ./job.sh --workers 8 --by-key",
      "proglog work jobs --queue mail --exec ./mail.sh --job-timeout 5m",
      "proglog work --topic orders --exec ./job.sh --workers 8",
      "proglog work --topic urgent --fallback bulk --exec ./job.sh",
      "proglog work jobs --exec ./job.sh --to results",
      "proglog work jobs --exec ./job.sh --store-result",
      "proglog work jobs --requeue",
    ],
  }).argument("[queue-topic]", "topic of the jobs, if it has one partition");
  const storeResult = new Option(
    "--store-result",
    "store the stdout of a successful command, up to 256 KiB, as the job's result (see proglog queues show); creates a missing topic",
  ).conflicts(["requeue", "to", "partition"]);
  const fallback = repeatableOption(
    "--fallback <name>",
    "take the jobs of this topic while the earlier ones have none ready; repeat it in order of preference",
    parseText,
  ).conflicts(["requeue", "partition"]);
  const postpone = valueOption(
    "--postpone <duration>",
    `if a command exits with ${POSTPONE_EXIT_CODE}, run its job again after this time without using an attempt`,
    parseDurationMs,
  ).conflicts("requeue");
  const worker = addOptions(addClientOptions(command), settingOptions())
    .addOption(commandLineOnly(logOption()))
    .addOption(
      topicOption("take the jobs of all partitions of this topic", []),
    )
    .addOption(partitionOption())
    .addOption(commandLineOnly(fallback))
    .option(
      "--queue <name>",
      "name of the queue; its workers share the jobs",
      "workers",
    )
    .addOption(
      new Option(
        "--exec <command>",
        "command to run for each job, with the value on stdin and PROGLOG_RECORD_{KEY,OFFSET,JOB_ID,ATTEMPT} set; exit code 0 completes the job, any other fails the attempt",
      ).conflicts("requeue"),
    )
    .addOption(outputOption().conflicts("requeue"))
    .addOption(commandLineOnly(storeResult))
    .addOption(commandLineOnly(postpone))
    .addOption(
      valueOption(
        "--workers <n>",
        "number of commands to run concurrently",
        (text) => parseWholeNumber(text, { min: 1, max: 1_000 }),
      ).default(1),
    )
    .addOption(
      valueOption(
        "--job-timeout <duration>",
        "terminate a command that runs longer, and fail its attempt (default: no limit)",
        parseDurationMs,
      ),
    )
    .addOption(
      valueOption(
        "--lease <duration>",
        "time until other workers get the jobs of an unreachable worker, from 1s to 12h; it does not limit a job's run time (default: 10s)",
        parseLease,
      ),
    )
    .option(
      "--requeue",
      "run the dead jobs of all queues of the topic again, and exit",
      false,
    );
  return addOptions(addRegistryOptions(worker), schemaOptions("with --to: "));
}

/** The log or the topic whose records are the jobs. */
interface Source {
  readonly kind: "log" | "topic";
  readonly name: string;
}

function readSource(
  argument: string | undefined,
  command: WorkCommand,
): Source {
  const { topic, fallback, log = argument } = command.opts();
  if (log !== (argument ?? log)) {
    command.error("specify only one topic");
  }
  if (topic === undefined && log !== undefined) {
    return { kind: fallback === undefined ? "log" : "topic", name: log };
  }
  if (topic !== undefined && log === undefined) {
    return { kind: "topic", name: topic };
  }
  return command.error("specify one topic, as an argument or with --topic");
}

async function work(
  source: Source,
  command: WorkCommand,
  schemas: Schemas | undefined,
): Promise<void> {
  const options = command.opts();
  checkOutputSchemas(command, schemas);
  if (options.requeue) return await runRequeue(source, command);
  const { exec, to, queue, storeResult: storesResults = false } = options;
  const { fallback: fallbackTopics = [] } = options;
  if (exec === undefined) {
    command.error("--exec is required: it is the command to run for each job");
  }
  using shutdown = listenForShutdown({
    signals: ["SIGHUP", "SIGINT", "SIGTERM"],
    runsCommands: true,
  });
  const reconnectTimeoutMs = readReconnectTimeoutMs(command);
  const prepare = <T>(task: (client: ProglogClient) => Promise<T>) =>
    withClient(
      readClientOptions(command),
      (client, onWait) =>
        retryAtStartup(client, () => task(client), {
          signal: shutdown.stop,
          onWait,
          reconnectTimeoutMs,
        }),
    );
  const target = to === undefined
    ? undefined
    : await prepare(async (client) => {
      // Each call warns if the output would return to that source.
      for (const topic of fallbackTopics) {
        await findOutputTarget(client, to, { topic });
      }
      const found = await findOutputTarget(client, to, {
        [source.kind]: source.name,
      });
      return await withEncoder(client, found, { ...options, schemas });
    });
  // A worker that stores results opens its queues as `jobQueue` does, with their topics.
  if (storesResults) {
    for (const topic of [source.name, ...fallbackTopics]) {
      await prepare(async (client) => {
        await warnIfMissing(client, topic);
        await client.queues.open({ topic, queue });
      });
    }
  }
  if (shutdown.stop.aborted) return;
  const runner = new JobRunner({
    command: exec,
    timeoutMs: options.jobTimeout,
    shutdown,
    target,
    decoder: schemas && new RecordDecoder(schemas, source.name),
    storesResults,
    postponeMs: options.postpone,
  });
  const workOptions: TopicWorkOptions = {
    ...toWorkOptions(options),
    ...(storesResults && { encodeResult: (output) => output as Uint8Array }),
    signal: AbortSignal.any([shutdown.stop, runner.failure]),
    mayWaitAtStartup: reconnectTimeoutMs === Infinity,
    onWarning: ({ message }) => printNotice(message),
  };
  const { kind, name } = source;
  const run = (worker: Work) => worker.run((job) => runner.run(job));
  try {
    await withClient(
      readClientOptions(command),
      (client) =>
        kind === "topic"
          ? run(client.topic(name).work({ ...workOptions, fallbackTopics }))
          : withTopicWarning(
            client,
            {
              log: unlessPartition(command, name),
              command: `proglog work --topic ${name}`,
            },
            () => run(client.work({ ...workOptions, log: name })),
          ),
    );
  } finally {
    await runner.waitUntilIdle();
  }
  runner.failure.throwIfAborted();
}

/** Prints a notice if a topic is missing. Only `--store-result` then creates it. */
async function warnIfMissing(
  client: ProglogClient,
  topic: string,
): Promise<void> {
  try {
    await client.logs.describe(topic);
  } catch (error) {
    if (!isProglogError(error)) throw error;
    // The next request reports any other failure.
    if (error.code !== "not_found") return;
    printNotice(
      `topic ${topic} does not exist, so this worker creates it if it may. If it was deleted by mistake, stop this worker, move any new topic aside with \`proglog topics rename\`, and restore the old one`,
    );
  }
}

function parseLease(text: string): Parsed<number> {
  const parsed = parseDurationMs(text);
  if (!parsed.ok) return parsed;
  const isValid = parsed.value >= QUEUE_LEASE_MIN_MS &&
    parsed.value <= QUEUE_LEASE_MAX_MS;
  return isValid
    ? parsed
    : { ok: false, message: `"${text}" is not between 1s and 12h` };
}

function toWorkOptions(
  options: WorkValues,
): TopicWorkOptions {
  const { queue, workers, lease } = options;
  return {
    queue,
    worker: `${getHostName()}-${crypto.randomUUID().slice(0, 8)}`,
    concurrency: workers,
    ...toSettings(options),
    ...(lease !== undefined && { leaseMs: lease }),
  };
}

async function runRequeue(
  { kind, name }: Source,
  command: WorkCommand,
): Promise<void> {
  const options = readClientOptions(command);
  const { counts, problems } = await withClient(
    options,
    (client) =>
      kind === "topic" ? requeueTopic(client, name) : withTopicWarning(
        client,
        {
          log: unlessPartition(command, name),
          command: `proglog work --topic ${name} --requeue`,
        },
        () => requeue(client, [name]),
      ),
  );
  if (options.json) printJson({ requeued: Object.fromEntries(counts) });
  else if (counts.size === 0) printLine("no dead jobs to requeue");
  // Scripts read these lines, so they keep the stored names.
  else for (const [log, count] of counts) printLine(`${count} to ${log}`);
  throwIfAny(problems);
}
