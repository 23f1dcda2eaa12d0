/** Tests that a job that was retried with other data keeps that data through restores. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out;
}

/** Creates the topic t0 with the job "a", which waits with corrected data. */
async function addCorrectedJob(cluster: TestCluster): Promise<void> {
  await run(cluster, "topics create t0");
  await run(cluster, "queues set t0 --max-attempts 1");
  await cluster.client.queue("t0").add("wrong", { id: "a" });
  await run(cluster, "queues discard t0 --id a --yes");
  await run(cluster, 'queues retry t0 --id a --value "right" --yes');
}

/** Runs the job once, and returns its data. */
async function runJob(cluster: TestCluster, topic: string, fails: boolean) {
  const queue = cluster.client.queue(topic);
  let seen;
  const worker = queue.work(({ data }) => {
    seen = data;
    if (fails) throw new Error("rejected");
  });
  await queue.waitFor("a").catch((error) => assert.ok(fails, error));
  await worker.close();
  return seen;
}

/** Restores the topic t(n-1) as tn. */
async function restore(cluster: TestCluster, n: number, withLetters = false) {
  const file = `${cluster.directory}/f${n}`;
  await run(cluster, `backup take ${file}`);
  const letters = withLetters ? ` --topic t${n - 1}.dead=t${n}.dead` : "";
  await run(
    cluster,
    `backup restore ${file} --topic t${n - 1}=t${n}${letters}`,
  );
}

for (
  const [name, diesBefore, withLetters] of [
    ["is dead at the first", true, false],
    ["is dead at the first, which copies its dead letter", true, true],
    ["dies between them", false, false],
  ]
) {
  Deno.test(`two restores keep the corrected data of a job that ${name}`, async () => {
    await using cluster = await TestCluster.start();
    await addCorrectedJob(cluster);
    if (diesBefore) await runJob(cluster, "t0", true);
    await restore(cluster, 1, withLetters);
    if (!diesBefore) await runJob(cluster, "t1", true);
    await restore(cluster, 2);
    await run(cluster, "queues retry t2 --id a --yes");
    assert.equal(await runJob(cluster, "t2", false), "right");
    assert.doesNotMatch(await run(cluster, "queues show t2 --id a"), /wrong/);
  });
}

Deno.test("a corrected job that completes after a restore does not show its original data", async () => {
  await using cluster = await TestCluster.start();
  await addCorrectedJob(cluster);
  await restore(cluster, 1);
  assert.equal(await runJob(cluster, "t1", false), "right");
  const details = await run(cluster, "queues show t1 --id a");
  assert.match(details, /retried with other data/);
});

Deno.test("a restored job that was corrected and resolved does not show its original data", async () => {
  await using cluster = await TestCluster.start();
  await addCorrectedJob(cluster);
  await runJob(cluster, "t0", true);
  await run(cluster, "queues discard t0 --id a --dead --yes");
  await restore(cluster, 1);
  await restore(cluster, 2);
  const details = await run(cluster, "queues show t2 --id a");
  assert.match(details, /resolved/);
  assert.doesNotMatch(details, /wrong/);
});
