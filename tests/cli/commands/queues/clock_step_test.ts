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
