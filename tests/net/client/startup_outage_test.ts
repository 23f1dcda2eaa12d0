/** Tests long-running operations that start while the agent of a connected client restarts. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { TestCluster } from "../../cli/support/cluster.ts";

/** The time for which the agent refuses connections. */
const OUTAGE_MS = 500;

Deno.test("a worker and a subscription with a time limit start through a restart", async () => {
  await using cluster = await TestCluster.start();
  await using client = cluster.connect();
  const queue = client.queue("mail");
  await queue.add("data", { id: "a" });
  await cluster.stop();
  const worker = queue.work(() => "sent");
  const readFirst = async () => {
    for await (const batch of client.topic("mail").subscribe({ cursor: "c" })) {
      return batch.partition;
    }
  };
  const results = Promise.allSettled([
    Promise.race([queue.waitFor("a"), worker.finished]),
    readFirst(),
  ]);
  await sleep(OUTAGE_MS);
  await cluster.resume();
  assert.deepEqual((await results).map((it) => it.reason ?? it.value), [
    "sent",
    0,
  ]);
  await worker.close();
});
