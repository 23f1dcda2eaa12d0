/**
 * Runs a work queue on three agents while killing one worker process every
 * second and the leader a few times. To run it manually:
 *
 * `deno run -A tests/e2e/support/queue_run.ts JOBS KEYS PROCESSES CONCURRENCY
 * WORKER_KILLS LEADER_KILLS`
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { DEAD_HEADERS } from "../../../core/log/record/job_headers.ts";
import { Cluster } from "./cluster.ts";
import { clusterClient } from "./cluster_client.ts";
import { Workspace } from "./process.ts";
import { LOG, QUEUE } from "./queue_jobs.ts";

/** The parameters of a run. */
export interface QueueRun {
  readonly jobs: number;
  readonly keys: number;
  /** The number of worker processes. */
  readonly processes: number;
  /** The number of jobs that each worker runs at the same time. */
  readonly concurrency: number;
  /** Maximum number of workers to kill, at a rate of one per second. */
  readonly workerKills: number;
  readonly leaderKills: number;
}

/** The measurements of a run. */
export interface QueueRunStats {
  readonly seconds: number;
  readonly workerKills: number;
  /** The number of successful job executions, including repeated ones. */
  readonly runs: number;
  /** The number of dead letters. */
  readonly deadLetters: number;
  /** The longest interval in which the queue's cursor did not advance. */
  readonly longestPauseMs: number;
}

const WORKER = join(import.meta.dirname ?? "", "queue_worker.ts");
const KILL_EVERY_MS = 1_000;

/**
 * Runs all jobs under faults, verifies the outcome, and returns the
 * measurements.
 */
export async function runQueue(run: QueueRun): Promise<QueueRunStats> {
  let stats: QueueRunStats | undefined;
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    for (const name of ["runs", "keys"]) Deno.mkdirSync(workspace.path(name));
    await using client = clusterClient(cluster);
    await client.logs.create(LOG);
    await addJobs(client, run);
    using workers = new Workers(cluster, run);
    const startMs = performance.now();
    const progress = await injectFaultsUntilDone(client, {
      cluster,
      workers,
      run,
    });
    const seconds = (performance.now() - startMs) / 1_000;
    const checked = await check(client, workspace, run);
    stats = { seconds, workerKills: workers.kills, ...progress, ...checked };
  });
  return stats ?? assert.fail("The run produced no measurements");
}

function listAddresses(cluster: Cluster): string[] {
  return cluster.addresses.filter((arg) => arg !== "--addr");
}

async function addJobs(
  client: ProglogClient,
  { jobs, keys }: QueueRun,
): Promise<void> {
  const producer = client.producer({ log: LOG });
  const batch = 1_000;
  for (let first = 0; first < jobs; first += batch) {
    const length = Math.min(batch, jobs - first);
    const records = Array.from({ length }, (_, n) => {
      const number = first + n;
      return { key: `k${number % keys}`, value: `job ${number}` };
    });
    producer.send(records);
    await producer.waitForCapacity();
  }
  await producer.close();
}

/** A fixed-size pool of worker processes. A killed worker is replaced. */
class Workers {
  readonly #cluster: Cluster;
  readonly #children: Deno.ChildProcess[];
  readonly #concurrency: number;
  kills = 0;

  constructor(cluster: Cluster, { processes, concurrency }: QueueRun) {
    this.#cluster = cluster;
    this.#concurrency = concurrency;
    this.#children = Array.from({ length: processes }, () => this.#start());
  }

  #start(): Deno.ChildProcess {
    const { directory } = this.#cluster.workspace;
    const addresses = listAddresses(this.#cluster).join();
    return new Deno.Command(Deno.execPath(), {
      args: [
        "run",
        "-A",
        "--quiet",
        "--no-check",
        WORKER,
        directory,
        addresses,
      ],
      stdout: "inherit",
      stderr: "inherit",
    }).spawn();
  }

  /**
   * Kills and replaces the oldest worker that has completed a job, if there is
   * one.
   */
  async killOne(): Promise<void> {
    const child = this.#children.find(({ pid }) => this.#hasWorked(pid));
    if (child === undefined) return;
    child.kill("SIGKILL");
    await child.status;
    this.kills += 1;
    this.#children.splice(this.#children.indexOf(child), 1);
    this.#children.push(this.#start());
  }

  #hasWorked(pid: number): boolean {
    try {
      const report = this.#cluster.workspace.path(`runs/${pid}`);
      return Deno.statSync(report).size > 0;
    } catch (error) {
      if (error instanceof Deno.errors.NotFound) return false;
      throw error;
    }
  }

  [Symbol.dispose](): void {
    for (const child of this.#children) {
      try {
        child.kill("SIGKILL");
      } catch (error) {
        if (!(error instanceof TypeError)) throw error; // It has already exited.
      }
    }
  }
}

/**
 * Kills workers and leaders until all jobs are finished. Leader kills are
 * spaced evenly over the jobs.
 */
async function injectFaultsUntilDone(
  client: ProglogClient,
  { cluster, workers, run }: {
    readonly cluster: Cluster;
    readonly workers: Workers;
    readonly run: QueueRun;
  },
): Promise<{ readonly longestPauseMs: number }> {
  let [killedMs, movedMs] = [performance.now(), performance.now()];
  let [done, longestPauseMs, leaderKills] = [0, 0, 0];
  const restarts: Promise<unknown>[] = [];
  while (done < run.jobs) {
    const { nextOffset } = await client.cursors.get({ log: LOG, cursor: QUEUE })
      .catch(() => ({ nextOffset: 0 }));
    const nowMs = performance.now();
    if (nextOffset > done) {
      if (done > 0) longestPauseMs = Math.max(longestPauseMs, nowMs - movedMs);
      [done, movedMs] = [nextOffset, nowMs];
    }
    assert.ok(nowMs - movedMs < 60_000, `No progress after job ${done}`);
    const isDue = nowMs - killedMs > KILL_EVERY_MS;
    if (isDue && workers.kills < run.workerKills) {
      killedMs = nowMs;
      await workers.killOne();
    }
    const share = (leaderKills + 1) / (run.leaderKills + 1);
    if (leaderKills < run.leaderKills && done >= run.jobs * share) {
      leaderKills += 1;
      await Promise.all(restarts);
      restarts.push(...await killLeader(cluster));
    }
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  await Promise.all(restarts);
  assert.equal(leaderKills, run.leaderKills);
  return { longestPauseMs: Math.round(longestPauseMs) };
}

/**
 * Kills the leader and begins to restart it. Returns the promise of the restart
 * in an array, so that awaiting this function does not wait for it.
 */
async function killLeader(cluster: Cluster): Promise<Promise<void>[]> {
  const leader = await cluster.leader();
  await cluster.agent(leader).stop("SIGKILL");
  return [
    cluster.launch(leader).then(() => cluster.untilVoters(cluster.names)),
  ];
}

/**
 * Asserts that every job is done or dead, that no two jobs with the same key
 * overlapped, and that no job has two dead letters.
 */
async function check(
  client: ProglogClient,
  workspace: Workspace,
  { jobs }: QueueRun,
): Promise<{ readonly runs: number; readonly deadLetters: number }> {
  const ended = new Set<number>();
  let runs = 0;
  for (const { name } of Deno.readDirSync(workspace.path("runs"))) {
    const lines = Deno.readTextFileSync(workspace.path(`runs/${name}`));
    for (const line of lines.trim().split("\n")) {
      if (line === "") continue;
      const [offset, attempt, result] = line.split(" ");
      assert.equal(result, "done", `job ${offset}, attempt ${attempt}`);
      ended.add(Number(offset));
      runs += 1;
    }
  }
  const deadLetters = new Set<number>();
  for await (const { headers } of client.records({ log: `${LOG}.dead` })) {
    const header = headers.find(({ name }) => name === DEAD_HEADERS.offset);
    const offset = Number(new TextDecoder().decode(header?.value));
    assert.ok(!deadLetters.has(offset), `job ${offset} has two dead letters`);
    deadLetters.add(offset);
    ended.add(offset);
  }
  const lost = Array.from({ length: jobs }, (_, n) => n)
    .filter((offset) => !ended.has(offset));
  assert.deepEqual(lost, [], "jobs were lost");
  return { runs, deadLetters: deadLetters.size };
}

if (import.meta.main) {
  const [jobs = 0, keys = 0, processes = 0, concurrency = 0, ...kills] = Deno
    .args.map(Number);
  const [workerKills = 0, leaderKills = 0] = kills;
  const load = { jobs, keys, processes, concurrency };
  console.log(await runQueue({ ...load, workerKills, leaderKills }));
}
