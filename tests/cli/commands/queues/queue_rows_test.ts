/** Tests what `queues` and `status` say about retried and dead jobs. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

async function run(cluster: TestCluster, ...lines: string[]): Promise<string> {
  let output = "";
  for (const line of lines) {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, `${line}: ${err}`);
    output = out;
  }
  return output;
}

Deno.test("queues does not count a retried job as delayed while no worker takes it", async () => {
  await using cluster = await TestCluster.start();
  const out = await run(
    cluster,
    "queues set mail",
    "produce -t mail --job-id b --delay 1h bee",
    "queues discard mail --id b --yes",
    "queues retry mail --id b --yes",
    "queues --json",
  );
  const [{ open, delayed }] = JSON.parse(out).queues;
  assert.deepEqual({ open, delayed }, { open: 1, delayed: 0 });
});

Deno.test("status lists a queue that needs attention before those with older jobs", async () => {
  await using cluster = await TestCluster.start();
  for (const topic of "abcdefg") {
    await run(cluster, `queues set ${topic}`, `produce -t ${topic} job`);
  }
  const out = await run(cluster, "queues discard g 0 --yes", "status");
  assert.match(out, /^healthy, but a queue needs attention/);
  assert.match(out, /\nQUEUE [^]*\ng +0 +0 +0 +0 +1 [^]*and 2 more/);
});

Deno.test("queues does not present the time of a retry as the time of an add", async () => {
  await using cluster = await TestCluster.start();
  await run(
    cluster,
    "queues set mail",
    "produce -t mail trimmed kept",
    "queues discard mail 0 1 --yes",
    "topics trim mail --before 1 --yes",
    "queues retry mail --all dead --yes",
  );
  assert.match(await run(cluster, "queues show mail 0"), /^retried +\d/m);
  assert.match(await run(cluster, "queues show mail 1"), /^added +\d/m);
  assert.match(
    await run(cluster, "queues jobs mail"),
    /^0 +ready .* retried /m,
  );
});

Deno.test("--partition applies to a topic that an argument names", async () => {
  await using cluster = await TestCluster.start();
  await run(
    cluster,
    "topics create mail --partitions 2",
    "queues set mail",
    "produce -t mail -p 0 zero",
    "produce -t mail -p 1 one",
    "queues discard mail 0 -p 1 --yes",
  );
  assert.match(
    await run(cluster, "queues show mail 0 -p 1"),
    /^state +dead[^]*one/m,
  );
  assert.match(await run(cluster, "queues show mail 0 -p 0"), /^state +ready/m);
  const { err } = await cluster.run("queues jobs --log mail -p 1".split(" "));
  assert.match(err, /--partition requires --topic/);
});
