/**
 * Tests that a node which truncates a torn tail is doubtful until it has caught
 * up, and that a kill leaves nothing that makes it so.
 */
import assert from "node:assert/strict";
import { RAFT_CONFIG_DEFAULT } from "../../../core/raft/config.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import type { MemoryDisk } from "../../support/memory_disk.ts";
import { locateEntries } from "./support/damage.ts";
import {
  acknowledgeOnTwo,
  blackOut,
  flipLastEntry,
} from "./support/last_entry.ts";
import {
  bootstrapMember,
  readValues,
  ReplicaWorld,
} from "./support/replica_world.ts";

const IDS = ["a", "b", "c"];
const PAGE_BYTES = 4096;
const { electionTimeoutMs } = RAFT_CONFIG_DEFAULT;
/** The time for an election after a restart, with one split vote. */
const ELECTION_MAX_MS = 4 * electionTimeoutMs;

const DAMAGE: Readonly<Record<string, (disk: MemoryDisk) => void>> = {
  "a flipped bit": flipLastEntry,
  "zeros": (disk) => {
    const { path, position } = locateEntries(disk).at(-1)!;
    disk.put(path, disk.contentOf(path).fill(0, position));
  },
  "a missing last byte": (disk) => {
    const { path } = locateEntries(disk).at(-1)!;
    disk.put(path, disk.contentOf(path).subarray(0, -1));
  },
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  Deno.test(`an acknowledged record survives ${name} in the last entry of a follower`, async () => {
    const world = await ReplicaWorld.create(IDS);
    const { intact, damaged, lagging } = await acknowledgeOnTwo(world);
    await blackOut(world);
    damage(damaged.disk);
    await world.open(damaged.id);
    // The second start finds an intact log.
    await world.restart(damaged.id);
    await world.open(lagging.id);
    await world.time.run(60_000);
    assert(!damaged.replica.isLeader && !lagging.replica.isLeader);
    await world.open(intact.id);
    await world.leader();
    await world.time.run(1_000);
    for (const { replica } of world.nodes.values()) {
      assert.deepEqual(readValues(replica), ["one", "acknowledged"]);
      assert.equal(replica.status().memory, "whole");
    }
    await world.stopAll();
  });
}

Deno.test("a node is doubtful after a power loss at any point of the recovery from a torn tail", async () => {
  const world = await ReplicaWorld.create(IDS);
  const { damaged } = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(damaged.disk);
  const original = damaged.disk;
  for (let operation = 1, isDone = false; !isDone; operation++) {
    for (let seed = 1; seed <= 4; seed++) {
      damaged.disk = original.clone();
      damaged.disk.countedKinds = ["write", "sync"];
      damaged.disk.failOperation = operation;
      await world.open(damaged.id).catch(() => undefined);
      isDone = damaged.disk.operationCount < operation;
      world.crash(damaged.id, new SeededRandom(seed));
      const { memory } = (await world.open(damaged.id)).status();
      assert.equal(memory, "doubtful", `operation ${operation}`);
      world.crash(damaged.id);
    }
  }
});

Deno.test("a node with a full disk truncates a torn tail only if it can record its doubt", async () => {
  const world = await ReplicaWorld.create(IDS);
  const { damaged: { id, disk } } = await acknowledgeOnTwo(world);
  await blackOut(world);
  flipLastEntry(disk);
  const entries = locateEntries(disk);
  disk.copiesOnWrite = true;
  disk.setFreeBytes(1);
  await assert.rejects(world.open(id), { code: "disk_full" });
  assert.deepEqual(locateEntries(disk), entries);
  disk.copiesOnWrite = false;
  disk.setFreeBytes(0);
  assert.equal((await world.open(id)).status().memory, "doubtful");
  await world.stopAll();
});

Deno.test("a node whose entire log was truncated stays doubtful when it bootstraps again", async () => {
  const world = await ReplicaWorld.create(IDS);
  const { damaged: { id, disk } } = await acknowledgeOnTwo(world);
  await blackOut(world);
  disk.remove("/data/default/checkpoint");
  const { path } = locateEntries(disk)[0]!;
  disk.put(path, disk.contentOf(path).fill(0));
  const replica = await world.open(id);
  await world.bootstrap(id, IDS);
  const { lastIndex, memory } = replica.status();
  assert.deepEqual([lastIndex, memory], [2, "doubtful"]);
  await world.stopAll();
});

for (
  const { ids, afterMs } of [
    { ids: IDS, afterMs: 0 },
    { ids: ["a", "b"], afterMs: 5_000 },
  ]
) {
  Deno.test(`after a power loss that tears all three tails, ${ids.length} nodes with a timer elect a leader after ${afterMs} ms`, async () => {
    const world = await ReplicaWorld.create(IDS, {
      raft: { doubtMaxMs: 5_000 },
    });
    await world.produce(await world.leader(), ["one"]);
    await world.converge();
    await blackOut(world);
    for (const { disk } of world.nodes.values()) appendGarbage(disk);
    for (const id of ids) await world.open(id);
    await world.time.run(afterMs);
    assert(ids.every((id) => !world.node(id).replica.isLeader));
    await world.time.run(ELECTION_MAX_MS + 1_000);
    for (const id of ids) {
      const { replica } = world.node(id);
      assert.deepEqual(readValues(replica), ["one"]);
      assert.equal(replica.status().memory, "whole");
    }
    await world.stopAll();
  });
}

Deno.test("a doubtful learner delays no election, and catches up", async () => {
  const world = await ReplicaWorld.create(IDS, { raft: { votersMax: 3 } });
  const leader = await world.leader();
  await world.open("d");
  const member = bootstrapMember("d");
  await world.time.settled(
    leader.replica.changeMembership({ kind: "add_learner", member }),
  );
  await world.produce(leader, ["one"]);
  await world.converge();
  await blackOut(world);
  flipLastEntry(world.node("d").disk);
  for (const id of ["a", "b", "d"]) await world.open(id);
  const learner = world.node("d").replica;
  assert.equal(learner.status().memory, "doubtful");
  await world.time.run(ELECTION_MAX_MS + 1_000);
  assert.deepEqual(readValues(learner), ["one"]);
  assert.equal(learner.status().memory, "whole");
  await world.stopAll();
});

Deno.test("a single node reports that a torn tail may have been durable, and leads at once", async () => {
  const world = await ReplicaWorld.create(["a"]);
  const node = await world.leader();
  for (const value of ["one", "two"]) await world.produce(node, [value]);
  await blackOut(world);
  flipLastEntry(node.disk);
  const replica = await world.open("a");
  assert(replica.isLeader);
  assert.deepEqual(readValues(replica), ["one"]);
  assert.deepEqual(node.tornTails.map((it) => it.mayHaveBeenDurable), [true]);
  await world.stopAll();
});

for (const allowsPadding of [false, true]) {
  Deno.test(`a kill at any point of a write or of the next recovery delays no election (padding: ${allowsPadding})`, async () => {
    const world = new ReplicaWorld({ segmentBytesMax: 20_000 });
    const node = world.node("b");
    node.disk.allowsPadding = allowsPadding;
    const images = recordKillImages(node.disk);
    for (const id of IDS) await world.open(id);
    for (const id of IDS) await world.bootstrap(id, IDS);
    const leader = await world.leader();
    for (let n = 0; n < 20; n++) await world.produce(leader, ["small"]);
    images.length = 0;
    for (const size of [9_000, 100, 5_000, 9_000]) {
      await world.produce(leader, ["x".repeat(size)]);
    }
    await world.converge();
    for (const id of IDS) world.kill(id);
    await world.time.run(10);
    const peerDisk = world.node("a").disk;
    const startWith = async (image: MemoryDisk): Promise<void> => {
      world.node("a").disk = peerDisk.clone();
      node.disk = image;
      for (const id of ["a", "b"]) await world.open(id);
      assert.equal(node.replica.status().memory, "whole");
    };
    for (const image of images) {
      const recoveryImages = recordKillImages(image);
      await startWith(image);
      const duringRecovery = [...recoveryImages];
      const startedMs = world.time.monotonicMs();
      await world.leader(["a", "b"]);
      assert(world.time.monotonicMs() - startedMs <= ELECTION_MAX_MS);
      for (const next of duringRecovery) {
        for (const id of ["a", "b"]) world.kill(id);
        await startWith(next);
      }
      for (const id of ["a", "b"]) world.kill(id);
      await world.time.run(10);
    }
    assert(node.tornTails.some(({ sizeBytes }) => sizeBytes > PAGE_BYTES));
    assert(node.tornTails.some(({ sizeBytes }) => sizeBytes === 0));
  });
}

/** Extends the last segment as a torn write might. */
function appendGarbage(disk: MemoryDisk): void {
  const { path } = locateEntries(disk).at(-1)!;
  disk.put(path, Uint8Array.of(...disk.contentOf(path), 1, 2, 3));
}

/**
 * Returns a list that receives a copy of the disk for each point at which a kill
 * can interrupt the writes to the log: before each page of each write, and before
 * each truncation.
 */
function recordKillImages(disk: MemoryDisk): MemoryDisk[] {
  const images: MemoryDisk[] = [];
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    const file = open(path, mode);
    if (!path.endsWith(".segment")) return file;
    return {
      ...file,
      writeAt: (bytes, position) => {
        for (let at = 0; at < bytes.length;) {
          const end = at + PAGE_BYTES - (position + at) % PAGE_BYTES;
          images.push(disk.clone());
          file.writeAt(bytes.subarray(at, end), position + at);
          at = end;
        }
      },
      truncate: (size) => {
        images.push(disk.clone());
        file.truncate(size);
      },
    };
  };
  return images;
}
