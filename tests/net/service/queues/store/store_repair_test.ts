/** Tests the repair of a store whose records an administrator has given up. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../../core/cluster/queues/queue_commands.ts";
import { QUEUES } from "../../../../../core/cluster/section_tags.ts";
import {
  createCluster,
  locate,
  packAll,
} from "../../../../core/replica/packs/pack_world.ts";
import { DAY_MS, Fixture, QUEUE, testQueue } from "../queue_fixture.ts";
import {
  assertStoreIsEmpty,
  countWaiting,
  drain,
  MOVE_MS,
  park,
  range,
  skip,
} from "./store_fixture.ts";

/** Opens the queue on a new leader, which repairs the store, and returns a worker. */
async function reopen(f, options) {
  assert.ok(f.queue.store.needsRepair);
  f.lead();
  const worker = await f.join("b", options);
  await f.time.run(MOVE_MS);
  assert.ok(!f.queue.store.needsRepair);
  return worker;
}

testQueue(
  "repairStore() keeps the jobs after a trim of the store",
  async (f) => {
    await f.join("a", { capacity: 0 });
    await park(f, 3, { delayMs: DAY_MS });
    const { log } = f.queue.store;
    const position = log.endOffset;
    await park(f, 3, { delayMs: 2 * DAY_MS });
    await f.time.settled(log.trim(position));
    const worker = await reopen(f);
    assert.deepEqual([countWaiting(f), worker.jobs], [3, []]);
    await skip(f, 2 * DAY_MS);
    assert.deepEqual(await drain(f, worker), [3, 4, 5]);
    assertStoreIsEmpty(f);
  },
);

testQueue(
  "repairStore() drops returned jobs without an entry, and releases jobs without a guard",
  async (f) => {
    const first = await f.join("a", { capacity: 2 });
    await park(f, 1, { delayMs: DAY_MS });
    await skip(f, DAY_MS);
    await f.add(1, { key: "k" });
    await f.time.run(100);
    await f.settle("a", [first.jobs[1]], "retry", { retryAfterMs: DAY_MS });
    await f.time.until(() => countWaiting(f) === 1);
    await f.time.run(100);
    const { log } = f.queue.store;
    const position = log.endOffset;
    await park(f, 3, { key: "k" });
    await f.time.settled(log.trim(position));
    const worker = await reopen(f);
    assert.deepEqual(await drain(f, worker), [2, 3, 4]);
    assertStoreIsEmpty(f);
  },
  { isByKey: true },
);

Deno.test("repairStore() keeps the jobs on both sides of an accepted loss, but no ended one", async () => {
  await using cluster = await createCluster(["a"]);
  await cluster.enable();
  const leader = await cluster.leader();
  const { replica } = leader;
  const f = new Fixture({ log: replica, time: cluster.time });
  const open = { kind: "open", ...QUEUE, offset: 0, createdBy: "" };
  const bytes = encodeQueueCommand(open);
  await f.time.settled(replica.execute({ section: QUEUES, bytes }));
  f.lead();
  try {
    await f.join("a", { capacity: 0 });
    const positions = [];
    for (let pack = 0; pack < 3; pack++) {
      positions.push(f.queue.store.log?.endOffset ?? 0);
      await park(f, 70, { delayMs: DAY_MS });
      await packAll(cluster);
      await f.time.run(10_000);
    }
    // The tombstone follows the loss, and the entry that it deletes precedes it.
    const cancellation = { offset: 5, outcome: "done" };
    await f.time.settled(f.queue.applyOperatorResults([cancellation]));
    await f.time.run(MOVE_MS);
    const lost = locate(leader, positions[1], f.queue.store.id);
    assert.deepEqual([lost.fromOffset, lost.endOffset], positions.slice(1));
    cluster.bucket.objects.delete(lost.key);
    await f.time.settled(replica.acceptLoss({ dryRun: false }), 60_000);
    await f.time.run(5_000);
    const worker = await reopen(f, { capacity: 200 });
    assert.equal(countWaiting(f), 139);
    await skip(f, DAY_MS);
    const kept = [...range(0, 5), ...range(6, 70), ...range(140, 210)];
    assert.deepEqual(await drain(f, worker), kept);
    assert.deepEqual([countWaiting(f), f.state.store.returned.size], [0, 0]);
  } finally {
    f.queues.close();
  }
});
