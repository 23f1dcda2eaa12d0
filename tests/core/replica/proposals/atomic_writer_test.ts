import assert from "node:assert/strict";
import { decodeAtomicResult } from "../../../../core/cluster/atomic_writes/commands.ts";
import { encodeRestoreCommand } from "../../../../core/cluster/restore_state.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { readWholeFile } from "../../../../core/disk/directories.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../../core/ids.ts";
import { AppendThrottle } from "../../../../core/replica/proposals/append_throttle.ts";
import type { Replica } from "../../../../core/replica/replica.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
  readValues,
  ReplicaWorld,
} from "../support/replica_world.ts";
import { RESTORE } from "../../../../core/cluster/section_tags.ts";
import { PUBLISHER_ID } from "../../../../core/cluster/producers/producer_ids.ts";

const OTHER_LOG_ID = 2 as LogId;
const LOG_IDS = [DEFAULT_LOG_ID, OTHER_LOG_ID];

/** Starts a cluster with two logs. `gate.error` simulates a lack of free space. */
async function start(ids = ["a", "b", "c"]) {
  const world = new ReplicaWorld();
  const gate: { error?: ProglogError } = {};
  for (const id of ids) await world.open(id, { appendGate: gate });
  for (const id of ids) await world.bootstrap(id, ids);
  const leader = await world.leader();
  const { replica } = leader;
  await world.time.settled(createLog(replica, "other"));
  await world.converge();
  return {
    world,
    leader,
    replica,
    gate,
    [Symbol.asyncDispose]: () => world.stopAll(),
  };
}

/** Starts a single node that has decided a write of "part" and cannot publish it. */
async function startStalled() {
  const cluster = await start(["a"]);
  const decision = write(cluster.replica, "part");
  cluster.gate.error = new ProglogError("disk_full", "No space");
  await cluster.world.time.settled(decision);
  await cluster.world.time.run(1_000);
  assert.deepEqual(readLogs(cluster.replica), [[], []]);
  return cluster;
}

/** Decides a write of one value to both logs. */
function write(replica: Replica, value: string, sequence = 0) {
  const records = encodeValues([value]);
  return replica.atomicWriter.execute({
    kind: "write",
    ...{ producerId: 1n, sequence, checksum: 0, commits: [], jobs: [] },
    appends: LOG_IDS.map((logId, position) => ({
      position,
      logId,
      count: 1,
      records,
    })),
  }).then(decodeAtomicResult);
}

function append(replica: Replica, value: string, fields = {}) {
  return replica.propose({
    records: encodeValues([value]),
    count: 1,
    ...fields,
  });
}

function readLogs(replica: Replica): string[][] {
  return LOG_IDS.map((id) => readValues(replica.log(id)));
}

function waitUntilPublished(world: ReplicaWorld, replica: Replica) {
  return world.time.until(() =>
    replica.sections.atomicWrites.unpublishedBytes === 0
  );
}

Deno.test("AtomicWriter stores writes and concurrent appends at their reported offsets", async () => {
  await using cluster = await start();
  const { world, replica } = cluster;
  const expected: string[] = [];
  const run = async (name: string, send) => {
    for (let n = 0; n < 20; n++) {
      const { offset, offsets } = await send(replica, `${name} ${n}`);
      expected[offset ?? offsets[0]] = `${name} ${n}`;
    }
  };
  const clients = [];
  for (const [at, send] of [write, append, write, append, write].entries()) {
    clients.push(run(`${send.name} ${at}`, send));
    if (at > 0) await world.time.run(1);
  }
  await world.time.settled(Promise.all(clients));
  await waitUntilPublished(world, replica);
  assert.deepEqual(readValues(replica), expected);
  const firstHalf = expected.slice(0, 50).filter((value) =>
    value.startsWith("append")
  );
  assert.ok(
    firstHalf.length > 5 && firstHalf.length < 35,
    "One kind was starved",
  );
});

Deno.test("AtomicWriter orders a write after queued batches and before later appends", async () => {
  await using cluster = await start();
  const { world, replica } = cluster;
  const large = "x".repeat(200_000);
  const [, , decided, stale, fresh] = await world.time.settled(Promise.all([
    append(replica, large),
    append(replica, large),
    write(replica, "part"),
    append(replica, "stale", { expectedOffset: 2 }).catch(({ code }) => code),
    append(replica, "fresh", { expectedOffset: 3 }),
  ]));
  assert.deepEqual(
    [decided.offsets, stale, fresh.offset],
    [[2, 0], "conflict", 3],
  );
});

Deno.test("AtomicWriter shares two syncs among 64 writes", async () => {
  await using cluster = await start(["a"]);
  const { world, replica, leader } = cluster;
  let syncCount = 0;
  leader.disk.beforeSync = () => {
    syncCount += 1;
    return new Promise((resolve) => world.time.after(5, resolve));
  };
  const values = Array.from({ length: 64 }, (_, n) => `${n}`);
  await world.time.settled(
    Promise.all(values.map((value) => write(replica, value))),
  );
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [values, values]);
  assert.equal(syncCount, 2);
});

Deno.test("AtomicWriter publishes once, before other appends, whenever the leader fails", async () => {
  for (let delayMs = 1; delayMs <= 5; delayMs++) {
    await using cluster = await start();
    const { world, leader } = cluster;
    write(leader.replica, "part", 1);
    await world.time.run(delayMs);
    const { replica } = await world.electSuccessor(leader);
    const early = append(replica, "early").catch(({ code }) => code);
    world.filter = () => true;
    assert.equal(await world.time.settled(early), "not_leader");
    await world.leader();
    await waitUntilPublished(world, replica);
    assert.deepEqual(
      (await world.time.settled(write(replica, "part", 1))).offsets,
      [0, 0],
    );
    await world.time.settled(append(replica, "later"));
    assert.deepEqual(readLogs(replica), [["part", "later"], ["part"]]);
  }
});

Deno.test("AtomicWriter publishes an inherited write that follows an inherited publication", async () => {
  await using cluster = await start();
  const { world, leader } = cluster;
  const { lastIndex } = leader.replica.status();
  // The followers learn that the first write is committed, but no later entry.
  world.filter = (message) => !(message.commitIndex > lastIndex + 1);
  write(leader.replica, "first");
  await world.time.run(1);
  write(leader.replica, "second");
  await world.time.run(20);
  const { replica } = await world.electSuccessor(leader);
  assert.equal(replica.sections.atomicWrites.partCount, 2);
  world.filter = () => true;
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [
    ["first", "second"],
    ["first", "second"],
  ]);
});

Deno.test("AtomicWriter publishes when disk space is available again", async () => {
  await using cluster = await startStalled();
  const { world, replica, gate } = cluster;
  await assert.rejects(write(replica, "more"), { code: "disk_full" });
  gate.error = undefined;
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [["part"], ["part"]]);
});

Deno.test("AtomicWriter loses no decided write when the disk fills up", async () => {
  await using cluster = await start(["a"]);
  const { world, leader: { disk }, replica } = cluster;
  disk.setFreeBytes(50_000);
  const decided: string[] = [];
  await assert.rejects(async () => {
    while (decided.length < 10) {
      const value = `${decided.length}`.padEnd(15_000);
      await world.time.settled(write(replica, value));
      decided.push(value);
    }
  }, { code: "disk_full" });
  await world.time.run(1_000);
  assert.ok(replica.sections.atomicWrites.unpublishedBytes > 0);
  disk.capacityBytes = Infinity;
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [decided, decided]);
});

Deno.test("AtomicWriter drops the part of a deleted log, and publishes the others after a restart", async () => {
  await using cluster = await startStalled();
  const { world } = cluster;
  await world.time.settled(
    executeOnLogs(cluster.replica, { kind: "delete", id: OTHER_LOG_ID }),
  );
  await world.stop("a");
  const replica = await world.open("a");
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [["part"], []]);
});

Deno.test("AtomicWriter publishes the parts of a backup when the restore has ended", async () => {
  await using source = await startStalled();
  const world = await ReplicaWorld.create(["new"]);
  const { replica } = await world.leader();
  const restore = async (fields) => {
    const bytes = encodeRestoreCommand({ backup: "b", ...fields });
    assert.ok(
      (await world.time.settled(replica.execute({ section: RESTORE, bytes })))
        .ok,
    );
  };
  await restore({
    kind: "part",
    position: 0,
    bytes: source.replica.sections.encode(),
  });
  await restore({ kind: "begin", epochsBefore: 100 });
  await world.time.run(1_000);
  assert.deepEqual(readLogs(replica), [[], []]);
  await restore({ kind: "end" });
  await waitUntilPublished(world, replica);
  assert.deepEqual(readLogs(replica), [["part"], ["part"]]);
  await world.stopAll();
});

Deno.test("AtomicWriter is throttled like appends, and does not delay other commands", async () => {
  await using cluster = await start(["a"]);
  const { world, replica } = cluster;
  const { admit } = AppendThrottle.prototype;
  AppendThrottle.prototype.admit = function (nowMs) {
    this.bytesPerSecond = 10_000;
    return admit.call(this, nowMs);
  };
  try {
    const values = ["a", "b", "c"].map((value) => value.repeat(2_000));
    let decidedCount = 0;
    const writes = values.map((value) =>
      write(replica, value).then(() => decidedCount++)
    );
    await world.time.run(10);
    await world.time.settled(createLog(replica, "third"));
    assert.equal(decidedCount, 1);
    await world.time.settled(Promise.all(writes));
    await waitUntilPublished(world, replica);
    assert.deepEqual(readLogs(replica), [values, values]);
  } finally {
    AppendThrottle.prototype.admit = admit;
  }
});

Deno.test("AtomicWriter rejects writes beyond 32 MiB in flight", async () => {
  await using cluster = await start(["a"]);
  const value = "x".repeat(2_000_000);
  const writes = Array.from(
    { length: 9 },
    () => write(cluster.replica, value).catch(({ code }) => code),
  );
  cluster.replica.fence({ text: "The test has ended" });
  assert.deepEqual(await Promise.all(writes), [
    ...Array(8).fill("unavailable"),
    "overloaded",
  ]);
});

Deno.test("propose() rejects the producer ID of publications", async () => {
  await using cluster = await start(["a"]);
  const producer = { id: PUBLISHER_ID, sequence: 1 };
  await assert.rejects(
    cluster.world.time.settled(append(cluster.replica, "x", { producer })),
    /reserved for transactions/,
  );
});

Deno.test("Checkpoints replaces a checkpoint with unpublished records after an erasure", async () => {
  await using cluster = await startStalled();
  const { world, leader: { disk } } = cluster;
  const hasRecord = () =>
    new TextDecoder().decode(readWholeFile(disk, "/data/default/checkpoint"))
      .includes("part");
  await world.stop("a");
  const replica = await world.open("a");
  await world.time.run(5_000);
  assert.ok(hasRecord());
  const command = encodeStorageCommand({ kind: "erase" });
  await world.time.settled(replica.execute(command));
  await world.time.until(() => !hasRecord());
});
