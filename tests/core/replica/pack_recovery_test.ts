/** Tests how replicas recover their packs, and how they treat wrong clocks and restores. */
import assert from "node:assert/strict";
import { encodeRestoreCommand } from "../../../core/cluster/restore_state.ts";
import { encodeStorageCommand } from "../../../core/cluster/storage/storage_state.ts";
import { whenWarm } from "../../../core/cold_read.ts";
import { offset } from "../../../core/ids.ts";
import { sleep } from "../../../core/timing/time.ts";
import {
  createLog,
  encodeValues,
  executeOnLogs,
  PACK_OPTIONS,
  ReplicaWorld,
  type WorldNode,
} from "./support/replica_world.ts";
import { RESTORE } from "../../../core/cluster/section_tags.ts";

const VALUES = Array.from(
  { length: 60 },
  (_, n) => `value ${n}`.padEnd(200, "."),
);
const DIRECTORY = "/data/default";

async function packAll(world: ReplicaWorld) {
  const { replica } = await world.leader();
  await world.time.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await world.time.until(() => replica.packStatus.isErased, 60_000);
}

async function createPackedCluster(ids = ["a", "b", "c"]) {
  const world = await ReplicaWorld.create(ids, { segmentBytesMax: 2_000 });
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await packAll(world);
  return { world, leader, follower: world.getFollowers(leader)[0]! };
}

function listPacks({ disk }: WorldNode) {
  return disk.list(`${DIRECTORY}/packs`).map(({ name }) =>
    `${DIRECTORY}/packs/${name}`
  );
}

const LOSSES: Record<string, (node: WorldNode) => void> = {
  "its manifest": ({ disk }) => disk.remove(`${DIRECTORY}/manifest`),
  "its packs": (node) =>
    listPacks(node).forEach((path) => node.disk.remove(path)),
};

for (const [name, lose] of Object.entries(LOSSES)) {
  Deno.test(`a follower that lost ${name} recovers all records from its peers`, async () => {
    const { world, follower } = await createPackedCluster();
    await world.stop(follower.id);
    lose(follower);
    const replica = await world.open(follower.id);
    await world.time.run(10_000);
    assert.deepEqual(await world.readValues(replica), VALUES);
    assert.deepEqual(
      [replica.stats.gap, replica.packStatus.damagedPacks],
      [undefined, []],
    );
    await world.stopAll();
  });

  Deno.test(`a sole voter that lost ${name} reports an error and deletes nothing`, async () => {
    const { world, leader } = await createPackedCluster(["a"]);
    await world.stop("a");
    lose(leader);
    const packs = listPacks(leader);
    const replica = await world.open("a");
    await world.time.run(60_000);
    await assert.rejects(world.readValues(replica), { name: "ProglogError" });
    assert.deepEqual([replica.lowestOffset, listPacks(leader)], [0, packs]);
    await world.stopAll();
  });
}

Deno.test("retention by age keeps packed records until they are old", async () => {
  const { world, leader: { replica } } = await createPackedCluster(["a"]);
  await world.time.run(50_000);
  await world.produce(await world.leader(), ["recent"]);
  await packAll(world);
  const change = { retentionMs: 100_000 };
  await world.time.settled(
    executeOnLogs(replica, {
      kind: "alter",
      id: replica.sections.logs.findId("default")!,
      change,
    }),
  );
  await world.time.run(30_000);
  assert.equal(replica.lowestOffset, 0);
  await world.time.run(40_000);
  assert.deepEqual(await world.readValues(replica), ["recent"]);
  await world.stopAll();
});

Deno.test("a restored backup reuses log IDs without reading older packs, and keeps its times", async () => {
  const source = await ReplicaWorld.create(["a"]);
  const { replica: original } = await source.leader();
  const ids = [
    await source.time.settled(createLog(original, "one")),
    await source.time.settled(createLog(original, "two")),
  ];
  const [bytes, startMs] = [original.sections.encode(), source.time.wallMs()];
  await source.stopAll();

  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 2_000 });
  const { replica } = await world.leader();
  const id = await world.time.settled(createLog(replica, "earlier"));
  assert.equal(id, ids[0]);
  await world.time.settled(
    replica.log(id).propose({ records: encodeValues(["stale"]), count: 1 }),
  );
  await packAll(world);
  await world.time.run(1_000_000);
  const restore = (command) =>
    world.time.settled(
      replica.execute({
        section: RESTORE,
        bytes: encodeRestoreCommand({ backup: "b", ...command }),
      }),
    );
  await world.time.settled(executeOnLogs(replica, { kind: "delete", id }));
  await restore({ kind: "part", position: 0, bytes });
  await restore({ kind: "begin", epochsBefore: 0 });
  for (const logId of ids) {
    for (let n = 0; n < 5; n++) {
      const proposal = {
        records: encodeValues([`${n}`]),
        count: 1,
        appendTimeMs: startMs + n * 100_000,
      };
      await world.time.settled(replica.log(logId).propose(proposal));
    }
  }
  await restore({ kind: "end" });
  assert.deepEqual(await world.readValues(replica.log(id)), [
    "0",
    "1",
    "2",
    "3",
    "4",
  ]);
  await packAll(world);
  for (const logId of ids) {
    const log = replica.log(logId);
    assert.deepEqual(await world.readValues(log), ["0", "1", "2", "3", "4"]);
    assert.equal(
      await world.time.settled(
        whenWarm(() => log.offsetAtTime(startMs + 250_000)),
      ),
      offset(3),
    );
  }
  await world.stopAll();
});

Deno.test("a sole voter survives damage in either half of its manifest", async () => {
  const { world, leader } = await createPackedCluster(["a"]);
  const path = `${DIRECTORY}/manifest`;
  const intact = leader.disk.contentOf(path).slice();
  for (const position of [20, intact.length - 3]) {
    await world.stop("a");
    const file = leader.disk.open(path, "existing");
    file.writeAt(intact.with(position, intact[position]! ^ 1), 0);
    file.close();
    assert.deepEqual(await world.readValues(await world.open("a")), VALUES);
  }
  await world.stopAll();
});

/** Restarts a sole voter with packs, and returns in the middle of its first scrub. */
async function startSlowScrub() {
  const { world, leader } = await createPackedCluster(["a"]);
  await world.stop("a");
  const damage: string[] = [];
  await world.open("a", {
    packs: {
      ...PACK_OPTIONS,
      limits: { ...PACK_OPTIONS.limits!, chunkBytes: 10 },
    },
    scrub: { bytesPerSecond: 10, pauseMs: 1_000 },
    watcher: {
      event: () => {},
      warn: (text, cause) => {
        if (text.includes("damaged pack")) damage.push(String(cause));
      },
      failed: assert.ifError,
    },
  });
  await world.leader();
  let isScrubbing = false;
  const open = leader.disk.open.bind(leader.disk);
  leader.disk.open = (path, mode) => {
    isScrubbing ||= path.includes("/packs/");
    return open(path, mode);
  };
  await world.time.until(() => isScrubbing, 120_000);
  return { world, leader, damage };
}

Deno.test("a scrub does not report dead packs that are being removed", async () => {
  const { world, leader, damage } = await startSlowScrub();
  const { disk, replica } = leader;
  const syncDirectory = disk.syncDirectory.bind(disk);
  disk.syncDirectory = async (path) => {
    if (path.endsWith("/packs")) await sleep(world.time, 20_000);
    await syncDirectory(path);
  };
  const id = replica.sections.logs.findId("default")!;
  await world.time.settled(
    executeOnLogs(replica, {
      kind: "alter",
      id,
      change: { retentionMs: 1_000 },
    }),
  );
  await world.time.run(15_000);
  assert.deepEqual(listPacks(leader), []);
  assert.deepEqual([damage, replica.packStatus.damagedPacks], [[], []]);
  disk.syncDirectory = syncDirectory;
  await world.time.run(10_000);
  await world.stopAll();
});

Deno.test("a scrub reports a live pack that has disappeared as missing", async () => {
  const { world, leader, damage } = await startSlowScrub();
  const packs = listPacks(leader);
  assert.notEqual(packs.length, 0);
  for (const path of packs) leader.disk.remove(path);
  await world.time.run(60_000);
  assert.equal(damage.length, packs.length);
  for (const cause of damage) assert.match(cause, /does not have it/);
  await world.stopAll();
});

Deno.test("a repair removes a pack whose records were deleted while it was copied", async () => {
  const { world, leader, follower } = await createPackedCluster();
  const { disk, replica } = follower;
  for (const path of listPacks(follower)) disk.remove(path);
  const gate = Promise.withResolvers<void>();
  let isCopying = false;
  const open = disk.open.bind(disk);
  disk.open = (path, ...args) => {
    const file = open(path, ...args);
    if (!path.includes("/packs/") || isCopying) return file;
    const sync = file.sync.bind(file);
    file.sync = () => {
      isCopying = true;
      return gate.promise.then(sync);
    };
    return file;
  };
  await assert.rejects(world.readValues(replica));
  await world.time.until(() => isCopying);
  await world.time.settled(leader.replica.trim(offset(VALUES.length)));
  await world.time.run(5_000);
  gate.resolve();
  await world.time.run(5_000);
  assert.deepEqual(listPacks(follower), []);
  await world.stopAll();
});

Deno.test("a follower keeps the packs of a snapshot if it frees space during the installation", async () => {
  const { world, leader, follower } = await createPackedCluster();
  world.isolate(follower.id);
  const id = await world.time.settled(createLog(leader.replica, "later"));
  await world.time.settled(
    leader.replica.log(id).propose({
      records: encodeValues(VALUES),
      count: VALUES.length,
    }),
  );
  await world.time.settled(leader.replica.trim(offset(VALUES.length)));
  for (const value of VALUES) await world.produce(leader, [value]);
  await packAll(world);
  await world.time.run(600_000);

  // Pause the installation when the manifest is replaced and the state is not.
  const { disk, replica } = follower;
  const before = replica.manifest.name;
  const gate = Promise.withResolvers<void>();
  let isPaused = false;
  const syncDirectory = disk.syncDirectory.bind(disk);
  disk.syncDirectory = async (path) => {
    if (!isPaused && replica.manifest.name !== before) {
      isPaused = true;
      await gate.promise;
    }
    await syncDirectory(path);
  };
  world.heal();
  await world.time.until(() => isPaused, 60_000);
  assert.equal(replica.sections.logs.findId("later"), undefined);
  const packs = listPacks(follower);
  await world.time.settled(replica.reclaim());
  assert.deepEqual(listPacks(follower), packs);
  gate.resolve();
  await world.converge();
  assert.deepEqual(await world.readValues(replica.log(id)), VALUES);
  await world.stopAll();
});
