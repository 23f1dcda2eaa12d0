/** Tests that a stream which stores deltas remembers its producers. */
import assert from "node:assert/strict";
import { encodeBaseCommand } from "../../../../core/cluster/streams/stream_bases.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { ReplicaReader } from "../../../../core/replica/reads/reader.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
} from "../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { StreamCluster, texts } from "./stream_cluster.ts";

/** Starts a cluster whose stream has had `count` producers, and tracks their sequences. */
async function start(
  count: number,
  worldOptions = {},
) {
  const { cluster, world, time, leader: first } = await StreamCluster.start(
    {},
    worldOptions,
  );
  let leader = first;
  /** The last sequence number of each producer, least recently used first. */
  const sequences = new Map<number, number>();
  const send = (writer: number, sequence: number, epoch = 1) =>
    cluster.store(leader.id).append("s", {
      ...texts("hello"),
      producer: { id: `${writer}`.padStart(36, "p"), epoch, sequence },
    });
  const stream = {
    cluster,
    time,
    get replica() {
      return leader.replica;
    },
    get log() {
      return cluster.log(leader.id);
    },
    get baseCount() {
      return [...leader.replica.sections.streamBases.values()].length;
    },
    findLeader: async () => leader = await world.leader(),
    produce: () => cluster.produce(leader.id, ["foreign"]),
    async append(writer: number) {
      const sequence = (sequences.get(writer) ?? -1) + 1;
      assert.equal((await send(writer, sequence)).when, "now", REPLAY_HINT);
      sequences.delete(writer);
      sequences.set(writer, sequence);
      if (sequences.size > 100) sequences.delete([...sequences.keys()][0]);
    },
    /** Appends a full state and two deltas. */
    async appendChain() {
      await time.settled(stream.produce());
      for (let n = 0; n < 3; n++) await time.settled(stream.append(0));
    },
    /** Gives another log a base of this size, and returns a function that deletes the log. */
    async occupyBases(bytes: number) {
      const { replica } = leader;
      const logId = await time.settled(createLog(replica, "other"));
      const records = encodeValues(["x"]);
      await time.settled(replica.log(logId).propose({ records, count: 1 }));
      const state = new Uint8Array(bytes);
      const command = encodeBaseCommand({
        kind: "save",
        logId,
        startOffset: 1,
        state,
      });
      // The command is too large for an entry.
      for (const { replica } of world.nodes.values()) {
        assert.ok(replica.sections.streamBases.execute(command.bytes).ok);
      }
      return () =>
        time.settled(
          executeOnLogs(leader.replica, { kind: "delete", id: logId }),
        );
    },
    /** Appends a delta that expires in 50 s. The earlier records expire in 10 s. */
    async appendLateDelta() {
      const change = { retentionMs: 50_000 };
      await time.settled(
        executeOnLogs(leader.replica, {
          kind: "alter",
          id: stream.log.id,
          change,
        }),
      );
      await time.run(40_000);
      await time.settled(stream.append(0));
    },
    /** Checks on another leader that every producer is deduplicated and fenced. */
    async checkAfterFailover() {
      world.isolate(leader.id);
      await time.run(3_000);
      world.heal();
      await world.converge();
      const previous = leader;
      leader = await world.leader();
      assert.notEqual(leader.id, previous.id);
      await time.settled(
        Promise.all([...sequences].map(async ([writer, sequence]) => {
          const { when, producerSequence } = await send(writer, sequence);
          assert.deepEqual(
            [when, producerSequence],
            ["before", sequence],
            REPLAY_HINT,
          );
          assert.equal((await send(writer, 0, 0)).kind, "old_epoch");
        })),
      );
    },
  };
  await time.settled(
    Promise.all(Array.from({ length: count }, (_, n) => stream.append(n))),
  );
  return stream;
}

Deno.test("past producers add little to the size of an append", async () => {
  const measure = async (count: number) => {
    const { time, replica, log, append } = await start(count);
    const getSize = () => replica.sections.logs.get(log.id).sizeBytes;
    const before = getSize();
    for (let n = 0; n < 170; n++) await time.settled(append(0));
    return getSize() - before;
  };
  const young = await measure(1);
  assert.ok(await measure(100) < 1.4 * young);
});

Deno.test("a stream remembers its producers through trims, foreign records and failovers", async () => {
  const stream = await start(98);
  const { time } = stream;
  const random = new SeededRandom(SEED);
  for (let round = 0; round < 8; round++) {
    for (let step = 0; step < 12; step++) {
      if (random.chance(0.1)) await time.settled(stream.produce());
      await time.settled(stream.append(random.below(130)));
      if (random.chance(0.5)) continue;
      const trim = () =>
        stream.log.trim(stream.log.endOffset - 1 - random.below(4));
      await time.settled(
        Promise.all([trim(), stream.append(random.below(130)), trim()]),
      );
    }
    await stream.checkAfterFailover();
  }
});

Deno.test("a stream remembers its producers if an append races with a trim of all records", async () => {
  const stream = await start(10);
  const { time, cluster } = stream;
  for (const delayMs of [0, 1, 2, 4, 8, 500]) {
    await stream.appendChain();
    await time.settled(Promise.all([
      stream.log.trim(stream.log.endOffset),
      cluster.sleep(delayMs).then(() => stream.append(0)),
    ]));
    await time.run(15_000);
    await stream.checkAfterFailover();
  }
});

Deno.test("the first append to an emptied stream stores a full state", async () => {
  const stream = await start(10);
  await stream.time.settled(stream.log.trim(stream.log.endOffset));
  await stream.time.run(15_000);
  assert.equal(stream.baseCount, 0);
  await stream.time.settled(stream.append(0));
  await stream.checkAfterFailover();
});

Deno.test("retention keeps the producers of a stream until its last record expires", async () => {
  const stream = await start(10);
  const { time, log: { id } } = stream;
  const change = { retentionMs: 40_000 };
  await time.settled(
    executeOnLogs(stream.replica, { kind: "alter", id, change }),
  );
  await time.run(25_000);
  await time.settled(stream.append(0));
  await time.run(25_000);
  assert.deepEqual([stream.log.lowestOffset, stream.baseCount], [10, 1]);
  await stream.checkAfterFailover();
  await time.until(() => stream.baseCount === 0, 90_000);
  assert.deepEqual([stream.log.lowestOffset, stream.baseCount], [11, 0]);
});

Deno.test("the base of a stream is released after a trim to a full state, and after a deletion", async () => {
  const stream = await start(10);
  const { time, log } = stream;
  const removals = [
    () => log.trim(log.endOffset - 3),
    () => executeOnLogs(stream.replica, { kind: "delete", id: log.id }),
  ];
  await stream.appendChain();
  for (const remove of removals) {
    await time.settled(log.trim(log.endOffset - 1));
    assert.equal(stream.baseCount, 1);
    await stream.appendChain();
    await time.settled(remove());
    await time.run(15_000);
    assert.equal(stream.baseCount, 0);
  }
});

Deno.test("retention defers a trim until the base of the stream fits", async () => {
  const stream = await start(10);
  await stream.appendLateDelta();
  const free = await stream.occupyBases(16 * 1024 * 1024);
  await stream.time.run(20_000);
  await stream.checkAfterFailover();
  assert.equal(stream.log.lowestOffset, 0);
  await free();
  await stream.time.until(() => stream.log.lowestOffset === 10, 20_000);
  await stream.checkAfterFailover();
});

for (const [code, lowestOffset] of [["unavailable", 0], ["corrupt", 10]]) {
  Deno.test(`retention trims to ${lowestOffset} if the producers are ${code}, and later empties the stream`, async () => {
    const stream = await start(10);
    await stream.appendLateDelta();
    const { readUnmetered } = ReplicaReader.prototype;
    ReplicaReader.prototype.readUnmetered = function (logId, request) {
      if (request.includesOpen) throw new ProglogError(code, "Cannot read");
      return readUnmetered.call(this, logId, request);
    };
    try {
      await stream.time.run(20_000);
      assert.equal(stream.log.lowestOffset, lowestOffset);
      await stream.time.run(40_000);
      assert.equal(stream.log.lowestOffset, 11);
    } finally {
      ReplicaReader.prototype.readUnmetered = readUnmetered;
    }
  });
}

Deno.test("an emptied stream leaves the reserved space to other bases", async () => {
  const stream = await start(10);
  await stream.occupyBases(8 * 1024 * 1024);
  await stream.time.settled(stream.log.trim(stream.log.endOffset));
  assert.equal(stream.baseCount, 1);
});

Deno.test("a trim saves the base of a stream while all disks are full", async () => {
  const stream = await start(10, {
    reserveBytes: 40_000,
  });
  const { time, cluster: { world } } = stream;
  await stream.appendChain();
  const disks = Array.from(world.nodes.values(), ({ disk }) => disk);
  for (let n = 0; n < 15; n++) {
    // Packing frees some space, and a leader whose disk is full steps down.
    for (const disk of disks) disk.setFreeBytes(0);
    const leader = await stream.findLeader();
    if (leader.replica.stats.appendBlocked === "") {
      await world.produce(leader, ["x"]);
    }
    await time.run(1_000);
  }
  const leader = await stream.findLeader();
  await assert.rejects(world.produce(leader, ["x"]), { code: "disk_full" });
  await time.settled(stream.log.trim(stream.log.endOffset - 1));
  assert.equal(stream.baseCount, 1);
  for (const disk of disks) disk.capacityBytes = Infinity;
  await time.run(5_000);
  await stream.findLeader();
  await stream.checkAfterFailover();
});
