// Tests of the configuration that `proglog copy` gives a new target.

import assert from "node:assert/strict";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("copy --from and copy --topic give a target the same configuration", async () => {
  await using cluster = await TestCluster.start();
  const { topics, logs } = cluster.client;
  const inherited = { "max.message.bytes": "8000000" };
  const configs = { ...inherited, "retention.ms": "86400000" };
  await topics.create("big", { partitionCount: 2, configs });
  await logs.alter("big/1", { labels: { site: "north" } });
  for (
    const line of [
      "--topic big --to a",
      "--from big --to b",
      "--from big --to c/d",
      "--from big/1 --to e",
    ]
  ) {
    const args = line.split(" ");
    const { code, err } = await cluster.run(["copy", ...args]);
    assert.equal(code, 0, err);
    assert.deepEqual((await topics.describe(args[3])).configs, inherited, line);
  }
  assert.equal((await logs.describe("e")).labels.site, "north");
});
