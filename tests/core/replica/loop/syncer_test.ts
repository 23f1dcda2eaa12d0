/** Tests the measurements of `Syncer`. */
import assert from "node:assert/strict";
import { Syncer } from "../../../../core/replica/loop/syncer.ts";

Deno.test("Syncer keeps the duration of a slow sync after faster ones", async () => {
  let nowMs = 0;
  const durationsMs = [3, 900, 3];
  const syncer = new Syncer({
    log: { sync: () => Promise.resolve(nowMs += durationsMs.shift()) },
    clock: { monotonicMs: () => nowMs },
    fsync: { kind: "always" },
    loop: { wake() {} },
    onFailure: assert.fail,
  });
  for (const readyNumber of [1, 2, 3]) {
    syncer.recordWrite(readyNumber, { entries: [] });
    syncer.start();
    while (syncer.isRunning) await Promise.resolve();
  }
  assert.equal(syncer.lastSyncMs, 3);
  assert.deepEqual(syncer.slowSyncs, { count: 1, lastMs: 900 });
});
