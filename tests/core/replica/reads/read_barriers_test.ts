/** Tests the deadline of read barriers. */
import assert from "node:assert/strict";
import { ReadBarriers } from "../../../../core/replica/reads/read_barriers.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

Deno.test("ReadBarriers.wait() times out although the loop is blocked", async () => {
  const time = new VirtualTime();
  const barriers = new ReadBarriers({
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    retryMs: 500,
    loop: { wake: () => {} },
  });
  await assert.rejects(time.settled(barriers.wait()), { code: "unavailable" });
  assert.equal(time.timerCount, 0);
});
