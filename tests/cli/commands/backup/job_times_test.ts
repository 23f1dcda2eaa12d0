/** Tests the times that the jobs and schedules of a restored topic report. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, line: string): Promise<string> {
  const { code, out, err } = await cluster.run(line.split(" "));
  assert.equal(code, 0, err);
  return out;
}

Deno.test("restore --topic keeps the last run of a schedule", async () => {
  await using cluster = await TestCluster.start();
  const { queues } = cluster.client;
  await cluster.create("mail");
  for (const id of ["idle", "used"]) {
    await queues.putSchedule("mail", id, { everyMs: 1e10, value: "x" });
  }
  await queues.runSchedule("mail", "used");
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  const listLastRuns = async (topic: string) =>
    JSON.parse(await run(cluster, `queues schedule ${topic} --json`)).schedules
      .map(({ last_ms, last_job_id }) => [last_ms, last_job_id]);
  const original = await listLastRuns("mail");
  assert.ok(original[1][0] > 0);
  assert.deepEqual(await listLastRuns("copy"), original);
});

Deno.test("queues show does not report the time of a restore as that of an addition", async () => {
  await using cluster = await TestCluster.start();
  const queue = cluster.client.queue("mail");
  const worker = queue.work(() => "sent");
  await queue.add("x", { id: "done" });
  await queue.waitFor("done");
  await worker.close();
  await queue.add("x", { id: "ready" });
  const file = `${cluster.directory}/f`;
  await run(cluster, `backup ${file}`);
  await run(cluster, `backup restore ${file} --topic mail=copy`);
  await cluster.client.queue("copy").add("x", { id: "new" });
  for (
    const [job, label] of [
      ["mail --id done", "added"],
      ["copy --id done", "restored"],
      ["copy --id ready", "restored"],
      ["copy --id new", "added"],
    ]
  ) {
    const details = await run(cluster, `queues show ${job}`);
    assert.deepEqual(details.match(/^(added|restored)/gm), [label], job);
  }
});
