/** Tests a queue on an agent that rejects appends in order to keep some space free. */
import assert from "node:assert/strict";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { until } from "../../../e2e/support/process.ts";

Deno.test("workers drain a backlog while the agent rejects appends for lack of space", async () => {
  const options = { diskFreeMinBytes: 0 };
  await using cluster = await TestCluster.start(options);
  const queue = cluster.client.queue("mail");
  const ids = await queue.addBulk(
    ["a", "b", "c"].map((id) => ({ id, data: id })),
  );
  await cluster.stop();
  options.diskFreeMinBytes = Number.MAX_SAFE_INTEGER;
  await cluster.resume();
  await using impatient = cluster.connect(200);
  await until(
    "appends are rejected",
    () =>
      impatient.produce("x").then(
        () => false,
        ({ code }) => code === "disk_full",
      ),
  );
  assert.equal(await queue.cancel("c"), true);
  const worker = queue.work(({ data }) => data.toUpperCase());
  const results = ids.slice(0, 2).map((id) =>
    queue.waitFor(id, { signal: AbortSignal.timeout(20_000) })
  );
  assert.deepEqual(await Promise.all(results), ["A", "B"]);
  await worker.close();
});
