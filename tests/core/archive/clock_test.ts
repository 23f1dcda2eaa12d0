/** Tests that sweeps and restores do not trust a wall clock that has jumped. */
import assert from "node:assert/strict";
import { DAY_MS, HOUR_MS } from "../../../core/timing/time.ts";
import { ArchiveWorld } from "./archive_world.ts";

/** Appends records while the clock is wrong by `aheadMs`. */
async function produceSkewed(
  cluster: ArchiveWorld,
  aheadMs: number,
  count: number,
) {
  cluster.clockAheadMs = aheadMs;
  await cluster.produce(count);
  await cluster.backUp();
  await cluster.time.run(2_000);
  cluster.clockAheadMs = 0;
}

for (const aheadMs of [2 * DAY_MS, -2 * DAY_MS]) {
  Deno.test(`a sweep keeps the history while the clock is off by ${aheadMs / DAY_MS} days`, async () => {
    await using cluster = await ArchiveWorld.create(["a"], {
      eraseWithinMs: 4_000,
    });
    await cluster.produce(60);
    const { replica } = await cluster.backUp();
    const before = await cluster.catalog();
    const { sweeps } = replica.archiveStatus.counters;
    await produceSkewed(cluster, aheadMs, 60);
    await cluster.produce(1);
    assert.ok(replica.archiveStatus.counters.sweeps > sweeps);
    await cluster.world.stop("a");
    await cluster.open("a");
    await cluster.produce(60);
    const restarted = (await cluster.backUp()).replica;
    await cluster.time.until(
      () => restarted.archiveStatus.counters.sweeps > 1,
      60_000,
    );
    assert.deepEqual(
      restarted.stats.passes.map((
        { task, hasCompleted, ageMs },
      ) => [task, hasCompleted, ageMs < 4_000]),
      [["archive_sweep", true, true], ["archive_inspection", true, true]],
    );
    const { points } = await cluster.catalog();
    assert.deepEqual(points.slice(0, before.points.length), before.points);
  });
}

Deno.test("a restore to a time includes earlier entries that are stamped in the future", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  await produceSkewed(cluster, DAY_MS, 60);
  await cluster.produce(20);
  const toMs = cluster.time.wallMs() - 1;
  await cluster.produce(20);
  const { replica } = await cluster.backUp();
  assert.deepEqual(
    await cluster.readRestored(cluster.to(toMs)),
    cluster.values.slice(0, 83),
  );
  assert.ok(replica.archiveStatus.restorableToMs! <= cluster.time.wallMs());
});

Deno.test("a restore to a time during a jump ahead fails, and names the entries", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  const toMs = cluster.time.wallMs() + 500;
  await produceSkewed(cluster, DAY_MS, 5);
  await cluster.produce(3);
  await cluster.backUp();
  assert.deepEqual(await restoreCandidates(cluster, cluster.to(toMs)), [3, 8]);
});

Deno.test("a restore to a time fails if a past jump ahead makes it ambiguous", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  await produceSkewed(cluster, HOUR_MS, 40);
  await cluster.produce(40);
  await cluster.backUp();
  const toMs = cluster.time.wallMs() + 120_000;
  const target = { kind: "time", toMs, nowMs: toMs + DAY_MS } as const;
  assert.deepEqual(await restoreCandidates(cluster, { target }), [3, 83]);
});

for (const countBeforeJump of [0, 20]) {
  Deno.test(`a restore to a time ${countBeforeJump} entries before a jump back fails, and names the entries`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    await cluster.produce(3);
    await cluster.backUp();
    const toMs = cluster.time.wallMs();
    await cluster.time.run(1);
    await cluster.produce(countBeforeJump);
    await produceSkewed(cluster, -HOUR_MS, 60);
    await cluster.produce(3);
    await cluster.backUp();
    assert.deepEqual(await restoreCandidates(cluster, cluster.to(toMs)), [
      3,
      63 + countBeforeJump,
    ]);
    assert.deepEqual(
      await cluster.readRestored(cluster.to(cluster.time.wallMs())),
      cluster.values,
    );
  });
}

/** Restores each entry that an ambiguous restore names, and counts its records. */
async function restoreCandidates(cluster: ArchiveWorld, options: object) {
  const { message, details } = await cluster.readRestored(options).then(
    () => assert.fail("the restore succeeded"),
    (error) => error,
  );
  assert.equal(details.kind, "restore_ambiguous", message);
  const counts: number[] = [];
  for (const [, index] of message.matchAll(/entry (\d+)/g)) {
    const target = { kind: "entry", index: Number(index) } as const;
    counts.push((await cluster.readRestored({ target })).length);
  }
  return counts;
}

Deno.test("archiveStatus has no restorable time in the future after the clock is corrected", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  const { replica } = await cluster.backUp();
  cluster.clockAheadMs = 45 * DAY_MS;
  await cluster.produce(60);
  await cluster.backUp();
  // An inspection under the wrong clock accepts the times of these objects.
  await cluster.time.run(120_000);
  cluster.clockAheadMs = 0;
  const getEndMs = () => replica.archiveStatus.restorableToMs;
  assert.ok((getEndMs() ?? 0) <= cluster.time.wallMs());

  await cluster.produce(3);
  await cluster.backUp();
  await cluster.time.until(() => getEndMs() !== undefined, 5_000);
  assert.ok(getEndMs()! <= cluster.time.wallMs());
});

Deno.test("archiveStatus follows each upload after a restore point from a clock that was ahead", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  await produceSkewed(cluster, 3 * DAY_MS, 60);
  const { replica } = await cluster.backUp();
  for (let round = 0; round < 2; round++) {
    await cluster.time.run(500);
    const appendedMs = Math.floor(cluster.time.wallMs());
    await cluster.produce(1);
    await cluster.backUp();
    const { points } = await cluster.catalog();
    assert.ok(points.at(-1).timeMs > appendedMs + DAY_MS);
    if (round > 0) {
      assert.ok(replica.archiveStatus.restorableToMs >= appendedMs);
    }
  }
});

Deno.test("archiveStatus has no restorable time before the first restore point after a clock was behind", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  const { replica } = await cluster.backUp();
  const getStartMs = () => replica.archiveStatus.restorableFromMs;
  await cluster.time.until(() => getStartMs() !== undefined, 120_000);
  const startMs = getStartMs();
  cluster.clockAheadMs = -DAY_MS;
  await cluster.produce(3);
  await cluster.backUp();
  await cluster.time.run(120_000);
  cluster.clockAheadMs = 0;
  assert.equal(getStartMs() ?? startMs, startMs);

  await cluster.produce(3);
  await cluster.backUp();
  await cluster.time.until(() => getStartMs() !== undefined, 5_000);
  assert.equal(getStartMs(), startMs);
});

Deno.test("archiveStatus and verifyArchive() make up no restorable times while the clock is behind", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(3);
  const { replica } = await cluster.backUp();
  const getStartMs = () => replica.archiveStatus.restorableFromMs;
  await cluster.time.until(() => getStartMs() !== undefined, 120_000);
  cluster.clockAheadMs = -DAY_MS;
  await cluster.produce(3);
  await cluster.backUp();
  await cluster.time.run(120_000);
  assert.equal(getStartMs(), undefined);
  const verification = replica.verifyArchive(cluster.verifyOptions);
  const report = await cluster.time.settled(verification);
  assert.equal(report.restorableFromMs, undefined);
  assert.ok(report.restorableIndex > 0);
});
