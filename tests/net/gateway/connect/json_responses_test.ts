// Tests the fields and statuses of JSON responses.

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { TestCluster } from "../../../cli/support/cluster.ts";

Deno.test("JSON over HTTP", async (t) => {
  await using cluster = await TestCluster.start({ recordBytesMax: 1_000 });
  const call = (method: string, request: object) =>
    fetch(`http://${cluster.address}/log.v1.Log/${method}`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify(request),
    });

  await t.step(
    "a single record has its append time and the log's next offset",
    async () => {
      const times = [];
      for (const value of ["a", "b"]) {
        await delay(3);
        const before = Date.now();
        await cluster.client.produce(value);
        times.push([before, Date.now()]);
      }
      const stream = await call("ConsumeStream", { at_end: "AT_END_STOP" });
      const responses = (await stream.text()).trim().split("\n")
        .map((line) => JSON.parse(line));
      responses.push(await (await call("Consume", { offset: 1 })).json());
      assert.deepEqual(responses.map((response) => response.baseOffset), [
        "0",
        "1",
        "1",
      ]);
      for (const { record, appendTimeMs, nextOffset } of responses) {
        const [from, to] = times[record.offset];
        assert.ok(appendTimeMs >= from - 1 && appendTimeMs <= to + 1);
        assert.equal(nextOffset, "2");
      }
    },
  );

  await t.step("an oversized record gets 413", async () => {
    const value = btoa("x".repeat(2_000));
    const response = await call("Produce", { record: { value } });
    assert.equal((await response.json()).code, "resource_exhausted");
    assert.equal(response.status, 413);
  });
});
