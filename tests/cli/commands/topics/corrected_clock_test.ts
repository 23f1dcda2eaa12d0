/** Tests the time of the last record of a topic after a wrong clock was corrected. */
import assert from "node:assert/strict";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("listings show the time of the last record after a clock was ahead", async () => {
  const { now } = Date;
  using cleanup = new DisposableStack();
  cleanup.defer(() => Date.now = now);
  // The agent starts with the wrong clock, so it cannot tell that the later one is right.
  Date.now = () => now() + 2 * HOUR_MS;
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("topics create pay --partitions 2");
  await run("produce -t pay -p 1 early");
  Date.now = now;
  assert.match(await run("topics list"), /ahead: wrong clock/);

  await run("produce -t pay -p 1 correct");
  const listings = [
    "topics list",
    "topics describe pay",
    "status",
  ];
  for (const line of listings) {
    assert.doesNotMatch(await run(line), /ahead: wrong clock/, line);
  }
  const { appendedMs } = await cluster.client.logs.describe("pay/1");
  assert.ok(appendedMs! <= Date.now());
});
