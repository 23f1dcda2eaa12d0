/**
 * Compares `proglog copy` with MirrorMaker, from a broker of Apache Kafka to one agent:
 * `deno task bench migration [ROW...] [--scale F] [--rounds N]`.
 *
 * It needs Linux, a JDK, Maven, gcc and librdkafka 2.2 or later. It compiles this tree
 * unless `PROGLOG_BIN` names an executable.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../net/client/connect.ts";
import { compile } from "../../scripts/release/compile.ts";
import type { AgentProcess } from "../e2e/support/process.ts";
import { mirrorMakerJars } from "../interop/jvm/maven.ts";
import { FULL_BATCHES } from "./compare/kafka_rows.ts";
import { runGoalTable } from "./goal_table.ts";
import { median } from "./results.ts";
import { Daemon } from "./rig/processes.ts";
import {
  compareValues,
  formatNumber,
  MB,
  type RowContext,
} from "./storage/row.ts";
import { getJavaArguments, openKafka } from "./versus_kafka/apache_kafka.ts";
import {
  type Broker,
  type LoadOptions,
  LZ4,
  startProglog,
  toBroker,
  Topic,
} from "./versus_kafka/brokers.ts";

/** The number of records of a row. Each has 1 KiB. */
const RECORD_COUNT = 400_000;
const ROUNDS_DEFAULT = 3;
const POLL_MS = 50;
const HANG_TIMEOUT_MS = 300_000;
const EXAMPLE = new URL("../../examples/kafka/mm2.properties", import.meta.url);
/** The changes to the example that make MirrorMaker faster. */
const TUNING = [
  "offset.lag.max = 100000",
  "sync.group.offsets.enabled = false",
  "proglog.producer.batch.size = 1000000",
  "proglog.producer.linger.ms = 10",
];

await using stack = new AsyncDisposableStack();
const executable = await getExecutable();
const kafka = stack.use(await openKafka(undefined));
const source = toBroker({ "bootstrap.servers": kafka.address });
await runGoalTable({
  task: "bench migration",
  operandTitles: ["proglog copy", "MirrorMaker"],
  flags: { rounds: "N" },
  rows: {
    "plain": (context) => compareRates(context, "random bytes", {}),
    "lz4": (context) => compareRates(context, "JSON with LZ4", LZ4),
    "memory": measureMemory,
  },
});

async function getExecutable(): Promise<string> {
  const prebuilt = Deno.env.get("PROGLOG_BIN");
  if (prebuilt !== undefined) return resolve(prebuilt);
  const directory = stack.adopt(
    await Deno.makeTempDir({ prefix: "proglog-bench-" }),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const output = join(directory, "proglog");
  await compile({ output });
  return output;
}

/**
 * Alternates both programs on one topic. The copy's time runs from the start of its
 * process. MirrorMaker's time covers only the last three quarters of the records, which
 * excludes the start of its JVM and most of its warm-up.
 */
async function compareRates(
  context: RowContext,
  values: string,
  options: LoadOptions,
): Promise<void> {
  const count = Math.ceil(RECORD_COUNT * context.scale);
  const load = { ...options, ...FULL_BATCHES, partitions: 16, count };
  await using topic = await Topic.create(source, load);
  await topic.run("write");
  const rates = { copied: [], verified: [], mirrored: [] };
  const rounds = Number(context.flags["rounds"] ?? ROUNDS_DEFAULT);
  for (let round = 0; round < rounds; round++) {
    await withTarget(context, [topic], async ({ agent }) => {
      const startMs = performance.now();
      const copy = runCopy(context, agent, topic.name);
      const endMs = copy.then(() => performance.now());
      const samples = await watchTopic(agent, topic, count, copy);
      rates.copied.push(count / (samples.at(-1)!.ms - startMs) * 1_000);
      rates.verified.push(count / (await endMs - startMs) * 1_000);
    });
    await withTarget(context, [topic], async ({ agent, broker }) => {
      const mirror = startMirrorMaker(context, broker, topic, options);
      const samples = await watchTopic(agent, topic, count, mirror)
        .finally(() => mirror.stop());
      const first = samples.find((sample) => sample.count >= count / 4)!;
      assert.ok(first.count < count, "the scale is too small for MirrorMaker");
      const ms = samples.at(-1)!.ms - first.ms;
      rates.mirrored.push((count - first.count) / ms * 1_000);
    });
  }
  const times = { copied: "its last record", verified: "its verdict" };
  for (const [name, end] of Object.entries(times)) {
    context.report({
      work: `${formatNumber(count)} records of ${values}, until ${end}`,
      ...compareValues([median(rates[name]), median(rates.mirrored)], "/s"),
      goal: name === "copied" ? ["at least", 1] : undefined,
    });
  }
}

/** Measures the peak resident memory of a copy of 2,000 partitions, with its verdict. */
async function measureMemory(context: RowContext): Promise<void> {
  const partitions = Math.ceil(200 * context.scale);
  const count = Math.ceil(RECORD_COUNT / 10 * context.scale);
  const topics: Topic[] = [];
  await using cleanup = new AsyncDisposableStack();
  while (topics.length < 10) {
    const load = { ...FULL_BATCHES, partitions, count };
    topics.push(cleanup.use(await Topic.create(source, load)));
    await topics.at(-1)!.run("write");
  }
  await withTarget(context, topics, async ({ agent }) => {
    const peakBytes = await runCopy(context, agent, "proglog-bench-*");
    context.report({
      work: `the copy's peak memory with ${
        formatNumber(10 * partitions)
      } partitions`,
      value: peakBytes / MB,
      unit: "MB",
      goal: ["at most", 300],
    });
  });
}

/** Runs `work` with a new agent, and then reads and verifies the topics on that agent. */
async function withTarget(
  { workspace }: RowContext,
  topics: readonly Topic[],
  work: (target: { agent: AgentProcess; broker: Broker }) => Promise<void>,
): Promise<void> {
  const dataDirectory = workspace.path("target");
  const program = [executable];
  const target = await startProglog(workspace, { dataDirectory, program });
  await work(target);
  for (const topic of topics) await topic.run("read", target.broker);
  await target.agent.stop("SIGKILL");
  await Deno.remove(dataDirectory, { recursive: true });
}

/** Runs `proglog copy` to its end, and returns its peak resident memory in bytes. */
async function runCopy(
  { workspace }: RowContext,
  agent: AgentProcess,
  pattern: string,
): Promise<number> {
  const from = `kafka://${kafka.address}/${pattern}`;
  const child = workspace.spawn(
    ["copy", "--from", from, "--insecure", ...agent.address],
    { program: [executable] },
  );
  let peakKib = 0;
  const timer = setInterval(() => {
    peakKib = Math.max(peakKib, readPeakKib(child.pid));
  }, POLL_MS);
  const { success, stdout, stderr } = await child.output();
  clearInterval(timer);
  const text = new TextDecoder();
  assert.ok(success, text.decode(stdout) + text.decode(stderr));
  return peakKib * 1024;
}

/** Returns the peak resident memory of a process, or 0 if it has exited. */
function readPeakKib(pid: number): number {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "utf8");
    return Number(/^VmHWM:\s+(\d+)/m.exec(status)?.[1] ?? 0);
  } catch (error) {
    if (["ENOENT", "ESRCH"].includes(error.code)) return 0;
    throw error;
  }
}

function startMirrorMaker(
  { workspace }: RowContext,
  target: Broker,
  topic: Topic,
  options: LoadOptions,
): Daemon {
  const { isMet, remedy, classPath } = mirrorMakerJars();
  assert.ok(isMet, `Cannot install MirrorMaker, which needs: ${remedy}`);
  const file = workspace.path("mm2.properties");
  // A later line replaces an earlier one.
  const lines = [
    readFileSync(EXAMPLE, "utf8").replace(/^proglog\.(ssl|security).*/gm, ""),
    `kafka.bootstrap.servers = ${kafka.address}`,
    `proglog.bootstrap.servers = ${target["client.bootstrap.servers"]}`,
    `topics = ${topic.name}`,
    `proglog.producer.compression.type = ${
      options["client.compression.type"] ?? "none"
    }`,
    ...TUNING,
  ];
  Deno.writeTextFileSync(file, lines.join("\n"));
  return new Daemon([
    "java",
    ...getJavaArguments("1G", classPath),
    "org.apache.kafka.connect.mirror.MirrorMaker",
    file,
  ], { logPath: workspace.path("mirror.log") });
}

/** Samples the number of a topic's records until it is `total`, or the writer fails. */
async function watchTopic(
  agent: AgentProcess,
  topic: Topic,
  total: number,
  writer: Daemon | Promise<unknown>,
): Promise<{ ms: number; count: number }[]> {
  const addrs = [`${agent.host}:${agent.rpcPort}`];
  await using client = createClient({ addrs });
  const deadlineMs = performance.now() + HANG_TIMEOUT_MS;
  const samples = [];
  while (samples.at(-1)?.count !== total) {
    if (writer instanceof Daemon) writer.assertRunning();
    else await Promise.race([writer, undefined]);
    assert.ok(performance.now() < deadlineMs, "the copy has not ended");
    await sleep(POLL_MS);
    const count = await client.topics.describe(topic.name).then(
      ({ recordCount }) => recordCount,
      (error) => error.code === "not_found" ? 0 : Promise.reject(error),
    );
    samples.push({ ms: performance.now(), count });
  }
  return samples;
}
