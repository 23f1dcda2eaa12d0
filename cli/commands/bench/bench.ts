/**
 * `proglog cluster bench`: runs a bounded workload against a running cluster and prints
 * throughput and latency. By default it appends to a temporary log, which is
 * deleted afterwards.
 */
import {
  addOptions,
  type AnyCommand,
  Command,
  type CommandWith,
  type OptionsOf,
} from "../../options/commander.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  benchmarkConsume,
  benchmarkFailover,
  benchmarkLatency,
  benchmarkProduce,
  benchmarkStream,
  type LoadEnvironment,
  type LoadResult,
} from "./load.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import type { LatencySummary } from "./latencies.ts";
import {
  logOption,
  partitionOption,
  topicOption,
  unlessPartition,
  usePartitionLog,
  withTopicWarning,
} from "../../shared/topic_option.ts";
import { withClient } from "../../shared/connection.ts";
import {
  addClientOptions,
  type ClientValues,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../../options/options.ts";
import {
  EXIT,
  printJson,
  printLine,
  toPlainJson,
} from "../../terminal/output.ts";
import { Progress } from "../../terminal/progress.ts";
import {
  parseDurationMs,
  parseSizeBytes,
  parseWholeNumber,
} from "../../text/units.ts";
import { ProglogError } from "../../../core/errors.ts";
import { exitProcess, onSignal } from "../../../net/os/process.ts";

/** A command with the client options, --topic and, if it appends, --yes. */
type BenchCommand = CommandWith<
  ClientValues & Partial<OptionsOf<typeof targetLogOptions>>
>;

interface Workload {
  /** The number of records, if it is known in advance. */
  readonly recordCount?: number;
  readonly run: (env: LoadEnvironment) => Promise<LoadResult>;
}

/** Creates the `proglog cluster bench` command. */
export function benchCommand(): AnyCommand {
  return defineCommand("bench", {
    summary: "benchmark a running cluster; uses a temporary topic",
    examples: [
      "proglog cluster bench produce --in-flight 64",
      "proglog cluster bench stream --size 1KiB --records 500000",
      "proglog cluster bench consume --topic orders",
    ],
  })
    .addCommand(produceCommand())
    .addCommand(streamCommand())
    .addCommand(consumeCommand())
    .addCommand(latencyCommand())
    .addCommand(failoverCommand());
}

function produceCommand(): AnyCommand {
  const command = defineWorkloadCommand(
    "produce",
    "measure unary appends of one record per request",
  )
    .addOption(sizeOption())
    .addOption(
      countOption("--in-flight <n>", "number of concurrent requests").default(
        64,
      ),
    )
    .addOption(durationOption());
  return addOptions(command, targetLogOptions()).action((
    { size, inFlight, duration },
    cmd,
  ) =>
    runWorkload(cmd, {
      run: (env) =>
        benchmarkProduce(env, {
          sizeBytes: size,
          inFlight,
          durationMs: duration,
        }),
    })
  );
}

function streamCommand(): AnyCommand {
  const command = defineWorkloadCommand(
    "stream",
    "measure pipelined appends of batches",
  )
    .addOption(sizeOption())
    .addOption(recordsOption())
    .addOption(
      countOption("--batch <n>", "records per request").default(1_000),
    );
  return addOptions(command, targetLogOptions()).action((
    { size, records, batch },
    cmd,
  ) =>
    runWorkload(cmd, {
      recordCount: records,
      run: (env) =>
        benchmarkStream(env, {
          sizeBytes: size,
          records,
          recordsPerBatch: batch,
        }),
    })
  );
}

function consumeCommand(): AnyCommand {
  return defineWorkloadCommand("consume", "measure reading from an offset")
    .addOption(
      valueOption(
        "--offset <n>",
        "first offset",
        (text) => parseWholeNumber(text, { min: 0, max: 2 ** 53 - 1 }),
      ).default(0),
    )
    .addOption(recordsOption())
    .addOption(logOption().default("default"))
    .addOption(topicOption('topic to read (default: "default")'))
    .addOption(partitionOption())
    .action(({ offset, records }, cmd) =>
      runWorkload(cmd, {
        recordCount: records,
        run: (env) => benchmarkConsume(env, { offset, records }),
      })
    );
}

function latencyCommand(): AnyCommand {
  const summary =
    "measure the latency from producer to consumer at a fixed rate";
  const command = defineWorkloadCommand("latency", summary)
    .addOption(sizeOption())
    .addOption(countOption("--rate <n>", "records per second").default(1_000))
    .addOption(durationOption());
  return addOptions(command, targetLogOptions()).action((
    { size, rate, duration },
    cmd,
  ) =>
    runWorkload(cmd, {
      run: (env) =>
        benchmarkLatency(env, {
          sizeBytes: size,
          ratePerSecond: rate,
          durationMs: duration,
        }),
    })
  );
}

function defineWorkloadCommand(name: string, summary: string) {
  const examples = [`proglog cluster bench ${name}`];
  return addClientOptions(defineCommand(name, { summary, examples }));
}

function countOption<Flags extends string>(flags: Flags, description: string) {
  return valueOption(
    flags,
    description,
    (text) => parseWholeNumber(text, { min: 1, max: 1e9 }),
  );
}

function sizeOption() {
  return valueOption("--size <bytes>", "size of each record", parseSizeBytes)
    .default(128);
}

function recordsOption() {
  return countOption("--records <n>", "number of records").default(1_000_000);
}

function durationOption() {
  return valueOption("--duration <time>", "how long to run", parseDurationMs)
    .default(5_000, "5s");
}

async function runWorkload(
  command: BenchCommand,
  workload: Workload,
): Promise<void> {
  const options = readClientOptions(command);
  const [result, setup] = await withClient(
    options,
    async (client) => [
      await withBenchLog(
        client,
        command,
        (log) => measure({ client, log }, workload),
      ),
      await describeSetup(client),
    ],
  );
  if (options.json) {
    return printJson(toPlainJson({ workload: command.name(), ...result }));
  }
  for (const line of [setup, ...formatResult(result)]) printLine(line);
}

/**
 * Returns a line that describes the cluster, such as "measured   3 nodes of
 * version 1.2.3, fsync always, TLS".
 */
async function describeSetup(client: ProglogClient): Promise<string> {
  const { version, fsync, tls } = await client.status();
  const { length: count } = await client.servers();
  const nodes = count === 1 ? "1 node" : `${count} nodes`;
  return `measured   ${nodes} of version ${version}, fsync ${fsync}, ${
    tls ? "TLS" : "no TLS"
  }`;
}

function failoverCommand(): AnyCommand {
  const command = defineCommand("failover", {
    summary:
      "measure the longest gap between acknowledgements during a failure",
    examples: ["proglog cluster bench failover --duration 10s"],
  });
  return addOptions(addClientOptions(command), targetLogOptions())
    .addOption(durationOption().default(6_000, "6s"))
    .action(async (_, cmd) => {
      const options = readClientOptions(cmd);
      const result = await withClient(
        options,
        (client) =>
          withBenchLog(
            client,
            cmd,
            (log) =>
              benchmarkFailover(
                {
                  client,
                  log,
                  clock: createClock(),
                  scheduler: createScheduler(),
                  onProgress: () => undefined,
                },
                { durationMs: cmd.opts().duration },
              ),
          ),
      );
      if (options.json) {
        return printJson(toPlainJson({ workload: "failover", ...result }));
      }
      printLine(`acknowledged  ${result.acknowledged}`);
      printLine(`longest gap   ${result.gapMs.toFixed(0)} ms`);
    });
}

async function measure(
  target: Pick<LoadEnvironment, "client" | "log">,
  workload: Workload,
): Promise<LoadResult> {
  const progress = new Progress("records", workload.recordCount);
  try {
    return await workload.run({
      ...target,
      clock: createClock(),
      scheduler: createScheduler(),
      onProgress: (records) => progress.add(records),
    });
  } finally {
    progress.stop();
  }
}

function formatResult(result: LoadResult): string[] {
  const { latency, acknowledged } = result;
  const lines = [
    `records    ${result.records} in ${result.seconds.toFixed(2)} s`,
    `rate       ${Math.round(result.recordsPerSecond)} records/s, ${
      result.megabytesPerSecond.toFixed(1)
    } MB/s`,
  ];
  if (latency === undefined) return lines;
  lines.push("latency ms         p50       p99     p99.9       max");
  if (acknowledged === undefined) {
    return [...lines, formatLatencyRow("", latency)];
  }
  return [
    ...lines,
    formatLatencyRow("acknowledged", acknowledged),
    formatLatencyRow("consumed", latency),
  ];
}

function formatLatencyRow(name: string, latency: LatencySummary): string {
  const { p50Ms, p99Ms, p999Ms, maxMs } = latency;
  const cells = [p50Ms, p99Ms, p999Ms, maxMs].map((value) =>
    value.toFixed(3).padStart(9)
  );
  return `${name.padEnd(12)} ${cells.join(" ")}`;
}

/** Declares the options that select the log which a workload appends to. */
function targetLogOptions() {
  return new Command()
    .addOption(logOption())
    .addOption(topicOption("append to this topic instead of a temporary one"))
    .addOption(partitionOption())
    .option(
      "--yes",
      "with --topic: append even if it already has records",
      false,
    );
}

/**
 * Calls `use` with the log given by --topic, or with a temporary log that is
 * deleted afterwards, even on a signal.
 */
async function withBenchLog<T>(
  client: ProglogClient,
  command: BenchCommand,
  use: (log: string) => Promise<T>,
): Promise<T> {
  await usePartitionLog(command);
  const { log: requestedLog, yes } = command.opts();
  if (requestedLog !== undefined) {
    if (yes === false) await requireEmptyLog(client, requestedLog);
    const advice = {
      log: unlessPartition(command, requestedLog),
      command:
        `proglog cluster bench ${command.name()} --topic ${requestedLog} -p 1`,
      purpose: "to measure another",
    };
    return await withTopicWarning(client, advice, () => use(requestedLog));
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

/**
 * Throws if the log has records: it is probably in use, and its consumers would
 * receive the benchmark's data.
 */
async function requireEmptyLog(
  client: ProglogClient,
  log: string,
): Promise<void> {
  const { lowestOffset, nextOffset } = await client.logs.describe(log);
  if (nextOffset === lowestOffset) return;
  throw new ProglogError(
    "already_exists",
    `Cannot run a benchmark that appends to ${log}: it already has records, starting at offset ${lowestOffset}`,
    { details: { kind: "bench" } },
  );
}
