/** Tests that the leader's status is true, and that it replaces lost objects. */
import assert from "node:assert/strict";
import { parseTail } from "../../../core/archive/objects.ts";
import { offset } from "../../../core/ids.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
} from "../replica/support/replica_world.ts";
import { ArchiveWorld, CLUSTER } from "./archive_world.ts";

const FAULTS = {
  removed: (objects: Map<string, Uint8Array>, key: string) =>
    objects.delete(key),
  "removed with its receipt": (
    objects: Map<string, Uint8Array>,
    key: string,
  ) => {
    const name = key.split("/")[2]!;
    for (const other of objects.keys()) {
      if (other.includes(name)) objects.delete(other);
    }
  },
  truncated: (objects: Map<string, Uint8Array>, key: string) =>
    objects.set(key, objects.get(key)!.slice(0, -1)),
};

for (const [fault, inject] of Object.entries(FAULTS)) {
  for (const folder of ["tail", "bases", "manifests"]) {
    Deno.test(`the leader uploads the newest object in ${folder}/ again if it is ${fault}`, async () => {
      await using cluster = await ArchiveWorld.create(["a"], {
        archiveKeepMs: 0,
      });
      await cluster.produce(60);
      const node = await cluster.backUp();
      await cluster.time.run(1_000);
      inject(
        cluster.bucket.objects,
        cluster.bucket.keys(`${CLUSTER}/${folder}/`).at(-1)!,
      );
      await cluster.time.run(3_000);
      await cluster.untilProblem(node, undefined);
      cluster.destroy();
      assert.deepEqual((await cluster.verify()).problems, []);
      assert.deepEqual(
        await cluster.readRestored({ onDamage: assert.fail }),
        cluster.values,
      );
    });
  }
}

/** Damages an object without changing its size, and runs a deep check on the leader. */
async function corruptAndVerify(cluster: ArchiveWorld, { replica }, key) {
  const bytes = cluster.bucket.objects.get(key)!.slice();
  bytes[bytes.length >> 1]! ^= 1;
  cluster.bucket.objects.set(key, bytes);
  const { problems } = await cluster.time.settled(
    replica.verifyArchive(cluster.verifyOptions),
  );
  assert.deepEqual(problems.map((problem) => problem.key), [key]);
}

for (const folder of ["tail", "bases"]) {
  Deno.test(`the leader replaces the newest object in ${folder}/ if a deep check finds it damaged`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    await cluster.produce(60);
    const node = await cluster.backUp();
    await cluster.time.run(3_000);
    await cluster.produce(1);
    await cluster.backUp();
    const key = cluster.bucket.keys(`${CLUSTER}/${folder}/`).at(-1)!;
    await corruptAndVerify(cluster, node, key);
    await cluster.time.run(1_000);
    await cluster.untilProblem(node, undefined);
    cluster.destroy();
    assert.deepEqual(
      await cluster.readRestored({ onDamage: assert.fail }),
      cluster.values,
    );
  });
}

for (const fault of ["removed", "removed with its receipt"] as const) {
  Deno.test(`the leader replaces a tail object that is ${fault} as soon as a check reports it`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    const { bucket, time } = cluster;
    await cluster.produce(15);
    const { replica } = await cluster.backUp();
    await time.run(3_000);
    // The second round starts right after an inspection, long before the next one.
    for (const timeoutMs of [3_000, 500]) {
      const [key = ""] = cluster.findObjects("value-10-");
      FAULTS[fault](bucket.objects, key);
      const { problems } = await time.settled(
        replica.verifyArchive({ ...cluster.verifyOptions, deep: false }),
      );
      assert.deepEqual(problems.map(({ kind }) => kind), [
        fault === "removed" ? "missing" : "incomplete",
      ]);
      await time.until(
        () => cluster.findObjects("value-10-").length > 0,
        timeoutMs,
      );
      await time.run(300);
    }
    assert.deepEqual((await cluster.verify()).problems, []);
  });
}

Deno.test("a check finds damage in the archived copy of the leader's manifest, and the leader replaces it", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  await cluster.produce(60);
  const node = await cluster.backUp();
  await cluster.time.run(3_000);
  const key = cluster.bucket.keys(`${CLUSTER}/manifests/`).at(-1)!;
  await corruptAndVerify(cluster, node, key);
  await cluster.time.run(1_000);
  await cluster.untilProblem(node, undefined);
  cluster.destroy();
  assert.deepEqual((await cluster.verify()).problems, []);
  assert.deepEqual(
    await cluster.readRestored({ onDamage: assert.fail }),
    cluster.values,
  );
});

Deno.test("the status omits the times that a deep check has found to be lost", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(120);
  const node = await cluster.backUp();
  const [key = ""] = cluster.findObjects("value-20-").filter((key) =>
    key.includes("/tail/")
  );
  await corruptAndVerify(cluster, node, key);
  await cluster.time.run(1_000);
  assert.equal(
    node.replica.archiveStatus.restorableFromMs,
    (await cluster.verify()).restorableFromMs,
  );
});

for (const hasReceipts of [true, false]) {
  Deno.test(`a short tail object is found without a deep check, ${hasReceipts ? "with" : "without"} receipts`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    const { bucket } = cluster;
    await cluster.produce(15);
    await cluster.world.stop("a");
    for (const key of hasReceipts ? [] : bucket.keys(`${CLUSTER}/receipts/`)) {
      bucket.objects.delete(key);
    }
    const [key = ""] = cluster.findObjects("value-5-");
    FAULTS.truncated(bucket.objects, key);
    const { problems, restorableIndex } = await cluster.verify({ deep: false });
    assert.deepEqual(problems.map((problem) => [problem.kind, problem.key]), [[
      "damaged",
      key,
    ]]);
    assert.equal(
      restorableIndex,
      parseTail({ key, sizeBytes: 0 })!.firstIndex - 1,
    );
    await assert.rejects(
      cluster.dryRun(),
      /latest state: cannot read .*tail/,
    );
    await cluster.untilProblem(await cluster.openCopy("a"), undefined);
    await cluster.time.run(3_000);
    cluster.destroy();
    assert.deepEqual(await cluster.readRestored(), cluster.values);
  });
}

Deno.test("a restore does not silently omit a last tail object that is lost", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(15);
  await cluster.world.stop("a");
  cluster.bucket.objects.delete(cluster.findObjects("value-14-")[0]!);
  await assert.rejects(cluster.readRestored(), /does not exist; any time from/);
});

Deno.test("the leader repairs the history before its newest restore point", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(60);
  const { replica } = await cluster.backUp();
  await cluster.time.run(3_000);
  const { points, tails } = await cluster.catalog();
  const { firstIndex } = replica.status();
  const tail = tails.find((tail) => tail.firstIndex >= firstIndex)!;
  assert.ok(points.length > 1);
  cluster.bucket.objects.delete(tail.key);
  await cluster.time.until(() => cluster.bucket.objects.has(tail.key));
  assert.deepEqual((await cluster.verify()).problems, []);
});

Deno.test("the status reports the periods before and after a hole that cannot be filled", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(120);
  const node = await cluster.backUp();
  const { restorableFromMs } = node.replica.archiveStatus;
  const [key = ""] = cluster.findObjects("value-20-").filter((key) =>
    key.includes("/tail/")
  );
  cluster.bucket.objects.delete(key);
  await cluster.time.run(3_000);
  const fromMs = node.replica.archiveStatus.restorableFromMs!;
  assert.ok(fromMs > restorableFromMs! + 200);
  assert.ok((await cluster.readRestored(cluster.to(fromMs))).length > 20);
  const report = await cluster.verify();
  assert.equal(report.restorableFromMs, fromMs);
  assert.deepEqual(
    node.replica.archiveStatus.earlierPeriods,
    report.earlierPeriods,
  );
  const [earlier, ...others] = report.earlierPeriods;
  assert.deepEqual([earlier!.fromMs, others], [restorableFromMs, []]);
  assert.ok(earlier!.toMs < fromMs);
  assert.ok(
    (await cluster.readRestored(cluster.to(earlier!.toMs))).length <= 20,
  );
  await cluster.untilProblem(node, undefined);
});

Deno.test("a lost pack is reported without a read, and other records are still erased", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  const { bucket, time } = cluster;
  await cluster.produce(60);
  const node = await cluster.backUp();
  await time.run(1_000);
  const { replica } = node;
  const [key = ""] = cluster.findObjects("value-0-");
  const bytes = bucket.objects.get(key)!;
  bucket.objects.delete(key);
  await cluster.untilProblem(node, "archive_damaged");
  assert.equal(replica.archiveStatus.restorableToMs, undefined);
  assert.ok(replica.archiveStatus.pendingEntries > 0);
  assert.deepEqual(replica.packStatus.damagedPacks, [key.split("/")[2]]);
  await assert.rejects(cluster.dryRun(), {
    details: { kind: "restore_packs", restorableToMs: 0 },
  });
  const id = await time.settled(createLog(replica, "people"));
  await time.settled(
    replica.propose({ records: encodeValues(["secret"]), count: 1 }, id),
  );
  await time.until(() => cluster.findObjects("secret").length > 0);
  await time.settled(executeOnLogs(replica, { kind: "delete", id }));
  await cluster.execute({ kind: "erase" });
  await time.until(() => cluster.findObjects("secret").length === 0);
  bucket.objects.set(key, bytes);
  await cluster.untilProblem(node, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

for (const folder of ["tail", "manifests"]) {
  Deno.test(`a sweep deletes no history while the newest restore point lacks an object in ${folder}/`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    const { bucket, time } = cluster;
    await cluster.produce(100);
    await cluster.backUp();
    await time.run(3_000);
    const catalog = await cluster.catalog();
    const { endIndex, manifestName } = catalog.points.at(-1)!;
    await cluster.execute({ kind: "configure", change: { archiveKeepMs: 0 } });
    bucket.inject = ({ operation }) =>
      operation === "put" ? { kind: "fail" } : undefined;
    bucket.objects.delete(
      folder === "tail"
        ? catalog.getTailsAfter(endIndex)[0]!.key
        : `${CLUSTER}/manifests/${manifestName}`,
    );
    await time.run(3_000);
    assert.deepEqual((await cluster.catalog()).points, catalog.points);
    bucket.inject = () => undefined;
    await time.until(
      () => bucket.keys(`${CLUSTER}/bases/`).length === 1,
      30_000,
    );
    assert.deepEqual(await cluster.readRestored(), cluster.values);
  });
}

/** Returns a cluster whose store is full, mostly of the packs of the log "big". */
async function createFull(archiveKeepMs: number) {
  const cluster = await ArchiveWorld.create(["a"], { archiveKeepMs });
  const { bucket, time } = cluster;
  const node = await cluster.leader();
  const id = await time.settled(createLog(node.replica, "big"));
  for (let n = 0; n < 150; n++) {
    const noise = Array.from(
      { length: 60 },
      () => cluster.random.nextU32().toString(36),
    );
    const records = encodeValues([`big-${n}-${noise.join("")}`]);
    await time.settled(node.replica.propose({ records, count: 1 }, id));
    await time.run(10);
  }
  await cluster.backUp();
  await time.run(archiveKeepMs + 1_000);
  bucket.capacityBytes = bucket.sizeBytes;
  await cluster.produce(30);
  await cluster.untilProblem(node, "archive_full");
  return { cluster, node, id };
}

Deno.test("the deletion of a log frees a full store, after archiveKeepMs", async () => {
  const { cluster: full, node, id } = await createFull(2_000);
  await using cluster = full;
  await cluster.time.run(5_000);
  await cluster.dryRun();
  await cluster.time.settled(
    executeOnLogs(node.replica, { kind: "delete", id }),
  );
  await cluster.time.run(1_800);
  await cluster.dryRun();
  await cluster.untilProblem(node, undefined);
  await cluster.backUp();
  assert.deepEqual(cluster.findObjects("big-0-"), []);
  assert.deepEqual(await cluster.readRestored(), cluster.values);
});

Deno.test("a new leader expires history from a store that accepts no write", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { bucket, time } = cluster;
  await cluster.produce(150);
  await cluster.backUp();
  await time.run(1_000);
  bucket.capacityBytes = bucket.sizeBytes - 1_000;
  await cluster.world.stop("a");
  const node = await cluster.openCopy("a");
  await time.settled(node.replica.trim(offset(1)));
  await cluster.untilProblem(node, "archive_full");
  await cluster.execute({ kind: "configure", change: { archiveKeepMs: 0 } });
  await cluster.untilProblem(node, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(1));
});

Deno.test("resetBackup() frees a store that entries have filled", async () => {
  await using cluster = await ArchiveWorld.create(["a"], { archiveKeepMs: 0 });
  const { bucket, time } = cluster;
  await cluster.produce(20);
  const node = await cluster.backUp();
  await time.run(1_000);
  bucket.capacityBytes = bucket.sizeBytes - 200;
  await cluster.produce(20);
  await time.settled(node.replica.trim(offset(1)));
  await cluster.execute({ kind: "erase" });
  await cluster.untilProblem(node, "archive_full");
  const { archiveOwnership } = node.replica;
  const planned = await time.settled(
    archiveOwnership.resetBackup({ dryRun: true }),
  );
  await time.run(10_000);
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(0, 20));
  assert.deepEqual(
    await time.settled(archiveOwnership.resetBackup({ dryRun: false })),
    planned,
  );
  await cluster.untilProblem(node, undefined);
  assert.deepEqual(await cluster.readRestored(), cluster.values.slice(1));
});

Deno.test("the repair of a lost tail object does not wait for the backup interval", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { bucket, time } = cluster;
  await cluster.produce(2);
  const change = { backupIntervalMs: 3_600_000 };
  await cluster.execute({ kind: "configure", change });
  await cluster.world.stop("a");
  await cluster.open("a");
  await cluster.backUp();
  bucket.objects.delete(bucket.keys(`${CLUSTER}/tail/`).at(-1)!);
  const { put } = bucket.requests;
  await time.until(() => bucket.requests.put > put, 600_000);
  await time.run(1_000);
  assert.deepEqual((await cluster.verify()).problems, []);
});
