/** Tests that the reader of a replica hides open and aborted records. */
import assert from "node:assert/strict";
import { DEFAULT_LOG_ID, offset } from "../../../../core/ids.ts";
import { recordOffset } from "../../../../core/log/record/batch_offsets.ts";
import { decodeRecords } from "../../../../core/log/record/record_walk.ts";
import { DirectProducer } from "../../../support/transaction_commands.ts";
import { flipEntry } from "../support/damage.ts";
import { NEVER_ABORTED, ReplicaWorld } from "../support/replica_world.ts";

const THREE = ["a", "b", "c"];

async function start(ids = ["a"], options = {}) {
  const world = await ReplicaWorld.create(ids, {
    segmentBytesMax: 100_000,
    ...options,
  });
  const leader = await world.leader();
  return {
    world,
    leader,
    replica: leader.replica,
    producer: new DirectProducer(leader.replica),
    settled: (promise) => world.time.settled(promise),
    [Symbol.asyncDispose]: () => world.stopAll(),
  };
}

function readBatch(log, from, options = {}) {
  return log.read({
    offset: from,
    endOffset: 1e9,
    bytesMax: 1e6,
    headroomBytes: 8,
    gaps: "span",
    ...options,
  });
}

/** Formats the records of a batch as "offset:value". */
function format(batch) {
  return batch && decodeRecords(batch.buffer.subarray(batch.recordsStart)).map(
    ({ value }, n) =>
      `${recordOffset(batch, n)}:${new TextDecoder().decode(value)}`,
  ).join(" ");
}

const read = (log, from, options = {}) => format(readBatch(log, from, options));

Deno.test("read() stops at the first open record and skips aborted ones on every node", async () => {
  await using cluster = await start(THREE);
  const { world, leader, replica, producer, settled } = cluster;
  await world.produce(leader, ["a"]);
  await settled(producer.send(["x"]));
  await settled(new DirectProducer(replica, 2n).run("committed", ["b"]));
  await settled(producer.send(["y"]));
  await world.time.run(500);
  const replicas = [...world.nodes.values()].map((node) => node.replica);
  for (const log of replicas) {
    assert.deepEqual([log.stableOffset, log.endOffset], [1, 4]);
    assert.equal(read(log, 0), "0:a");
    assert.equal(read(log, 2), undefined);
    assert.equal(read(log, 1, { includesOpen: true }), "1:x 2:b 3:y");
  }
  const waits = replicas.map((log) =>
    log.whenReadable(offset(1), NEVER_ABORTED)
  );
  await settled(producer.end("aborted"));
  await settled(Promise.all(waits));
  for (const log of replicas) {
    assert.equal(read(log, 0), "0:a 2:b");
    assert.equal(read(log, 0, { gaps: "stop" }), "0:a");
    assert.equal(read(log, 0, { bytesMax: 8 }), "0:a");
    assert.partialDeepStrictEqual(readBatch(log, 3), {
      baseOffset: 4,
      count: 0,
    });
    assert.deepEqual([log.countRecords(0), log.countRecords(3)], [2, 0]);
  }
});

Deno.test("read() keeps the append times of the records between aborted ranges", async () => {
  await using cluster = await start();
  const { world, leader, replica, producer, settled } = cluster;
  for (let n = 0; n < 4; n++) {
    await world.produce(leader, ["a"]);
    await world.time.run(10);
    if (n === 1) await settled(producer.run("aborted", ["x"]));
  }
  assert.deepEqual(
    readBatch(replica, 0, { appendTimes: "all" }).laterTimes,
    [1, 3, 4].map((at, n) => ({
      first: n + 1,
      appendTimeMs: readBatch(replica, at).appendTimeMs,
    })),
  );
});

Deno.test("findLatest() returns the committed value behind open and aborted ones", async () => {
  await using cluster = await start();
  const { replica, producer, settled } = cluster;
  const key = new TextEncoder().encode("k");
  const find = async () =>
    format(
      await settled(replica.log(DEFAULT_LOG_ID).findLatest(key, NEVER_ABORTED)),
    );
  await settled(producer.run("committed", ["a"]));
  await settled(producer.send(["x"]));
  assert.equal(await find(), "0:a");
  await settled(producer.end("aborted"));
  assert.equal(await find(), "0:a");
  await settled(producer.send(["b"]));
  assert.equal(await find(), "0:a");
  await settled(producer.end("committed"));
  assert.equal(await find(), "2:b");
});

Deno.test("read() hides the rest of a transaction after a trim and a restart", async () => {
  await using cluster = await start();
  const { world, leader, replica, producer, settled } = cluster;
  await settled(producer.send(["x", "y"]));
  await world.produce(leader, ["a"]);
  await settled(replica.trim(offset(1)));
  await world.stop("a");
  const restarted = await world.open("a");
  await world.leader();
  assert.deepEqual([restarted.lowestOffset, restarted.stableOffset], [1, 1]);
  await settled(new DirectProducer(restarted).end("aborted"));
  assert.equal(read(restarted, 1), "2:a");
});

Deno.test("whenReadable() resolves when a snapshot includes the end of a transaction", async () => {
  await using cluster = await start(THREE, { segmentBytesMax: 400 });
  const { world, leader, replica, producer, settled } = cluster;
  const [behind] = world.getFollowers(leader);
  await settled(producer.send(["x"]));
  await world.time.run(500);
  const wait = behind.replica.whenReadable(offset(0), NEVER_ABORTED);
  world.isolate(behind.id);
  await settled(producer.end("aborted"));
  for (let n = 0; n < 20; n++) await world.produce(leader, ["a"]);
  await settled(producer.send(["y"]));
  await settled(replica.trim(offset(20)));
  await settled(replica.reclaim());
  world.heal();
  await settled(wait);
  await world.time.run(2_000);
  assert.equal(read(behind.replica, 20), "20:a");
});

Deno.test("read() does not use segments below the forgotten offset", async () => {
  await using cluster = await start();
  const { replica, producer, settled } = cluster;
  await settled(producer.run("aborted", ["x"]));
  await settled(producer.run("committed", ["a"]));
  const ends = [{ logId: DEFAULT_LOG_ID, offset: 1 }];
  await settled(producer.execute({ kind: "forget", ends }));
  assert.throws(() => read(replica, 0), { code: "unavailable" });
  assert.equal(read(replica, 1), "1:a");
});

for (const [command, distance] of Object.entries({ init: 3, add: 2, end: 0 })) {
  Deno.test(`read() is unavailable after a damaged ${command} command until it is repaired`, async () => {
    await using cluster = await start(THREE, { segmentBytesMax: 400 });
    const { world, leader, replica, producer, settled } = cluster;
    await world.produce(leader, ["a"]);
    await settled(producer.run("aborted", ["x"]));
    const index = replica.status().lastIndex - distance;
    await world.produce(leader, ["b"]);
    // Seal the segment, because a node does not start with damage in the active one.
    for (let n = 0; n < 10; n++) await world.produce(leader, ["c"]);
    await world.time.run(2_000);
    const [node] = world.getFollowers(leader);
    world.isolate(node.id);
    await world.stop(node.id);
    flipEntry(node.disk, index);
    const checkpoint = "/data/default/checkpoint";
    if (node.disk.exists(checkpoint)) node.disk.remove(checkpoint);
    const damaged = await world.open(node.id);
    assert.equal(read(damaged, 0), "0:a");
    for (const from of [1, 2]) {
      assert.throws(() => read(damaged, from), {
        code: "unavailable",
        message: /which transactions were committed/,
      });
    }
    world.heal();
    await world.time.until(() => !damaged.sections.isSuspended);
    assert.equal(read(damaged, 0, { endOffset: 3 }), "0:a 2:b");
  });
}

Deno.test("execute() commits a transaction on a full disk, but opens none", async () => {
  await using cluster = await start(["a"], {
    segmentBytesMax: 10_000,
    reserveBytes: 40_000,
  });
  const { world, leader, replica, producer, settled } = cluster;
  await settled(producer.send(["a"]));
  await world.time.run(2_000);
  await assert.rejects(async () => {
    for (let n = 0; n < 50; n++) {
      leader.disk.setFreeBytes(0);
      await world.produce(leader, [".".repeat(900)]);
    }
  }, { code: "disk_full" });
  await settled(producer.end("committed"));
  assert.equal(read(replica, 0, { endOffset: 1 }), "0:a");
  await assert.rejects(settled(producer.send(["b"])), { code: "disk_full" });
});
