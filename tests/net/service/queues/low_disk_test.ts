/** Tests a queue on an agent that rejects appends in order to keep some space free. */
import assert from "node:assert/strict";
import { TestCluster } from "../../../cli/support/cluster.ts";
import { until } from "../../../e2e/support/process.ts";

const DELAY_MS = 120_000;

/** Moves `Date.now` ahead until the result is disposed. */
function advanceWallClock(durationMs) {
  const { now } = Date;
  Date.now = () => now() + durationMs;
  return { [Symbol.dispose]: () => Date.now = now };
}

Deno.test("workers drain a backlog while the agent rejects appends for lack of space", async () => {
  const options = { diskFreeMinBytes: 0 };
  await using cluster = await TestCluster.start(options);
  const queue = cluster.client.queue("mail");
  const ids = await queue.addBulk(
    ["a", "b", "c"].map((id) => ({ id, data: id })),
  );
  const reminders = cluster.client.queue("reminders");
  const idle = reminders.work(() => undefined);
  await reminders.addBulk(
    ["due", "canceled"].map((id) => ({ id, data: id, delayMs: DELAY_MS })),
  );
  await until("the reminders are in the store", async () => {
    const [{ nextOffset }] = await Array.fromAsync(
      cluster.client.cursors.list({ log: "reminders" }),
    );
    return nextOffset === 2;
  });
  await idle.close();
  const hooks = cluster.client.queue("hooks", { byKey: true });
  await hooks.addBulk(
    ["bad", "next"].map((id) => ({ id, key: "k", data: id })),
  );
  await cluster.stop();
  using _ = advanceWallClock(DELAY_MS);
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
  assert.equal(await reminders.cancel("canceled"), true);
  const sender = reminders.work(() => "sent");
  const signal = AbortSignal.timeout(20_000);
  assert.equal(await reminders.waitFor("due", { signal }), "sent");
  await sender.close();
  const caller = hooks.work((job) => job.id === "bad" ? job.dead("no") : "ok");
  assert.equal(await hooks.waitFor("next", { signal }), "ok");
  await caller.close();
  const dead = cluster.client.queues.jobs({
    log: "hooks",
    queue: "workers",
    state: "dead",
  });
  assert.deepEqual(await Array.fromAsync(dead, ({ id }) => id), ["bad"]);
});
