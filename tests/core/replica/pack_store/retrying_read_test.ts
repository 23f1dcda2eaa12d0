/** Tests the limits on the retries of a task's reads. */
import assert from "node:assert/strict";
import { type ErrorCode, ProglogError } from "../../../../core/errors.ts";
import type { Pack } from "../../../../core/pack/manifest.ts";
import { NO_PAUSE, type Pause } from "../../../../core/pack/run.ts";
import { withRetries } from "../../../../core/replica/pack_store/retrying_read.ts";
import { sleep } from "../../../../core/timing/time.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";

/** Returns the number of attempts of a read that always fails after `delayMs`. */
async function countAttempts(
  { code = "unavailable", delayMs = 0, pause = NO_PAUSE }: {
    code?: ErrorCode;
    delayMs?: number;
    pause?: Pause;
  },
): Promise<number> {
  const time = new VirtualTime();
  let count = 0;
  const read = withRetries(async () => {
    count += 1;
    await sleep(time, delayMs);
    throw new ProglogError(code, "The read failed");
  }, {
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    pause,
    signal: new AbortController().signal,
  });
  const result = read({} as Pack, { position: 0, length: 1 });
  await assert.rejects(time.settled(result, 60_000), { code });
  return count;
}

Deno.test("withRetries() gives up after 10 attempts", async () => {
  assert.equal(await countAttempts({}), 10);
});

Deno.test("withRetries() gives up once a read has been failing for 30 seconds", async () => {
  assert.equal(await countAttempts({ delayMs: 20_000 }), 2);
});

Deno.test("withRetries() does not read a damaged pack again", async () => {
  assert.equal(await countAttempts({ code: "corrupt" }), 1);
});

Deno.test("withRetries() stops when its task is abandoned", async () => {
  const pause = () => {
    throw new ProglogError("unavailable", "The task was abandoned");
  };
  assert.equal(await countAttempts({ pause }), 1);
});
