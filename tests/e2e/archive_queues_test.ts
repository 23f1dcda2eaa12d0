/** Tests that a restore from the archive keeps the jobs of a work queue. */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../net/client/mod.ts";
import { Cluster } from "./support/cluster.ts";
import { clusterClient } from "./support/cluster_client.ts";
import { Workspace } from "./support/process.ts";
import {
  destroyNodes,
  directoryArchive,
  enableArchive,
  restoreNode,
  runStorage,
  untilBackedUp,
} from "./support/storage.ts";

const HOUR_MS = 3_600_000;
const decoder = new TextDecoder();

/**
 * The logs of the test. The jobs of "packed" are in a restore point and its
 * packs, and those of "recent" are only in the entries that follow it.
 */
const LOGS = ["packed", "recent"];
const QUEUE = "workers";

/** The values of the jobs. Each names its state at the time of the backup. */
const JOBS = ["running", "done", "dead", "retrying", "delayed", "blocked"];

Deno.test("a restore from the archive keeps open, finished and dead jobs", () =>
  Workspace.use(async (workspace) => {
    const archive = directoryArchive(workspace);
    const cluster = await Cluster.start(workspace, { count: 1 });
    await enableArchive(cluster, archive);
    await runStorage(cluster, "backup", "set", "--backup-every", "100ms");
    {
      await using client = clusterClient(cluster, { timeoutMs: 5_000 });
      await using workers = new AsyncDisposableStack();
      await createJobs(client, "packed", workers);
      await runStorage(cluster, "cluster", "pack");
      await createJobs(client, "recent", workers);
      await untilBackedUp(cluster);
      await destroyNodes(cluster, cluster.names);
    }
    await restoreNode(cluster, "node-1", archive);
    await using client = clusterClient(cluster);
    for (const log of LOGS) {
      await checkStoredState(client, log);
      await checkDelivery(client, log);
    }
  }));

/** Creates a queue with `JOBS`. Its worker runs until `workers` is disposed. */
async function createJobs(
  client: ProglogClient,
  log: string,
  workers: AsyncDisposableStack,
): Promise<void> {
  const queue = { log, queue: QUEUE };
  await client.logs.create(log);
  await client.queues.put({ ...queue, attemptsMax: 7, byKey: true });
  for (const value of JOBS) {
    const delay = value === "delayed" ? { delayMs: HOUR_MS } : {};
    // The running job blocks the last one, which has the same key.
    const key = value === "blocked" ? "running" : value;
    await client.produce(value, { log, key, ...delay });
  }
  // The worker outlives the cluster, so it warns about the outage.
  const work = client.work({ ...queue, concurrency: 4, onWarning: () => {} });
  workers.defer(() => work.close({ timeoutMs: 0 }));
  const jobs = work[Symbol.asyncIterator]();
  const take = async (value: string) => {
    const { value: job } = await jobs.next();
    assert.equal(decoder.decode(job.value), value);
    return job;
  };
  await take("running");
  await (await take("done")).done();
  await (await take("dead")).dead("invalid");
  await (await take("retrying")).retry({ afterMs: HOUR_MS, reason: "busy" });
}

/** Checks the settings of a restored queue, and its waiting and dead jobs. */
async function checkStoredState(
  client: ProglogClient,
  log: string,
): Promise<void> {
  const [info] = await Array.fromAsync(client.queues.list({ log }));
  assert.deepEqual(
    [info?.attemptsMax, info?.byKey, info?.deadLetters],
    [7, true, 1],
  );
  const describe = async (value: string) => {
    const offset = JOBS.indexOf(value);
    const job = await client.queues.job({ log, queue: QUEUE, offset });
    return [job.state, job.attempts, job.reason];
  };
  assert.equal((await describe("done"))[0], "done");
  assert.deepEqual(await describe("dead"), ["dead", 1, "invalid"]);
  assert.deepEqual(await describe("retrying"), ["retrying", 1, "busy"]);
  assert.equal((await describe("delayed"))[0], "delayed");
}

/** Checks that a restored queue delivers each unfinished job, and no other. */
async function checkDelivery(
  client: ProglogClient,
  log: string,
): Promise<void> {
  const queue = { log, queue: QUEUE };
  await using work = client.work({ ...queue, concurrency: 4 });
  const jobs = work[Symbol.asyncIterator]();
  const finish = async (value: string, attempt: number) => {
    const { value: job } = await jobs.next();
    assert.deepEqual(
      [decoder.decode(job.value), job.attempt],
      [value, attempt],
    );
    await job.done();
  };
  await finish("running", 1);
  await finish("blocked", 1);
  await client.queues.retry({ ...queue, offset: JOBS.indexOf("retrying") });
  await finish("retrying", 2);
  await client.queues.retry({ ...queue, offset: JOBS.indexOf("delayed") });
  await finish("delayed", 1);
  await client.queues.retryJobs({ ...queue, offsets: [JOBS.indexOf("dead")] });
  await finish("dead", 1);
  assert.deepEqual(await Array.fromAsync(client.queues.jobs(queue)), []);
  const [info] = await Array.fromAsync(client.queues.list({ log }));
  assert.equal(info?.deadLetters, 0);
}
