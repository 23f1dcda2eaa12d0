/**
 * `proglog bench`: puts a bounded load on a running agent and prints a table. What
 * it appends is in a log of its own, which goes at the end.
 */
import type { AnyCommand } from "./commander.ts";
import type { ProglogClient } from "../net/client/mod.ts";
import {
  loadConsume,
  type LoadEnvironment,
  loadFailover,
  loadLatency,
  loadProduce,
  type LoadResult,
  loadStream,
} from "../net/load/load.ts";
import { createClock, createScheduler } from "../net/os/clock.ts";
import type { LatencySummary } from "../net/load/latencies.ts";
import { withClient } from "./connection.ts";
import {
  addClientOptions,
  clientOptionsOf,
  valueOption,
  verb,
} from "./options.ts";
import { EXIT, plainJson, printJson, printLine } from "./output.ts";
import { Progress } from "./progress.ts";
import { parseDurationMs, parseSizeBytes, parseWholeNumber } from "./units.ts";
import { ProglogError } from "../core/errors.ts";
import { exitProcess, onSignal } from "../net/os/process.ts";

type Values = Record<string, number>;

interface Workload {
  readonly name: string;
  readonly summary: string;
  readonly appends: boolean;
  readonly options: readonly OptionName[];
  readonly run: (
    env: LoadEnvironment,
    values: Values,
  ) => Promise<LoadResult>;
}

const count = (text: string) => parseWholeNumber(text, { min: 1, max: 1e9 });

const OPTIONS = {
  size: ["--size <bytes>", "bytes of a record", parseSizeBytes, 128],
  inFlight: ["--in-flight <n>", "requests at a time", count, 64],
  duration: ["--duration <time>", "how long", parseDurationMs, 5_000, "5s"],
  records: ["--records <n>", "how many records", count, 1_000_000],
  batch: ["--batch <n>", "records a request", count, 1_000],
  rate: ["--rate <n>", "records a second", count, 1_000],
  offset: [
    "--offset <n>",
    "first offset",
    (text: string) => parseWholeNumber(text, { min: 0, max: 2 ** 53 - 1 }),
    0,
  ],
} as const;

type OptionName = keyof typeof OPTIONS;

const WORKLOADS: readonly Workload[] = [
  {
    name: "produce",
    summary: "one record in each request (unary)",
    appends: true,
    options: ["size", "inFlight", "duration"],
    run: (env, { size = 0, inFlight = 0, duration = 0 }) =>
      loadProduce(env, { sizeBytes: size, inFlight, durationMs: duration }),
  },
  {
    name: "stream",
    summary: "pipelined batches",
    appends: true,
    options: ["size", "records", "batch"],
    run: (env, { size = 0, records = 0, batch = 0 }) =>
      loadStream(env, { sizeBytes: size, records, batchCount: batch }),
  },
  {
    name: "consume",
    summary: "read records from an offset on",
    appends: false,
    options: ["offset", "records"],
    run: (env, { offset = 0, records = 0 }) =>
      loadConsume(env, { offset, records }),
  },
  {
    name: "latency",
    summary: "from a producer to a live consumer, at a fixed rate",
    appends: true,
    options: ["size", "rate", "duration"],
    run: (env, { size = 0, rate = 0, duration = 0 }) =>
      loadLatency(env, {
        sizeBytes: size,
        ratePerSecond: rate,
        durationMs: duration,
      }),
  },
];

export function benchCommand(): AnyCommand {
  const bench = verb("bench", {
    summary: "measure a running agent; uses a temporary log",
    examples: [
      "proglog bench produce --in-flight 64",
      "proglog bench stream --size 1KiB --records 500000",
      "proglog bench consume --log orders",
    ],
  });
  for (const workload of WORKLOADS) bench.addCommand(workloadCommand(workload));
  return bench.addCommand(failoverCommand());
}

function workloadCommand(workload: Workload): AnyCommand {
  const command = verb(workload.name, {
    summary: workload.summary,
    examples: [`proglog bench ${workload.name}`],
  });
  addClientOptions(command);
  for (const name of workload.options) {
    const [flags, description, parse, fallback, shown] = OPTIONS[name];
    command.addOption(
      valueOption(flags, description, parse).default(fallback, shown),
    );
  }
  if (workload.appends) addLogOptions(command);
  else command.option("--log <name>", "log to read", "default");
  return command.action(async (_, own: AnyCommand) => {
    const options = clientOptionsOf(own);
    const [result, about] = await withClient(
      options,
      async (client) => [
        await inLog(
          client,
          own,
          (log) => measure({ client, log }, workload, own.opts()),
        ),
        await measuredWith(client),
      ],
    );
    if (options.json) {
      return printJson(plainJson({ workload: workload.name, ...result }));
    }
    for (const line of [about, ...table(result)]) printLine(line);
  });
}

/** "measured  3 agents of version 0.2.0, fsync always, TLS" */
async function measuredWith(client: ProglogClient): Promise<string> {
  const { version, fsync, tls } = await client.status();
  const { length: count } = await client.servers();
  const agents = count === 1 ? "1 agent" : `${count} agents`;
  return `measured   ${agents} of version ${version}, fsync ${fsync}, ${
    tls ? "TLS" : "no TLS"
  }`;
}

function failoverCommand(): AnyCommand {
  const command = verb("failover", {
    summary: "the longest gap between acknowledgements while something fails",
    examples: ["proglog bench failover --duration 10s"],
  });
  const [flags, description, parse] = OPTIONS.duration;
  return addLogOptions(addClientOptions(command))
    .addOption(valueOption(flags, description, parse).default(6_000, "6s"))
    .action(async (_, own: AnyCommand) => {
      const options = clientOptionsOf(own);
      const result = await withClient(
        options,
        (client) =>
          inLog(client, own, (log) =>
            loadFailover({
              client,
              log,
              clock: createClock(),
              scheduler: createScheduler(),
              onProgress: () => undefined,
            }, { durationMs: own.opts()["duration"] })),
      );
      if (options.json) {
        return printJson(plainJson({ workload: "failover", ...result }));
      }
      printLine(`acknowledged  ${result.acknowledged}`);
      printLine(`longest gap   ${result.gapMs.toFixed(0)} ms`);
    });
}

async function measure(
  place: Pick<LoadEnvironment, "client" | "log">,
  workload: Workload,
  values: Values,
): Promise<LoadResult> {
  const progress = new Progress("records", values["records"]);
  try {
    return await workload.run({
      ...place,
      clock: createClock(),
      scheduler: createScheduler(),
      onProgress: (records) => progress.add(records),
    }, values);
  } finally {
    progress.stop();
  }
}

function table(result: LoadResult): string[] {
  const { latency, acknowledged } = result;
  const lines = [
    `records    ${result.records} in ${result.seconds.toFixed(2)} s`,
    `rate       ${Math.round(result.recordsPerSecond)} records/s, ${
      result.megabytesPerSecond.toFixed(1)
    } MB/s`,
  ];
  if (latency === undefined) return lines;
  lines.push("latency ms         p50       p99     p99.9       max");
  if (acknowledged === undefined) return [...lines, latencyRow("", latency)];
  return [
    ...lines,
    latencyRow("acknowledged", acknowledged),
    latencyRow("consumed", latency),
  ];
}

function latencyRow(name: string, latency: LatencySummary): string {
  const { p50Ms, p99Ms, p999Ms, maxMs } = latency;
  const cells = [p50Ms, p99Ms, p999Ms, maxMs].map((value) =>
    value.toFixed(3).padStart(9)
  );
  return `${name.padEnd(12)} ${cells.join(" ")}`;
}

/**
 * The log that a load of `proglog bench` is appended to: one of its own that goes
 * at the end, whatever that is, or a named one.
 */
function addLogOptions(command: AnyCommand): AnyCommand {
  return command
    .option(
      "--log <name>",
      "append to this log and keep the records (default: a temporary log)",
    )
    .option("--yes", "with --log: also if the log has records", false);
}

/** Runs in a new log, or in the log that the command names. */
async function inLog<T>(
  client: ProglogClient,
  command: AnyCommand,
  use: (log: string) => Promise<T>,
): Promise<T> {
  const { log: named, yes } = command.opts();
  if (named !== undefined) {
    if (yes === false) await refuseRecords(client, named);
    return await use(named);
  }
  const log = `bench-${crypto.randomUUID().slice(0, 8)}`;
  await client.logs.create(log);
  const unlisten = onSignal(["SIGINT", "SIGTERM"], async () => {
    await client.logs.delete(log).finally(() => exitProcess(EXIT.failed));
  });
  try {
    return await use(log);
  } finally {
    unlisten();
    await client.logs.delete(log);
  }
}

/** Consumers of the log would read what a load appends, for good. */
async function refuseRecords(
  client: ProglogClient,
  log: string,
): Promise<void> {
  const { lowestOffset, nextOffset } = await client.logs.describe(log);
  if (nextOffset === lowestOffset) return;
  throw new ProglogError(
    "already_exists",
    `Cannot run a load that appends to ${log}: it has records from offset ${lowestOffset} on`,
    { details: { kind: "bench" } },
  );
}
