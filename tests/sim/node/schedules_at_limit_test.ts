/** Tests a topic that has as many schedules as its limit allows. */
import assert from "node:assert/strict";
import { HOUR_MS } from "../../../core/timing/time.ts";
import { start, TOPIC } from "./schedule_fixture.ts";

Deno.test("PutSchedule rejects the 1,001st schedule of a topic until one is deleted", async () => {
  const f = await start();
  for (let n = 0; n < 1_000; n++) await f.put(`${n}`, { everyMs: HOUR_MS });
  await assert.rejects(f.put("a", { everyMs: HOUR_MS }), /has 1000 schedules/);
  await f.put("0", { everyMs: 2 * HOUR_MS });
  assert.equal(await f.run(f.client.queues.deleteSchedule(TOPIC, "1")), true);
  await f.put("a", { everyMs: HOUR_MS });
  f.stepClocks(2 * HOUR_MS);
  await f.wait(10_000);
  assert.equal((await f.list()).filter(({ lastMs }) => lastMs).length, 1_000);
});
