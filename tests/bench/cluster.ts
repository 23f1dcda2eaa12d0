// deno-lint-ignore-file no-console
/**
 * Benchmarks a local three-node cluster with mutual TLS and synced writes:
 * throughput, latency, failover, catch-up and idle CPU use.
 *
 * Usage: `deno task bench:cluster [--quick] [NAME...]`, where the names are the
 * keys of `BENCHMARKS`. "consume" reads the records that "stream" writes.
 */
import assert from "node:assert/strict";
import {
  describeLog,
  type Latency,
  type Load,
  runJson,
  runLoad,
} from "./cli_load.ts";
import { readFileSync } from "node:fs";
import { Cluster } from "../e2e/support/cluster.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import {
  type Measurement,
  positionalArgs,
  Recorder,
  runNamed,
} from "./results.ts";

const recorder = new Recorder(Deno.args);
const isQuick = Deno.args.includes("--quick");
const RUNS = isQuick ? 1 : 3;
const FAILOVERS = isQuick ? 5 : 20;
/**
 * The number of 1 KiB records that the follower misses in the catch-up
 * benchmark.
 */
const CATCH_UP_RECORDS = isQuick ? 100_000 : 1_048_576;
/**
 * Maximum lag at which a follower counts as caught up while writes continue.
 */
const LAG_MAX_RECORDS = 1_000;
const CATCH_UP_MAX_MS = 120_000;
const IDLE_SECONDS = 20;
const TICKS_PER_SECOND = 100;

const BENCHMARKS: Record<string, (cluster: Cluster) => Promise<void>> = {
  unary: (cluster) =>
    benchLoad(cluster, "unary Produce 128 B, 64 in flight, three nodes", [
      "produce",
      "--in-flight",
      "64",
      "--duration",
      "4s",
    ]),
  stream: async (cluster) => {
    const [small, large] = isQuick
      ? ["300000", "50000"]
      : ["1500000", "200000"];
    await benchLoad(cluster, "ProduceStream 128 B, three nodes", [
      "stream",
      "--records",
      small,
    ]);
    await benchLoad(cluster, "ProduceStream 1 KiB, three nodes", [
      "stream",
      "--records",
      large,
    ], { sizeBytes: 1024 });
  },
  consume: async (cluster) => {
    const records = isQuick ? "300000" : "1500000";
    const [follower = ""] = cluster.others(await cluster.leader());
    await benchLoad(cluster, "ConsumeStream 128 B from a follower", [
      "consume",
      "--records",
      records,
    ], { connection: cluster.agent(follower).address });
  },
  latency: (cluster) =>
    benchLoad(cluster, "produce to live consumer, 1,000/s, three nodes", [
      "latency",
      "--duration",
      "5s",
    ]),
  idle: benchIdle,
  failover: benchFailover,
  "catch-up": benchCatchUp,
};

function record(name: string, unit: Measurement["unit"], runs: number[]): void {
  const system = "proglog, three nodes";
  recorder.add({ name: `own client: ${name}`, system, unit, runs });
}

/** Runs one workload `RUNS` times, then records and prints the results. */
async function benchLoad(
  cluster: Cluster,
  name: string,
  args: readonly string[],
  { connection = cluster.addresses, sizeBytes }: {
    readonly connection?: readonly string[];
    readonly sizeBytes?: number;
  } = {},
): Promise<void> {
  const runs: Load[] = [];
  for (let n = 0; n < RUNS; n++) {
    runs.push(
      await runLoad(cluster.workspace, { args, connection, sizeBytes }),
    );
  }
  if (name.includes("1 KiB")) {
    record(name, "MB/s", runs.map((run) => run.megabytesPerSecond));
  } else record(name, "/s", runs.map((run) => run.recordsPerSecond));
  const latencies = runs.flatMap((run) => run.latency ?? []);
  if (latencies.length > 0) {
    record(`${name}, p50`, "ms", latencies.map(({ p50Ms }) => p50Ms));
    record(`${name}, p99`, "ms", latencies.map(({ p99Ms }) => p99Ms));
  }
  runs.sort((a, b) => a.recordsPerSecond - b.recordsPerSecond);
  const rates = runs.map((run) => Math.round(run.recordsPerSecond));
  const middle = runs[Math.floor(runs.length / 2)];
  const times = middle?.latency === undefined
    ? ""
    : `  ${formatLatency(middle.latency)}`;
  console.log(
    `${name.padEnd(36)} ${rates[Math.floor(runs.length / 2)]}/s (${
      rates.join(", ")
    })  ${middle?.megabytesPerSecond.toFixed(1)} MB/s${times}`,
  );
}

/** Measures the CPU use of each idle agent. */
async function benchIdle(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  const agents = cluster.names.map((name) => cluster.agent(name));
  const before = agents.map(({ pid }) => cpuSeconds(pid));
  await new Promise((resolve) => setTimeout(resolve, IDLE_SECONDS * 1000));
  const shares = agents.map(({ pid }, n) => {
    const usedSeconds = cpuSeconds(pid) - (before[n] ?? 0);
    const isLeader = cluster.names[n] === leader ? " (leader)" : "";
    return `${(usedSeconds / IDLE_SECONDS * 100).toFixed(2)}${isLeader}`;
  });
  record("idle CPU per node", "% of a core", shares.map(parseFloat));
  console.log(`idle CPU per node, % of a core: ${shares.join(", ")}`);
}

/**
 * Measures the longest gap between a client's acknowledgements when the leader
 * is killed.
 */
async function benchFailover(cluster: Cluster): Promise<void> {
  const gapsMs: number[] = [];
  for (let n = 0; n < FAILOVERS; n++) {
    const leader = await cluster.leader();
    const before = await describeLog(cluster.workspace, cluster.addresses);
    const running = runJson<Record<"gapMs" | "acknowledged", number>>(
      cluster.workspace,
      [
        "cluster",
        "bench",
        "failover",
        "--timeout",
        "20s",
        ...cluster.addresses,
      ],
    );
    await new Promise((resolve) => setTimeout(resolve, 1_500));
    await cluster.agent(leader).stop("SIGKILL");
    const { gapMs, acknowledged } = await running;
    gapsMs.push(Math.round(gapMs));
    await cluster.launch(leader);
    await cluster.untilVoters(cluster.names);
    const after = await describeLog(cluster.workspace, cluster.addresses);
    assert.equal(
      after.records - before.records,
      acknowledged,
      "records stored",
    );
  }
  record("kill -9 of the leader, longest gap", "ms", gapsMs);
  gapsMs.sort((a, b) => a - b);
  console.log(
    `kill -9 of the leader, longest gap between acknowledgements: median ${
      gapsMs[Math.floor(gapsMs.length / 2)]
    } ms, worst ${gapsMs.at(-1)} ms of ${gapsMs.length}`,
  );
}

/**
 * Measures how fast a follower that missed 1 GiB catches up under 1,000 writes
 * per second, including its startup, and how this affects write latency.
 */
async function benchCatchUp(cluster: Cluster): Promise<void> {
  const [name = ""] = cluster.others(await cluster.leader());
  await cluster.agent(name).stop("SIGKILL");
  const survivors = cluster.others(name)
    .flatMap((other) => cluster.agent(other).address);
  await runLoad(cluster.workspace, {
    args: ["stream", "--records", `${CATCH_UP_RECORDS}`],
    connection: survivors,
    sizeBytes: 1024,
  });
  const write = () =>
    runLoad(cluster.workspace, {
      args: ["latency", "--rate", "1000", "--duration", "8s"],
      connection: survivors,
    });
  const undisturbed = await write();
  const startedMs = performance.now();
  const disturbed = write();
  await cluster.launch(name);
  await until("the follower has caught up", async () => {
    const leader = await cluster.logStatus(await cluster.leader());
    const replica = leader?.raft.replicas.find((candidate) =>
      candidate.name === name
    );
    return replica?.role === "voter" &&
      Number(replica.lag_records) < LAG_MAX_RECORDS;
  }, CATCH_UP_MAX_MS);
  const seconds = (performance.now() - startedMs) / 1000;
  const megabytes = CATCH_UP_RECORDS * 1024 / 1e6;
  record("a follower 1 GB behind catches up", "MB/s", [megabytes / seconds]);
  console.log(
    `a follower ${megabytes.toFixed(0)} MB behind: ${seconds.toFixed(1)} s, ${
      (megabytes / seconds).toFixed(0)
    } MB/s`,
  );
  const before = ackLatency(undisturbed);
  const meanwhile = ackLatency(await disturbed);
  console.log(`  write latency before: ${formatLatency(before)}`);
  console.log(`  write latency during catch-up: ${formatLatency(meanwhile)}`);
  record("write p99 during catch-up, ratio to baseline", "x", [
    meanwhile.p99Ms / before.p99Ms,
  ]);
}

function ackLatency({ acknowledged }: Load): Latency {
  if (acknowledged === undefined) throw new Error("The result has no latency");
  return acknowledged;
}

function formatLatency({ p50Ms, p99Ms }: Latency): string {
  return `p50 ${p50Ms.toFixed(2)} ms  p99 ${p99Ms.toFixed(2)} ms`;
}

/** Returns the user and system CPU time that a process has used so far. */
function cpuSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / TICKS_PER_SECOND;
}

await Workspace.use(async (workspace) => {
  const cluster = await Cluster.start(workspace);
  await runNamed(BENCHMARKS, {
    names: positionalArgs(Deno.args),
    run: (benchmark) => benchmark(cluster),
  });
});
