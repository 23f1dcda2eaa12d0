/** Tests which nodes `storage pack` waits for, with scripted snapshots. */
import assert from "node:assert/strict";
import { waitForErasure } from "../../../../cli/commands/storage/pack.ts";

const ERASED = { storage: { isErased: true, erasureIndex: 7 } };
const ERASING = { storage: { isErased: false, erasureIndex: 7 } };

/**
 * Waits with a leader that has finished and a follower that reports `statuses` in
 * turn, repeating the last one. Returns the number of polls.
 */
async function countPolls(statuses: unknown[], timeoutMs = 60_000) {
  let count = 0;
  const takeSnapshot = () => {
    const status = statuses[Math.min(count++, statuses.length - 1)];
    const nodes = [
      { name: "a", role: "leader", status: ERASED },
      { name: "b", role: "voter", status },
    ];
    return Promise.resolve({ leader: "a", nodes });
  };
  const statusLine = { show: () => undefined };
  await waitForErasure({
    erasureIndex: 7,
    timeoutMs,
    takeSnapshot,
    statusLine,
  });
  return count;
}

Deno.test("waitForErasure() waits for a reachable follower after the leader has finished", async () => {
  assert.equal(await countPolls([ERASING, ERASING, ERASED]), 3);
});

Deno.test("waitForErasure() does not wait for an unreachable follower", async () => {
  assert.equal(await countPolls([undefined]), 1);
});

Deno.test("waitForErasure() stops waiting for a reachable follower after the timeout", async () => {
  assert.equal(await countPolls([ERASING], 50), 2);
});

Deno.test("waitForErasure() reports an open transaction once, and waits for it beyond the timeout", async () => {
  const blocked = {
    storage: { ...ERASING.storage, blockingTransaction: "etl" },
  };
  const statuses = [blocked, blocked, ERASED];
  const reported: string[] = [];
  await waitForErasure({
    erasureIndex: 7,
    timeoutMs: 1,
    takeSnapshot: () =>
      Promise.resolve({
        leader: "a",
        nodes: [{ name: "a", role: "leader", status: statuses.shift() }],
      }),
    statusLine: { show: () => undefined },
    onTransaction: (id) => reported.push(id),
  });
  assert.deepEqual([reported, statuses], [["etl"], []]);
});

Deno.test("waitForErasure() waits for a working follower, but not for one with a broken disk", async () => {
  const leader = { storage: { ...ERASING.storage, isErasedLocally: true } };
  const working = { ...ERASING, failedChecks: [] };
  const broken = { storage: { ...ERASING.storage, error: "the disk is full" } };
  const statuses = [working, working, ERASED, ERASED];
  await waitForErasure({
    erasureIndex: 7,
    timeoutMs: 50,
    takeSnapshot: () =>
      Promise.resolve({
        leader: "a",
        nodes: [
          { name: "a", role: "leader", status: leader },
          { name: "b", role: "voter", status: statuses.shift() },
          { name: "c", role: "voter", status: broken },
        ],
      }),
    statusLine: { show: () => undefined },
  });
  assert.deepEqual(statuses, []);
});
