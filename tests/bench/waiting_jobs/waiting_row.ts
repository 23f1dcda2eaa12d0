/** The row that measures a queue with millions of delayed jobs, also after elections. */
import { setTimeout as sleep } from "node:timers/promises";
import { DAY_MS } from "../../../core/timing/time.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { Cluster } from "../../e2e/support/cluster.ts";
import { clusterClient } from "../../e2e/support/cluster_client.ts";
import { until } from "../../e2e/support/process.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import {
  formatNumber,
  readProcField,
  type RowContext,
} from "../storage/row.ts";
import { alternate } from "../versus_kafka/rate_rows.ts";
import {
  BATCH_JOBS,
  createRecord,
  formatLoad,
  HANG_MS,
  QUEUE,
  reportBursts,
  runJobs,
  type Server,
  type Target,
  timeBurst,
  timeSuccesses,
  waitForCount,
} from "./load.ts";

/** The number of delayed jobs between two that finish. */
const DELAYED_RUN_JOBS = 10;
const BURST_JOBS = 50_000;
const ELECTION_COUNT = 3;
/** A delay that is long enough for a job to move to the store. */
const STORED_DELAY_MS = 65_000;
/** The number of jobs that become due after each kill, and the time between them. */
const PROBE_COUNT = 50;
const PROBE_INTERVAL_MS = 100;

/**
 * Fills a queue with delayed jobs, and compares its new jobs with those of an empty queue
 * on another agent. Two more nodes then join, and the leader is killed several times.
 */
export async function measureWaitingJobs(
  context: RowContext,
  options: { readonly count: number; readonly byKey: boolean },
): Promise<void> {
  const { workspace, scale, report } = context;
  const count = Math.ceil(options.count * scale);
  const target = { log: "jobs", byKey: options.byKey };
  const cluster = await Cluster.prepare(workspace);
  const [founder = "", ...others] = cluster.names;
  const { pid } = await cluster.launch(founder, ["--bootstrap"]);
  await using client = clusterClient(cluster, { names: [founder] });
  const server = { client, pid };
  await client.logs.create(target.log);
  const { rate } = await timeBurst(
    server,
    count,
    () => fill(client, target, count),
  );
  report({
    work: `${formatNumber(count)} delayed jobs are added and stored`,
    operands: ["", ""],
    value: rate,
    unit: "jobs/s",
  });
  await compareWithEmptyQueue(context, server, target);
  report({
    work: "the agent's peak memory",
    operands: ["", ""],
    value: readProcField(pid, "status", "VmHWM") / 1024,
    unit: "MiB",
  });

  for (const name of others) {
    await cluster.launch(name, ["--join", cluster.seed(founder)]);
  }
  const delaysMs = [];
  while (delaysMs.length < ELECTION_COUNT) {
    await waitForVoters(cluster);
    delaysMs.push(await timeElection(cluster, target));
  }
  await using observer = clusterClient(cluster);
  await waitForCount(observer, target, "delayed", count);
  report({
    work:
      `the latest start of a due job after the leader is killed, at a load of ${formatLoad()}`,
    operands: ["", ""],
    value: Math.max(...delaysMs),
    unit: "ms",
    note: delaysMs.map(formatNumber).join("; "),
    goal: ["at most", 2_000],
  });
}

/** Adds jobs with random delays of 1 to 30 days, between jobs that a worker finishes. */
async function fill(
  client: ProglogClient,
  target: Target,
  count: number,
): Promise<void> {
  const random = new SeededRandom(1);
  const finished = runJobs(client, target, {
    count: Math.floor(count / DELAYED_RUN_JOBS),
  });
  let records = [];
  for (let number = 1; number <= count; number++) {
    const record = createRecord(target, number);
    const dueMs = Date.now() + DAY_MS + random.below(29 * 86_400) * 1_000;
    records.push(delayUntil(record, dueMs));
    if (number % DELAYED_RUN_JOBS === 0) records.push(record);
    if (records.length >= BATCH_JOBS || number === count) {
      await client.produce(records, { log: target.log });
      records = [];
    }
  }
  await finished;
  await waitForCount(client, target, "delayed", count);
}

function delayUntil<Record>(record: Record, dueMs: number) {
  return { ...record, headers: { "proglog-not-before": `${dueMs}` } };
}

async function compareWithEmptyQueue(
  context: RowContext,
  server: Server,
  target: Target,
): Promise<void> {
  const { workspace } = context;
  const { pid, rpcPort } = await workspace.agent({ name: "empty" });
  await using client = createClient({
    addrs: [`127.0.0.1:${rpcPort}`],
    tls: workspace.readCredentials(),
  });
  await client.logs.create(target.log);
  const bursts = await alternate(
    [server, { client, pid }],
    (subject) => timeSuccesses(subject, target, BURST_JOBS),
  );
  reportBursts(context, {
    work: "new jobs, against those of an empty queue",
    goal: ["at least", 0.8],
  }, bursts);
}

/** Waits until all nodes are voters, and have the leader's records. */
async function waitForVoters(cluster: Cluster): Promise<void> {
  await until("all nodes have caught up", async () => {
    const status = await cluster.logStatus(await cluster.leader());
    const voters = status?.raft.replicas
      .filter(({ role, lag_records }) =>
        role === "voter" && lag_records === "0"
      );
    return voters?.length === cluster.names.length;
  }, HANG_MS);
}

/**
 * Kills the leader, and returns the longest time by which a job then starts late. That
 * includes the election and the worker's reconnection. The killed node is started again.
 */
async function timeElection(cluster: Cluster, target: Target): Promise<number> {
  await using client = clusterClient(cluster);
  const { log } = target;
  const killMs = Date.now() + STORED_DELAY_MS;
  const probes = Array.from({ length: PROBE_COUNT }, (_, n) => {
    const dueMs = killMs + (n + 1) * PROBE_INTERVAL_MS;
    return delayUntil(createProbe(target, n, dueMs), dueMs);
  });
  await client.produce(probes, { log });

  const delaysMs = new Map<number, number>();
  const stop = new AbortController();
  const { signal } = stop;
  const options = { queue: QUEUE, concurrency: PROBE_COUNT, signal };
  const worked = client.work({ ...target, ...options }).run((job) => {
    const dueMs = Number(new TextDecoder().decode(job.value));
    if (!delaysMs.has(job.offset)) delaysMs.set(job.offset, Date.now() - dueMs);
  });
  try {
    await sleep(killMs - Date.now());
    const leader = await cluster.leader();
    await cluster.agent(leader).stop("SIGKILL");
    const names = cluster.others(leader);
    await cluster.leader(names);
    // This job is on the main line, behind all the delayed ones.
    await using producer = clusterClient(cluster, { names });
    await producer.produce([createProbe(target, 0, Date.now())], { log });
    const haveAllStarted = () => delaysMs.size === PROBE_COUNT + 1;
    await until("the due jobs have started", haveAllStarted, HANG_MS);
    await cluster.launch(leader);
  } finally {
    stop.abort();
    await worked;
  }
  return Math.max(...delaysMs.values());
}

/** Returns a job whose value is its due time. */
function createProbe(target: Target, number: number, dueMs: number) {
  return { ...createRecord(target, number), value: `${dueMs}` };
}
