/** Tests that a stream which stores deltas remembers its producers. */
import assert from "node:assert/strict";
import { FEATURES } from "../../../../core/cluster/feature_levels.ts";
import { executeOnLogs } from "../../../core/replica/support/replica_world.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { REPLAY_HINT, SEED } from "../../../support/seed.ts";
import { StreamCluster, texts } from "./stream_cluster.ts";

/** Starts a cluster whose stream has had `count` producers, and tracks their sequences. */
async function start(
  count: number,
  level: number = FEATURES.streamDeltas.level,
) {
  const { cluster, world, time, leader: first } = await StreamCluster.start();
  let leader = first;
  await time.settled(
    leader.replica.featureGate.raise({ level, dryRun: false }),
  );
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

Deno.test("past producers add little to the size of an append, from level 13 on", async () => {
  const measure = async (count: number, level: number) => {
    const { time, replica, log, append } = await start(count, level);
    const getSize = () => replica.sections.logs.get(log.id).sizeBytes;
    const before = getSize();
    for (let n = 0; n < 170; n++) await time.settled(append(0));
    assert.equal(replica.sections.features.level, level);
    return getSize() - before;
  };
  const young = await measure(1, 13);
  assert.ok(await measure(100, 13) < 1.4 * young);
  assert.ok(await measure(100, 12) > 10 * young);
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
