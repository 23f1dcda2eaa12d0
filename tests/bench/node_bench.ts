// deno-lint-ignore-file no-console
/**
 * Benchmarks one node through `proglog cluster bench` and the TypeScript client,
 * with one local agent, mutual TLS and synced writes.
 *
 * Usage: `deno task bench [NAME...]`, where the names are the keys of
 * `BENCHES`. The name `legs` runs legs.ts instead.
 *
 * - `--insecure` disables TLS.
 * - `--quick` shortens the runs.
 * - `--out FILE` saves the results.
 * - `--compare OLD.json` reports changes from saved results.
 * - `--against COMMIT` compares with an earlier commit; see against.ts.
 */
import assert from "node:assert/strict";
import { benchAgainst } from "./against.ts";
import { benchLegs } from "./legs.ts";
import { type Load, runLoad } from "./cli_load.ts";
import { cpus, totalmem } from "node:os";
import { readFileSync } from "node:fs";
import { Workspace } from "../e2e/support/process.ts";
import {
  type Measurement,
  positionalArgs,
  Recorder,
  runNamed,
} from "./results.ts";

interface Row {
  readonly name: string;
  readonly args: readonly string[];
  /** The size of the records. Defaults to 128. */
  readonly sizeBytes?: number;
}

if (positionalArgs(Deno.args).includes("legs")) {
  await benchLegs(Deno.args);
  Deno.exit();
}
if (Deno.args.includes("--against")) {
  await benchAgainst();
  Deno.exit();
}
const recorder = new Recorder(Deno.args);
const isQuick = Deno.args.includes("--quick");
const isInsecure = Deno.args.includes("--insecure");
const RUNS = isQuick ? 1 : 3;
const duration = isQuick ? "2s" : "4s";
const smallRecordCount = isQuick ? "1000000" : "4000000";
const largeRecordCount = isQuick ? "200000" : "600000";
const MILLION = "1000000";
/** How many million records the `long` benchmark produces and consumes. */
const MILLIONS = isQuick ? 3 : 20;

const PRODUCE: readonly Row[] = [1, 64, 256].map((inFlight) => ({
  name: `unary Produce 128 B, ${inFlight} in flight`,
  args: ["produce", "--in-flight", `${inFlight}`, "--duration", duration],
}));
const LATENCY: Row = {
  name: "produce to live consumer, 1,000/s",
  args: ["latency", "--duration", duration],
};

const BENCHES: Record<string, (workspace: Workspace) => Promise<void>> = {
  unary: (workspace) => benchRows(workspace, [...PRODUCE, LATENCY]),
  stream: async (workspace) => {
    await benchStream(workspace, {
      size: "128 B",
      sizeBytes: 128,
      records: smallRecordCount,
    });
    await benchStream(workspace, {
      size: "1 KiB",
      sizeBytes: 1024,
      records: largeRecordCount,
    });
  },
  memory: (workspace) => benchMemory(workspace, 1),
  start: benchStart,
  /** Checks that memory does not grow with traffic. It runs only when named. */
  long: (workspace) => benchMemory(workspace, MILLIONS),
};

console.log(describeSetup());
await runNamed(BENCHES, {
  names: positionalArgs(Deno.args),
  isDefault: (name) => name !== "long",
  run: (bench) => Workspace.use(bench, { commands: "process" }),
});
recorder.printChanges();

async function benchRows(
  workspace: Workspace,
  rows: readonly Row[],
): Promise<void> {
  const agent = await startAgent(workspace, "unary");
  for (const row of rows) {
    await benchRow(workspace, agent.address, row);
  }
  await agent.stop("SIGTERM");
}

/**
 * Measures streaming writes to a new log, and then reads from its beginning.
 */
async function benchStream(
  workspace: Workspace,
  options: { size: string; sizeBytes: number; records: string },
): Promise<void> {
  const { size, sizeBytes, records } = options;
  const agent = await startAgent(workspace, `stream-${sizeBytes}`);
  await benchRow(workspace, agent.address, {
    name: `ProduceStream ${size} records`,
    args: ["stream", "--records", records],
    sizeBytes,
  });
  await benchRow(workspace, agent.address, {
    name: `ConsumeStream ${size} records`,
    args: ["consume", "--records", records],
    sizeBytes,
  });
  await agent.stop("SIGTERM");
}

/**
 * Measures the agent's memory after each million records produced and consumed.
 */
async function benchMemory(
  workspace: Workspace,
  millions: number,
): Promise<void> {
  const agent = await startAgent(workspace, "memory");
  const restMb: number[] = [];
  for (let n = 0; n < millions; n++) {
    for (const command of [["stream"], ["consume", "--offset", `${n}000000`]]) {
      await load(workspace, agent.address, {
        args: [...command, "--records", MILLION],
      });
    }
    restMb.push(readMemoryMb(agent.pid, "VmRSS"));
    const peakMb = readMemoryMb(agent.pid, "VmHWM");
    console.log(
      `after ${n + 1},000,000 records in and out  ${
        restMb[n]
      } MB, at most ${peakMb}`,
    );
    if (n > 0) continue;
    recordMemory("memory after 1,000,000 records in and out", restMb[0]!);
    recordMemory("peak memory", peakMb);
  }
  if (millions > 1) recordMemory("memory after 20,000,000", restMb.at(-1)!);
  await agent.stop("SIGTERM");
}

function recordMemory(name: string, megabytes: number): void {
  const figure = { system: "proglog", unit: "MB", runs: [megabytes] } as const;
  recorder.add({ name: `own client: ${name}`, ...figure });
}

async function benchRow(
  workspace: Workspace,
  address: readonly string[],
  row: Row,
): Promise<void> {
  const runs: Load[] = [];
  for (let n = 0; n < RUNS; n++) {
    runs.push(await load(workspace, address, row));
  }
  report(row.name, runs);
}

function load(
  workspace: Workspace,
  address: readonly string[],
  { args, sizeBytes }: Omit<Row, "name">,
): Promise<Load> {
  const connection = [...address, ...isInsecure ? ["--insecure"] : []];
  return runLoad(workspace, { args, connection, sizeBytes });
}

function report(name: string, runs: readonly Load[]): void {
  const tls = isInsecure ? ", no TLS" : "";
  const add = (suffix: string, unit: Measurement["unit"], values: number[]) =>
    recorder.add({
      name: `own client: ${name}${suffix}${tls}`,
      system: "proglog",
      unit,
      runs: values,
    });
  if (name.includes("1 KiB")) {
    add("", "MB/s", runs.map((run) => run.megabytesPerSecond));
  } else add("", "/s", runs.map((run) => run.recordsPerSecond));
  const latencies = runs.flatMap((run) => run.latency ?? []);
  if (latencies.length > 0) {
    add(", p50", "ms", latencies.map(({ p50Ms }) => p50Ms));
    add(", p99", "ms", latencies.map(({ p99Ms }) => p99Ms));
  }
  const sorted = [...runs].sort((a, b) =>
    a.recordsPerSecond - b.recordsPerSecond
  );
  const middle = sorted[Math.floor(sorted.length / 2)];
  if (middle === undefined) return;
  const rates = sorted.map((run) => Math.round(run.recordsPerSecond));
  const { latency } = middle;
  const times = latency === undefined
    ? ""
    : `  p50 ${latency.p50Ms.toFixed(2)} ms  p99 ${
      latency.p99Ms.toFixed(2)
    } ms`;
  console.log(
    `${name.padEnd(40)} ${
      `${rates[Math.floor(rates.length / 2)]}`.padStart(9)
    }/s` +
      ` ${middle.megabytesPerSecond.toFixed(1).padStart(8)} MB/s` +
      `  (${rates[0]}..${rates.at(-1)})${times}`,
  );
}

/**
 * Measures the time from starting an agent to its first acknowledgement, and
 * its idle memory.
 */
async function benchStart(workspace: Workspace): Promise<void> {
  const tookMs: number[] = [];
  for (let n = 0; n < RUNS; n++) {
    const startedMs = performance.now();
    const agent = await startAgent(workspace, `start-${n}`);
    const { code, stderr } = await workspace.run([
      "produce",
      "x",
      ...(isInsecure ? ["--insecure"] : []),
      ...agent.address,
    ]);
    tookMs.push(Math.round(performance.now() - startedMs));
    assert.equal(code, 0, `the first append failed: ${stderr}`);
    if (n === RUNS - 1) {
      const megabytes = readMemoryMb(agent.pid, "VmRSS");
      console.log(`idle memory  ${megabytes} MB`);
      recordMemory("idle memory", megabytes);
    }
    await agent.stop("SIGTERM");
  }
  recorder.add({
    name: "own client: start to the first acknowledgement",
    system: "proglog",
    unit: "ms",
    runs: tookMs,
  });
  console.log(
    `agent and client start to the first acknowledgement  ${
      tookMs.join(", ")
    } ms`,
  );
}

function startAgent(workspace: Workspace, name: string) {
  return workspace.agent({ name, args: isInsecure ? ["--insecure"] : [] });
}

function readMemoryMb(pid: number, field: "VmRSS" | "VmHWM"): number {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  const line = status.split("\n").find((entry) => entry.startsWith(field));
  const kilobytes = Number(/\d+/.exec(line ?? "")?.[0]);
  return Math.round(kilobytes / 1024);
}

function describeSetup(): string {
  const { deno, v8 } = Deno.version;
  return `${Deno.build.target}, ${cpus().length} CPUs (${cpus()[0]?.model}), ` +
    `${Math.round(totalmem() / 2 ** 30)} GiB, Deno ${deno}, V8 ${v8}, ` +
    `${isInsecure ? "no TLS" : "mutual TLS"}, ${RUNS} runs, median (range)`;
}
