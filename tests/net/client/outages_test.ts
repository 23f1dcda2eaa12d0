/** Tests when a response without records ends the outage of a reader. */
import assert from "node:assert/strict";
import { ProglogError } from "../../../core/errors.ts";
import { OutagePolicy } from "../../../net/client/outages.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const RECONNECT_TIMEOUT_MS = 30_000;
const FAILURE = new ProglogError("unavailable", "There is no leader");

/**
 * Reconnects to an agent that accepts the reader and fails after `connectedMs`.
 * Returns the time at which the reader gives up, or Infinity.
 */
async function reconnectRepeatedly(connectedMs: number): Promise<number> {
  const time = new VirtualTime();
  const startMs = time.monotonicMs();
  const policy = new OutagePolicy({
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    timeoutMs: 10_000,
    reconnectTimeoutMs: RECONNECT_TIMEOUT_MS,
  });
  while (time.monotonicMs() - startMs < 4 * RECONNECT_TIMEOUT_MS) {
    policy.recordEmptyResponse();
    await time.run(connectedMs);
    const givesUp = policy.backOff(FAILURE).then(() => false, () => true);
    if (await time.settled(givesUp)) return time.monotonicMs() - startMs;
  }
  return Infinity;
}

Deno.test("OutagePolicy does not restart its timeout for an agent that fails soon after each response", async () => {
  const givenUpMs = await reconnectRepeatedly(500);
  assert.ok(givenUpMs >= RECONNECT_TIMEOUT_MS, `${givenUpMs}`);
  assert.ok(givenUpMs < 2 * RECONNECT_TIMEOUT_MS, `${givenUpMs}`);
});

Deno.test("OutagePolicy restarts its timeout once an idle reader has stayed connected", async () => {
  assert.equal(await reconnectRepeatedly(5_000), Infinity);
});
