/** Tests that a `queues` command that covers one partition does not speak for its topic. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("queues names partition 0 if its topic has other partitions", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("topics create pay --partitions 2");
  await run("queues set pay");
  await run("produce --topic pay --partition 1 a b");
  const expected: Readonly<Record<string, RegExp>> = {
    "jobs pay": /^no open jobs in partition 0 of topic pay\n$/,
    "failures pay": /^no failed jobs in partition 0 of topic pay\n$/,
    "jobs --topic pay -p 0": /^partition 0 of topic pay:\nno open jobs\n$/,
    "discard pay --all ready --dry-run": /0 jobs of queue pay \(partition 0\)/,
    "list --log pay": /^QUEUE +PARTITION .*\npay +0 /,
    "pause pay": /^paused queue pay \(partition 0\)\n$/,
  };
  for (const [line, pattern] of Object.entries(expected)) {
    assert.match(await run(`queues ${line}`), pattern);
  }
  await run("queues set mail");
  assert.equal(await run("queues jobs mail"), "no open jobs\n");
});

Deno.test("queues --topic says if some partitions lack the queue", async () => {
  await using cluster = await TestCluster.start();
  const readNotices = async (line: string): Promise<string> =>
    (await cluster.run(line.split(" "))).err;
  await readNotices("topics create pay --partitions 3");
  await cluster.client.queues.put({ log: "pay", queue: "workers" });
  for (const subcommand of ["list", "jobs", "pause"]) {
    assert.match(
      await readNotices(`queues ${subcommand} --topic pay`),
      /queue pay exists in only 1 of 3 partitions/,
    );
  }
  assert.equal(await readNotices("queues jobs --topic pay -p 0"), "");
  assert.doesNotMatch(await readNotices("queues set pay"), /exists in only/);
  assert.equal(await readNotices("queues jobs --topic pay"), "");
});
