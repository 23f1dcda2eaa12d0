/** Runs examples/jobs.mjs on three agents while leaders and workers are killed. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { open } from "../../examples/jobs.mjs";
import { isOutage } from "../../core/outcomes.ts";
import { scale } from "../support/scale.ts";
import { Cluster } from "./support/cluster.ts";
import {
  clusterClient,
  clusterClientOptions,
} from "./support/cluster_client.ts";
import { until, Workspace } from "./support/process.ts";

const WORKER = join(import.meta.dirname, "support", "jobs_worker.ts");
const ROUNDS = scale({ small: 2, full: 10 });

const toId = (number) => `order-${number}`;
const isInvalid = (number) => number % 50 === 5;

/** Worker processes, and the results that their handlers have returned. */
class Workers {
  children = [];

  constructor(cluster) {
    this.directory = cluster.workspace.path("runs");
    this.options = JSON.stringify(clusterClientOptions(cluster));
    Deno.mkdirSync(this.directory);
  }

  start() {
    const args = ["run", "-Aq", WORKER, this.directory, this.options];
    const env = { NODE_NO_WARNINGS: "1" };
    this.children.push(
      new Deno.Command(Deno.execPath(), { args, env }).spawn(),
    );
  }

  /** Waits until the oldest worker has run a job, and replaces it. */
  async killOldest() {
    const [child] = this.children;
    const path = join(this.directory, `${child.pid}`);
    await until("the worker has run a job", () => existsSync(path));
    child.kill("SIGKILL");
    await this.children.shift().status;
    this.start();
  }

  listRuns() {
    return readdirSync(this.directory)
      .flatMap((name) =>
        readFileSync(join(this.directory, name), "utf8").split("\n")
          .slice(0, -1)
      ).map((line) => JSON.parse(line));
  }

  async [Symbol.asyncDispose]() {
    for (const child of this.children) child.kill("SIGKILL");
    await Promise.all(this.children.map(({ status }) => status));
  }
}

/** Posts a job as a web server does, whose caller repeats a request that failed. */
async function post(application, number) {
  const data = { number, isInvalid: isInvalid(number) };
  for (;;) {
    try {
      const id = await application.add(toId(number), data, number % 7 * 10);
      return assert.equal(id, toId(number));
    } catch (error) {
      if (!isOutage(error)) throw error;
    }
  }
}

/** Posts each job to all servers at once, in a steady stream until `signal` is aborted. */
async function postUntil(signal, servers, numbers) {
  while (!signal.aborted) {
    const batch = [0, 1, 2].map(() => numbers.push(numbers.length) - 1);
    await Promise.all(
      servers.flatMap((server) => batch.map((n) => post(server, n))),
    );
    await delay(20);
  }
}

Deno.test("examples/jobs.mjs has at most 13 lines, and imports only the client", () => {
  const url = new URL("../../examples/jobs.mjs", import.meta.url);
  const source = readFileSync(url, "utf8");
  assert.ok(source.match(/^.+$/gm).length <= 13);
  assert.deepEqual(source.match(/(?<=from ").*(?=")/g), ["@proglog/client"]);
});

Deno.test("examples/jobs.mjs stores one result for each job that is posted twice, despite killed leaders and workers", () =>
  Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    await using stack = new AsyncDisposableStack();
    const servers = [0, 1].map(() =>
      stack.adopt(open(clusterClientOptions(cluster)), ({ close }) => close())
    );
    const client = stack.use(clusterClient(cluster));
    const workers = stack.use(new Workers(cluster));
    workers.start();
    workers.start();
    await Promise.all(servers.map(({ schedule }) => schedule("0 3 29 2 *")));

    const queue = client.queue("mail");
    const numbers = [];
    const earlyResults = new Map();
    const stop = new AbortController();
    const posting = postUntil(stop.signal, servers, numbers);
    /** Waits for the result of a new job, which shows that the workers keep up. */
    const awaitProgress = async () => {
      const number = numbers.length + (isInvalid(numbers.length) ? 1 : 0);
      await until(
        "the job is posted",
        async () => Boolean(await queue.get(toId(number))),
      );
      earlyResults.set(number, await queue.waitFor(toId(number)));
    };
    try {
      for (let round = 0; round < ROUNDS; round++) {
        const leader = await cluster.leader();
        await awaitProgress();
        await workers.killOldest();
        await awaitProgress();
        await cluster.agent(leader).stop("SIGKILL");
        await cluster.launch(leader);
        await cluster.untilVoters(cluster.names);
      }
    } finally {
      stop.abort();
      await posting;
    }
    await Promise.allSettled(numbers.map((n) => queue.waitFor(toId(n))));
    // A finished job is not added again either.
    await Promise.all(numbers.map((n) => post(servers[0], n)));

    const runs = Map.groupBy(workers.listRuns(), ({ number }) => number);
    await Promise.all(numbers.map(async (number) => {
      const job = await servers[1].status(toId(number));
      if (isInvalid(number)) {
        assert.deepEqual([job.state, job.attempts], ["dead", 3]);
        return assert.equal(job.result, undefined);
      }
      assert.equal(job.state, "done");
      const run = runs.get(number).find(({ run }) => run === job.result.run);
      assert.deepEqual(job.result, run);
      assert.deepEqual(job.result, earlyResults.get(number) ?? run);
    }));
    const stored = await Array.fromAsync(
      client.topic("mail").records({ consistency: "linearizable" }),
      ({ value }) => JSON.parse(new TextDecoder().decode(value)).number,
    );
    assert.deepEqual(stored.sort((a, b) => a - b), numbers);
    assert.deepEqual((await queue.schedules()).map(({ id }) => id), [
      "nightly",
    ]);
  }));
