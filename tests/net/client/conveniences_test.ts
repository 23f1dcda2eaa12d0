// Tests the client's convenience features: `logs.ensure` and JSON values.

import assert from "node:assert/strict";
import { decodeJson } from "../../../net/client/mod.ts";
import { TestCluster } from "../../cli/support/cluster.ts";

Deno.test("the client offers convenience features", async (t) => {
  await using cluster = await TestCluster.start();
  const { client } = cluster;

  await t.step("logs.ensure() creates a log once", async () => {
    const ensure = (retentionMs: number) =>
      client.logs.ensure("a", { retentionMs });
    const [first, second] = await Promise.all([ensure(1e9), ensure(1e9)]);
    assert.equal(first.id, second.id);
    assert.equal((await ensure(1)).retentionMs, 1e9);
  });

  await t.step("JSON values survive a round trip", async () => {
    const values = [{ a: [1, "é"] }, null, "text", 0];
    await client.produce(values.map((json) => ({ json, key: "k" })));
    await client.produce({ value: "plain" });
    const records = await Array.fromAsync(client.records());
    assert.deepEqual(records.slice(0, 4).map(decodeJson), values);
    assert.throws(() => decodeJson(records[4]), /offset 4.*not valid JSON/);
    for (const json of [undefined, 1n]) {
      await assert.rejects(client.produce({ json }), /serializable as JSON/);
    }
  });
});
