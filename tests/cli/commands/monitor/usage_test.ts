/** Tests `proglog cluster usage`. */
import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("cluster usage says why a user holds more producers than the table has", async () => {
  await using cluster = await TestCluster.start();
  const run = (line: string) => cluster.run(line.split(" "));
  await run("queues set mail");
  assert.doesNotMatch((await run("cluster usage")).err, /include/);
  await run("produce -t mail --job-id a x");
  const { err } = await run("cluster usage");
  assert.match(err, /producers include its transaction_producers/);
});
