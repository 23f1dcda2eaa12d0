/** Tests what the commands say when they repeat a change of a job. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

/** Adds the job "a" to the queue "mail", and returns a function that runs a command for it. */
async function addJob(cluster: TestCluster) {
  await cluster.run("queues set mail".split(" "));
  await cluster.run("produce -t mail --job-id a x".split(" "));
  return (line: string) =>
    cluster.run(`queues ${line} mail --id a --yes`.split(" "));
}

Deno.test("queues discard and queues retry say that a job is resolved", async () => {
  await using cluster = await TestCluster.start();
  const change = await addJob(cluster);
  assert.equal((await change("discard")).code, 0);
  assert.equal((await change("discard --dead")).code, 0);
  for (const line of ["discard", "retry"]) {
    const { code, err } = await change(line);
    assert.equal(code, 1);
    assert.match(err, /job a: it is already resolved/);
  }
});

Deno.test("a repeated queues discard leaves the job dead, so that it can be retried", async () => {
  await using cluster = await TestCluster.start();
  const change = await addJob(cluster);
  assert.equal((await change("discard --dead")).code, 1);
  assert.equal((await change("discard")).code, 0);
  for (const job of ["--id a", "--id a --drop", "0", "0 --drop"]) {
    const line = `queues discard mail ${job} --yes`;
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 1, line);
    assert.match(err, /already dead.*--dead/);
  }
  assert.equal((await change("retry")).code, 0);
});

Deno.test("queues discard and queues retry say that a job is canceled", async () => {
  await using cluster = await TestCluster.start();
  const change = await addJob(cluster);
  assert.equal((await change("discard --drop")).code, 0);
  for (const line of ["discard --drop", "discard", "retry"]) {
    const { code, err } = await change(line);
    assert.equal(code, 1);
    assert.match(err, /job a: it is already canceled/);
  }
});
