/** Tests the queues and the CLI of 0.8.0 with the stores of feature level 15. */
import assert from "node:assert/strict";
import { FEATURES } from "../../core/cluster/features/feature_levels.ts";
import { TestCluster } from "../cli/support/cluster.ts";
import { clusterClient } from "../e2e/support/cluster_client.ts";
import { until, Workspace } from "../e2e/support/process.ts";
import {
  checkStoredJobs,
  writeStoredJobs,
} from "../support/stored_jobs_sample.ts";
import { DocumentedUpgrade } from "./support/documented_upgrade.ts";
import { testWithRelease } from "./support/released_program.ts";

const DAY_MS = 86_400_000;

/** Gives a topic a delayed, a failed and a dead job in the queue "workers". */
async function writeJobs(client, log) {
  const queue = client.queue(log);
  await queue.add("delayed", { id: "delayed", delayMs: DAY_MS });
  await queue.add("failed", { id: "failed" });
  await queue.add("dead", { id: "dead" });
  const worker = queue.work((job) =>
    job.data === "dead" ? job.dead("bad") : job.retry({ afterMs: DAY_MS })
  );
  await until(`${log} has a letter and a failure`, async () => {
    const [{ failed, deadLetters }] = await Array.fromAsync(
      client.queues.list({ log }),
    );
    return failed === 1 && deadLetters === 1;
  });
  await worker.close();
}

/** Checks the states of those jobs, and runs them. `retryDead` retries the letter. */
async function runJobs(client, log, retryDead) {
  const queue = client.queue(log);
  const seen = [];
  const worker = queue.work(({ data }) => void seen.push(data));
  if ((await client.status()).featureLevel.level >= FEATURES.jobStores.level) {
    await until("the waiting jobs have moved to the store", async () => {
      const cursor = await client.cursors.get({ log, cursor: "workers" });
      return cursor.nextOffset === 3;
    });
  }
  const ids = ["delayed", "failed", "dead"];
  const jobs = await Promise.all(ids.map((id) => queue.get(id)));
  assert.deepEqual(
    jobs.map(({ state, attempts }) => `${state} ${attempts}`),
    ["delayed 0", "retrying 1", "dead 1"],
  );
  await client.queues.retryJobs({ log, queue: "workers", offsets: [0, 1] });
  await retryDead();
  await until("the jobs have run", () => seen.length === 3);
  for (const id of ids) await queue.waitFor(id);
  await worker.close();
  assert.deepEqual(seen.sort(), ids.sort());
}

testWithRelease(
  "0.8.0",
  "the delayed, failed and dead jobs of 0.8.0 continue at levels 14 and 15",
  (released) =>
    Workspace.use(async (workspace) => {
      const upgrade = await DocumentedUpgrade.start(workspace, {
        released,
        count: 1,
      });
      const { cluster } = upgrade;
      await using client = clusterClient(cluster);
      const run = async (line, options = {}) => {
        const args = [...line.split(" "), ...cluster.addresses];
        const { code, stderr } = await workspace.run(args, options);
        assert.equal(code, 0, stderr);
      };
      const retryDead = (log) => () =>
        run(`queues retry ${log} --all dead --yes`, released);
      const getLevel = async () => (await client.status()).featureLevel.level;
      for (const log of ["pinned", "raised"]) await writeJobs(client, log);
      await client.queue("skipped").add("never", { id: "a" });
      await client.pinFeatureLevel(released.level);
      await upgrade.install(cluster.names[0], "current");

      await runJobs(client, "pinned", retryDead("pinned"));
      assert.equal(await getLevel(), released.level);

      // A reset that skips a job raises the level, so that the queue records its start.
      await client.unpinFeatureLevel();
      await run(
        "groups reset workers --kind queue -t skipped --to latest --yes",
      );
      assert.equal(await getLevel(), FEATURES.jobStores.level);
      assert.notEqual((await client.queue("skipped").get("a")).state, "done");

      await runJobs(client, "raised", retryDead("raised"));
      // The retry has appended nothing that another reader could see.
      assert.equal((await client.logs.describe("raised")).nextOffset, 3);
    }),
);

testWithRelease(
  "0.8.0",
  "a backup by 0.8.0 keeps the stores of queues, or fails",
  (released) =>
    Workspace.use(async (workspace) => {
      await using cluster = await TestCluster.start();
      const run = (line) =>
        workspace.run(
          [...line.split(" "), "--addr", cluster.address, "--insecure"],
          released,
        );
      const sample = await writeStoredJobs(cluster.client, "mail");
      await cluster.create("other", "x");
      const file = `${cluster.directory}/f`;
      const partial = await run(`backup ${file} --topic mail`);
      assert.equal(partial.code, 1);
      assert.match(partial.stderr, /would omit the waiting jobs of queue/);
      for (const line of [`backup ${file}2 --topic other`, `backup ${file}`]) {
        const { code, stderr } = await run(line);
        assert.equal(code, 0, stderr);
      }

      const restore = ["backup", "restore", file, "--topic", "mail=r"];
      assert.equal((await cluster.run(restore)).code, 0);
      await checkStoredJobs(cluster.client, "r", sample);
      await cluster.replace();
      const { code, stderr } = await run(`backup restore ${file}`);
      assert.equal(code, 0, stderr);
      await checkStoredJobs(cluster.client, "mail", sample);
    }),
);
