/** Tests what commands say about ages after a clock that was behind has been corrected. */
import assert from "node:assert/strict";
import { MINUTE_MS } from "../../../core/timing/time.ts";
import { TestCluster } from "../support/cluster.ts";

const LISTINGS = [
  "topics list",
  "topics describe mail",
  "queues",
  "queues jobs mail",
  "queues show mail 0",
  "groups",
  "status",
];
const WARNING = /ages may be up to 30 min too high/;

/** Adds a job while the clock is off by `skewMs`, and returns the output of each listing afterwards. */
async function listAfterSkew(
  skewMs: number,
  lines: readonly string[],
): Promise<string[]> {
  await using cluster = await TestCluster.start();
  const run = async (line: string): Promise<string> => {
    const { out, err } = await cluster.run(line.split(" "));
    return (out + err).replace(/\s+/g, " ");
  };
  await run("queues set mail");
  {
    const { now } = Date;
    using cleanup = new DisposableStack();
    cleanup.defer(() => Date.now = now);
    Date.now = () => now() + skewMs;
    await run("produce -t mail job");
    await run("status");
  }
  return await Array.fromAsync(lines, run);
}

Deno.test("listings warn of high ages after a clock was behind", async () => {
  const [doctor, ...outputs] = await listAfterSkew(-30 * MINUTE_MS, [
    "doctor",
    ...LISTINGS,
  ]);
  outputs.forEach((output, n) => assert.match(output, WARNING, LISTINGS[n]));
  assert.match(
    doctor,
    /leader's clock was 30 min behind/,
  );
  assert.doesNotMatch(doctor, /30 min ahead of the trusted time/);
});

Deno.test("listings do not warn of high ages after a clock was ahead", async () => {
  for (const output of await listAfterSkew(30 * MINUTE_MS, LISTINGS)) {
    assert.doesNotMatch(output, /too high/);
  }
});
