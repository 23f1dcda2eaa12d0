/** Tests that `proglog doctor` reports the jobs that a wrong clock has put off. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("doctor reports the jobs that got their due times from a clock that was ahead", async () => {
  await using cluster = await TestCluster.start();
  const doctor = async () => (await cluster.run(["doctor"])).out;
  const mail = cluster.client.queue("mail", { retryMs: 60_000 });
  const bills = cluster.client.queue("bills");
  await mail.add("fails", { id: "a" });
  await bills.add("waits", { id: "b", delayMs: 50 * DAY_MS });
  assert.doesNotMatch(await doctor(), /queue (mail|bills):/);
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() + 45 * DAY_MS;
    cleanup.defer(() => Date.now = now);
    await bills.add("waits", { id: "c", delayMs: 60_000 });
    await bills.add("waits", { id: "d", delayMs: 60_000 });
    const worker = mail.work(() => Promise.reject(new Error("refused")));
    await until(
      "the job has failed",
      async () => (await mail.get("a")).state === "retrying",
    );
    await worker.close();
  }

  const out = (await doctor()).replace(/\s+/g, " ");
  assert.match(out, /queue mail: job 0 has failed.* due in 45 d/);
  assert.match(out, /`proglog queues retry mail 0`/);
  assert.match(out, /queue bills: job 1 .* clock that was ahead/);
  assert.match(out, /is due in 45 d\. At least 1 more delayed job is affected/);
  assert.match(out, /`proglog queues retry bills 1 2`/);
  await cluster.run("queues retry mail 0 --yes".split(" "));
  await cluster.run("queues retry bills 1 2 --yes".split(" "));
  assert.doesNotMatch(await doctor(), /queue (mail|bills):/);
});

Deno.test("doctor reports the late jobs of a restored topic", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, out + err);
    return out.replace(/\s+/g, " ");
  };
  const bills = cluster.client.queue("bills");
  await bills.add("waits", { id: "a", delayMs: 50 * DAY_MS });
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() + 2 * DAY_MS;
    cleanup.defer(() => Date.now = now);
    await bills.add("waits", { id: "b", delayMs: 60_000 });
    await bills.add("waits", { id: "c", delayMs: 60_000 });
  }
  await run(`backup take ${cluster.directory}/f`);
  await run("topics delete bills --yes");
  await run(`backup restore ${cluster.directory}/f --topic bills`);
  // A producer's timestamp alone does not make a job suspect.
  const timestampMs = Date.now() + DAY_MS;
  const value = new TextEncoder().encode(`${timestampMs}`);
  const headers = [{ name: "proglog-not-before", value }];
  await cluster.client.produce([{ value, timestampMs, headers }], {
    log: "bills",
  });

  const out = await run("doctor");
  assert.match(
    out,
    /queue bills: job 1 was restored .* due in 2 d: .*At least 1 more /,
  );
  await run("queues retry bills 1 2 --yes");
  assert.doesNotMatch(await run("doctor"), /queue bills:/);
});
