/** Tests the prompt of `backup set --archive-keep` while a clock is wrong. */
import assert from "node:assert/strict";
import { describeLoss } from "../../../../cli/commands/storage/storage.ts";
import { DAY_MS, HOUR_MS } from "../../../../core/timing/time.ts";

Deno.test("describeLoss() warns if a wrong clock hides the restorable times", () => {
  const describe = (change: { behindMs: number; archiveKeepMs: number }) => {
    const storage = {
      backup: { restorableFromMs: 0n, earlierPeriods: [] },
      settings: { archiveKeepMs: BigInt(DAY_MS) },
    };
    const nodes = [change.behindMs, 0, 0].map((behindMs, n) => ({
      name: "abc"[n],
      role: n === 0 ? "leader" : "voter",
      status: { nowMs: BigInt(Date.now() - behindMs), storage },
    }));
    return describeLoss({ leader: "a", nodes } as never, change);
  };
  assert.match(
    describe({ behindMs: 3 * DAY_MS, archiveKeepMs: HOUR_MS })!,
    /^may give up restores/,
  );
  assert.equal(
    describe({ behindMs: 3 * DAY_MS, archiveKeepMs: 7 * DAY_MS }),
    undefined,
  );
  assert.equal(describe({ behindMs: 0, archiveKeepMs: HOUR_MS }), undefined);
});
