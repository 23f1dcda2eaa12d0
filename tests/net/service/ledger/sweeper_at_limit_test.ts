/** Tests the sweeper on a ledger that exceeds the size of one pass. */
import assert from "node:assert/strict";
import { PASS_MS, withSweepers } from "./sweeper_fixture.ts";

Deno.test("LedgerSweeper catches up with more entries than one pass takes", () =>
  withSweepers(async ({ fixture, write, age, list }) => {
    for (let from = 0; from < 110_000; from += 1_000) {
      await write(
        ...Array.from(
          { length: 1_000 },
          (_, n) => [`k${from + n}`, 1, n % 100 === 0 ? Infinity : 1],
        ),
      );
    }
    await age();
    await fixture.sleep(PASS_MS);
    assert.equal((await list()).length, 1_100);
  }));
