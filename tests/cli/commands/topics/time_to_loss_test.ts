/** Tests the time until retention deletes a record that a wrong clock has dated. */
import assert from "node:assert/strict";
import { HOUR_MS, MINUTE_MS } from "../../../../core/timing/time.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("the time to loss follows retention for a record of a clock that was behind", async () => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;
  await client.logs.create("a", { retentionMs: HOUR_MS });
  await client.produce(["on time"], { log: "a" });
  await client.cursors.put({ log: "a", cursor: "c", start: "latest" });
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() - 2 * HOUR_MS;
    cleanup.defer(() => Date.now = now);
    await client.produce(["early"], { log: "a" });
  }
  const { timeToLossMs } = await client.cursors.get({ log: "a", cursor: "c" });
  assert.ok(timeToLossMs > 50 * MINUTE_MS, `${timeToLossMs}`);
  assert.ok(timeToLossMs <= HOUR_MS);
});
