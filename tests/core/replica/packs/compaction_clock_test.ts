/** Tests that no jump of the clock makes compaction delete a record early. */
import assert from "node:assert/strict";
import { encodeCursorCommand } from "../../../../core/cluster/cursors/cursor_commands.ts";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { createPauseCommand } from "../../../../core/cluster/logs/pause_command.ts";
import {
  CONFIRMED,
  PAUSE_LABEL,
} from "../../../../core/cluster/logs/retention_pause.ts";
import { CURSORS } from "../../../../core/cluster/section_tags.ts";
import { whenWarm } from "../../../../core/cold_read.ts";
import { offset } from "../../../../core/ids.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { CLUSTER } from "../../archive/archive_world.ts";
import { encodePairs } from "../../pack/support/compacted_logs.ts";
import { createLog } from "../support/replica_world.ts";
import { createCluster, packAll, requestErasure } from "./pack_world.ts";

const AGE_MS = 100_000;

/** Returns a sole node with a compacted log, and a clock that a test can move. */
async function createNode(label: string, otherLabels = []) {
  const cluster = await createCluster(["a"]);
  const { time, world } = cluster;
  const clock = {
    aheadMs: 0,
    wallMs: () => time.wallMs() + clock.aheadMs,
    monotonicMs: () => time.monotonicMs(),
  };
  const restart = async () => {
    await world.stop("a");
    return await cluster.open("a", CLUSTER, { clock });
  };
  const labels = new Map([
    [COMPACTION_LABELS.mode, "on"],
    [label, `${AGE_MS}`],
    ...otherLabels,
  ]);
  const id = await time.settled(createLog(await restart(), "log", { labels }));
  const getLog = () => world.node("a").replica.log(id);
  const append = (...pairs) =>
    time.settled(
      getLog().propose({ records: encodePairs(pairs), count: pairs.length }),
    );
  const hasRecord = async (at: number) => {
    const request = {
      offset: offset(at),
      endOffset: offset(at + 1),
      bytesMax: 1,
      headroomBytes: 0,
    };
    return (await time.settled(whenWarm(() => getLog().read(request))))
      ?.count === 1;
  };
  /** Checks that a record stays for most of the age, and is gone soon after `agesMax` ages. */
  const checkLifetime = async (at: number, agesMax = 1) => {
    await time.run(0.7 * AGE_MS);
    assert.ok(await hasRecord(at), "The record was deleted early");
    await time.run((agesMax - 0.4) * AGE_MS);
    assert.ok(!await hasRecord(at), "The record was not deleted");
  };
  return { cluster, clock, restart, append, hasRecord, checkLifetime };
}

Deno.test("a tombstone outlasts a jump ahead", async () => {
  const { cluster, clock, append, checkLifetime } = await createNode(
    COMPACTION_LABELS.tombstoneAgeMs,
  );
  await using _ = cluster;
  await append(["a", null], ["b", "1"]);
  await packAll(cluster);
  clock.aheadMs = 2 * DAY_MS;
  await cluster.time.run(10_000);
  clock.aheadMs = 0;
  await checkLifetime(0);
});

Deno.test("a tombstone outlasts a pause of retention", async () => {
  const { cluster, append, hasRecord } = await createNode(
    COMPACTION_LABELS.tombstoneAgeMs,
    [[PAUSE_LABEL, CONFIRMED]],
  );
  await using _ = cluster;
  await append(["b", "0"], ["a", null], ["b", "1"]);
  const { replica } = await packAll(cluster);
  await cluster.time.run(3 * AGE_MS);
  assert.deepEqual([await hasRecord(0), await hasRecord(1)], [false, true]);
  const release = createPauseCommand(replica.sections.logs.findId("log"), "");
  await cluster.time.settled(replica.execute(release));
  await cluster.time.run(2 * AGE_MS);
  assert.ok(!await hasRecord(1));
});

for (const end of ["reader", "release"]) {
  Deno.test(`a paused copy keeps unread records until the ${end} allows compaction`, async () => {
    const { cluster, append, hasRecord } = await createNode(
      COMPACTION_LABELS.tombstoneAgeMs,
      [[PAUSE_LABEL, CONFIRMED], ["copy.kafka", "c/t 0 keeps-unread"]],
    );
    await using _ = cluster;
    const { replica } = await cluster.leader();
    const cursor = { logId: replica.sections.logs.findId("log"), name: "g" };
    const move = (kind, offset) => ({
      section: CURSORS,
      bytes: encodeCursorCommand({ kind, ...cursor, offset }),
    });
    await cluster.time.settled(replica.execute(move("put", 0)));
    await append(["a", "0"], ["a", "1"], ["b", "2"]);
    await packAll(cluster);
    await cluster.time.run(3 * AGE_MS);
    assert.ok(await hasRecord(0));
    assert.equal(replica.packStatus.laggedLogCount, 1);
    await cluster.time.settled(replica.execute(
      end === "reader"
        ? move("reset", 3)
        : createPauseCommand(cursor.logId, ""),
    ));
    await cluster.time.run(AGE_MS);
    assert.ok(!await hasRecord(0));
  });
}

Deno.test("the lag protects a superseded record during a jump ahead", async () => {
  const { cluster, clock, append, checkLifetime } = await createNode(
    COMPACTION_LABELS.lagMs,
  );
  await using _ = cluster;
  await append(["a", "1"], ["a", "2"]);
  await packAll(cluster);
  clock.aheadMs = 2 * DAY_MS;
  await cluster.time.run(10_000);
  clock.aheadMs = 0;
  await checkLifetime(0);
});

for (const when of ["while it runs", "before it starts"]) {
  Deno.test(`a tombstone does not age if the leader's clock falls behind ${when}`, async () => {
    const { cluster, clock, restart, append, hasRecord } = await createNode(
      COMPACTION_LABELS.tombstoneAgeMs,
    );
    await using _ = cluster;
    await append(["a", null], ["b", "1"]);
    if (when === "while it runs") await cluster.time.run(2 * AGE_MS);
    clock.aheadMs = -2 * DAY_MS;
    if (when === "before it starts") await restart();
    const startMs = cluster.time.wallMs();
    const { replica: { manifest, sections } } = await packAll(cluster);
    // The correction is ignored for only a day, so a longer age depends on this time.
    const { compaction } = manifest.logs.get(sections.logs.findId("log"));
    assert.ok(compaction.tombstones[0].compactedAtMs >= startMs - 1_000);
    clock.aheadMs = 0;
    await append(["b", "2"]);
    await restart();
    await cluster.time.run(0.7 * AGE_MS);
    assert.ok(await hasRecord(0));
    await cluster.time.run(0.6 * AGE_MS);
    assert.ok(!await hasRecord(0));
  });
}

Deno.test("a tombstone that was compacted during a jump ahead expires with the next one", async () => {
  const { cluster, clock, restart, append, hasRecord, checkLifetime } =
    await createNode(COMPACTION_LABELS.tombstoneAgeMs);
  await using _ = cluster;
  await append(["a", null], ["b", "1"]);
  clock.aheadMs = 3_650 * DAY_MS;
  await requestErasure(cluster);
  await cluster.time.run(5_000);
  clock.aheadMs = 0;
  await restart();
  await append(["c", null], ["d", "1"]);
  await packAll(cluster);
  await checkLifetime(2);
  assert.ok(!await hasRecord(0));
});

Deno.test("a tombstone that was compacted during a jump ahead expires after the correction", async () => {
  const { cluster, clock, append, checkLifetime } = await createNode(
    COMPACTION_LABELS.tombstoneAgeMs,
  );
  await using _ = cluster;
  await append(["a", null], ["b", "1"]);
  clock.aheadMs = 400 * DAY_MS;
  await packAll(cluster);
  clock.aheadMs = 0;
  await checkLifetime(0);
});

for (const wrong of [[0], [1], [2], [0, 1], [1, 2], [0, 1, 2]]) {
  for (const isPackedEarly of [false, true]) {
    Deno.test(`the lag ends if records ${wrong} are stamped ${isPackedEarly ? "and packed " : ""}in the future`, async () => {
      const { cluster, clock, append, checkLifetime } = await createNode(
        COMPACTION_LABELS.lagMs,
      );
      await using _ = cluster;
      for (const [n, key] of ["other", "a", "a"].entries()) {
        clock.aheadMs = wrong.includes(n) ? 400 * DAY_MS : 0;
        await append([key, `${n}`]);
        if (isPackedEarly) await requestErasure(cluster);
        await cluster.time.run(1_000);
      }
      clock.aheadMs = 0;
      await packAll(cluster);
      // Without a later record, the age counts from when compaction reaches it.
      await checkLifetime(1, wrong.includes(2) && !wrong.includes(0) ? 2 : 1);
    });
  }
}

Deno.test("an erasure removes a value that follows a record from the future", async () => {
  const { cluster, clock, append, hasRecord } = await createNode(
    COMPACTION_LABELS.lagMs,
  );
  await using _ = cluster;
  clock.aheadMs = 400 * DAY_MS;
  await append(["other", "1"]);
  clock.aheadMs = 0;
  await append(["a", "secret"], ["a", null], ["b", "1"]);
  await cluster.time.run(AGE_MS);
  await packAll(cluster);
  assert.ok(!await hasRecord(1));
});

Deno.test("an erasure reports a log until its lag has passed", async () => {
  const { cluster, append, checkLifetime } = await createNode(
    COMPACTION_LABELS.lagMs,
  );
  await using _ = cluster;
  await append(["a", "1"], ["a", "2"]);
  const { replica } = await packAll(cluster);
  assert.equal(replica.packStatus.laggedLogCount, 1);
  await checkLifetime(0);
  assert.equal(replica.packStatus.laggedLogCount, 0);
});

for (const packedCount of [0, 2, 3]) {
  Deno.test(`retention passes a record from the future, with ${packedCount} of 3 records packed`, async () => {
    const { cluster, clock } = await createNode(COMPACTION_LABELS.lagMs);
    await using _ = cluster;
    const { time, world } = cluster;
    const { replica } = world.node("a");
    const log = replica.log(
      await time.settled(createLog(replica, "aged", { retentionMs: AGE_MS })),
    );
    for (const [n, aheadMs] of [0, 400 * DAY_MS, 0].entries()) {
      clock.aheadMs = aheadMs;
      const records = encodePairs([["a", "1"]]);
      await time.settled(log.propose({ records, count: 1 }));
      if (n + 1 === packedCount) await packAll(cluster);
    }
    await time.run(0.7 * AGE_MS);
    assert.equal(log.lowestOffset, 0);
    await time.run(0.6 * AGE_MS);
    assert.equal(log.lowestOffset, 3);
  });
}
