/**
 * Tests that syncs never overlap and that callers who arrive during one share
 * the next.
 */

import assert from "node:assert/strict";
import { coalesceCalls } from "../../../core/log/log_writer.ts";

/** Returns a coalesced sync whose executions the test settles by hand. */
function slowSync() {
  const runs: { resolve(): void; reject(error: Error): void }[] = [];
  const sync = coalesceCalls(() =>
    new Promise((resolve, reject) => runs.push({ resolve, reject }))
  );
  return { sync, runs };
}

/** Runs pending promise callbacks. */
async function drain(): Promise<void> {
  for (let i = 0; i < 20; i++) await Promise.resolve();
}

Deno.test("coalesceCalls() makes calls during a run share the next run", async () => {
  const { sync, runs } = slowSync();
  const first = sync();
  const second = sync();
  const third = sync();
  assert.equal(runs.length, 1);
  assert.equal(second, third);
  runs[0]?.resolve();
  await first;
  await drain();
  assert.equal(runs.length, 2);
  const fourth = sync();
  assert.notEqual(fourth, second);
  runs[1]?.resolve();
  await second;
  await drain();
  assert.equal(runs.length, 3);
  runs[2]?.resolve();
  await fourth;
});

Deno.test("coalesceCalls() starts the next run after a failure", async () => {
  const { sync, runs } = slowSync();
  const first = sync();
  const second = sync();
  runs[0]?.reject(new Error("no disk"));
  await assert.rejects(first, /no disk/);
  await drain();
  runs[1]?.resolve();
  await second;
});

Deno.test("coalesceCalls() never overlaps runs, regardless of when a call arrives", async () => {
  for (let late = 0; late < 10; late++) {
    const { sync, runs } = slowSync();
    const calls = [sync(), sync()];
    runs[0]?.resolve();
    for (let i = 0; i < late; i++) await Promise.resolve();
    calls.push(sync());
    await drain();
    assert.equal(runs.length, 2, `after ${late} steps`);
    runs[1]?.resolve();
    await drain();
    runs[2]?.resolve();
    await Promise.all(calls);
  }
});
