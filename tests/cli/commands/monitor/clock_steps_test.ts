/** Tests that `proglog doctor history` lists the steps of a node's wall clock. */
import assert from "node:assert/strict";
import { MINUTE_MS } from "../../../../core/timing/time.ts";
import { until } from "../../../e2e/support/process.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("doctor history lists a step of the wall clock and its correction", async () => {
  await using cluster = await TestCluster.start();
  const readHistory = async (): Promise<string> =>
    (await cluster.run(["doctor", "history"])).out.replace(/\s+/g, " ");
  const waitFor = (text: string): Promise<unknown> =>
    until(text, async () => (await readHistory()).includes(text));
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() - 12 * MINUTE_MS;
    cleanup.defer(() => Date.now = now);
    await waitFor("moved back by 12 min");
  }
  await waitFor("moved ahead by 12 min");
  assert.match(
    await readHistory(),
    /back by 12 min .* set back .* ahead by 12 min .* set ahead.* suspended/,
  );
});

Deno.test("doctor says that a leader's clock was wrong after it has been corrected", async () => {
  await using cluster = await TestCluster.start();
  const run = async (...args: string[]): Promise<string> =>
    (await cluster.run(args)).out.replace(/\s+/g, " ");
  const waitFor = (text: string): Promise<unknown> =>
    until(text, async () => (await run("doctor", "history")).includes(text));
  {
    using cleanup = new DisposableStack();
    const { now } = Date;
    Date.now = () => now() - 12 * MINUTE_MS;
    cleanup.defer(() => Date.now = now);
    await waitFor("moved back by 12 min");
  }
  await waitFor("moved ahead by 12 min");
  assert.match(
    await run("doctor"),
    /may have led .* 12 min behind .* ago\. Delayed jobs .* schedules/,
  );
});
