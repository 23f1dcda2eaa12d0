/** Tests the listings of a queue after the clock has stepped back. */
import assert from "node:assert/strict";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("queues jobs lists a job that a worker would run as ready after the clock steps back", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  const countDelayed = async (): Promise<number> =>
    JSON.parse(await run("queues --json")).queues[0].delayed;
  await run("queues set mail");
  await run("produce -t mail --delay 500ms a");
  await until(
    "the job is due",
    async () =>
      await countDelayed() === 0 &&
      /\bready\b/.test(await run("queues jobs mail")),
  );

  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(() => Date.now = now);
  Date.now = () => now() - HOUR_MS;
  assert.equal(await countDelayed(), 0);
  assert.match(await run("queues jobs mail"), /^0 +ready /m);
});

Deno.test("a later record bounds the age of a job and a lag that start in the future", async () => {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(() => Date.now = now);
  await run("queues set mail");
  await run("groups reset billing --topic mail --to earliest");
  Date.now = () => now() + 72 * HOUR_MS;
  for (const value of "abc") await run(`produce -t mail ${value}`);
  Date.now = now;
  assert.match(await run("queues"), /#0, age unknown/);

  await run("produce -t mail d");
  Date.now = () => now() + 2 * HOUR_MS;
  await run("produce -t mail e");
  const { queues: [{ oldest }] } = JSON.parse(await run("queues --json"));
  assert.equal(oldest.offset, 0);
  assert.equal(Math.floor(oldest.age_min_ms / HOUR_MS), 2);
  assert.match(await run("groups"), /^billing .* at least 2 h/m);
});
