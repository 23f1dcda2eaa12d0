/** Tests the commands on a queue whose worker has not reconnected to a new leader. */
import assert from "node:assert/strict";
import { call, MAIL } from "../../../support/queue_fixture.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("queues commands say that an absent worker may still run a job", async () => {
  await using cluster = await TestCluster.start();
  const run = (line: string) => cluster.run(line.split(" "));
  await cluster.create("jobs", "a");
  await call(cluster.client, "takeJobs", {
    options: { ...MAIL, log: "jobs" },
    worker: "w1",
  });
  assert.equal((await run("queues jobs jobs --state running")).err, "");
  await cluster.stop();
  await cluster.resume();
  for (
    const line of [
      "queues",
      "queues jobs jobs --state running",
      "queues show jobs 0",
      "queues discard jobs 0 --dry-run",
      "queues pause jobs",
    ]
  ) {
    const { code, out, err } = await run(line);
    assert.equal(code, 0, err);
    assert.match(out + err, /have not\s+reconnected/, line);
  }
});
