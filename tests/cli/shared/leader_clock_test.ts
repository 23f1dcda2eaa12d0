/** Tests the warning about the ages that a leader with a wrong clock reports. */
import assert from "node:assert/strict";
import { describeLeaderClock } from "../../../cli/shared/cluster_time.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

Deno.test("describeLeaderClock() warns only if the leader's clock is wrong", () => {
  const describe = (...skewsMs: number[]) =>
    describeLeaderClock(skewsMs.map((skewMs, n) => ({
      name: "abc"[n],
      role: n === 0 ? "leader" : "voter",
      status: { nodeName: "abc"[n], nowMs: BigInt(Date.now() + skewMs) },
    })) as never);
  assertText("a leader whose clock is ahead", describe(45 * DAY_MS, 0, 0));
  assert.equal(describe(0, 45 * DAY_MS, 0), undefined);
  assert.equal(describe(DAY_MS, DAY_MS, DAY_MS), undefined);
});
