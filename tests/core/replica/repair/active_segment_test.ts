/** Tests damage in the active segment, and bad sectors in the files that a start reads. */
import assert from "node:assert/strict";
import { verifyLogFiles } from "../../../../core/log/recovery/verify.ts";
import { StateFile } from "../../../../core/replica/stored/state_file.ts";
import { flipEntry, locateEntries, LOG_DIRECTORY } from "../support/damage.ts";
import { ReplicaWorld, type WorldNode } from "../support/replica_world.ts";

const IDS = ["a", "b", "c"];
const SECTOR_BYTES = 4096;
const SCRUB = { bytesPerSecond: 20_000, pauseMs: 1_000 };
const VALUES = Array.from({ length: 30 }, (_, n) => `${n}`.padEnd(500));

async function createCluster(ids: readonly string[], options = {}) {
  const world = await ReplicaWorld.create(ids, options);
  const leader = await world.leader();
  for (const value of VALUES) await world.produce(leader, [value]);
  await world.time.run(3_000);
  return { world, node: leader };
}

function findActivePath({ disk }: WorldNode): string {
  return disk.paths().findLast((path) => path.endsWith(".segment"))!;
}

async function checkRepaired(world: ReplicaWorld, node: WorldNode) {
  await world.time.run(10_000);
  await world.produce(await world.leader(), ["last"]);
  await world.converge();
  assert.deepEqual(await world.readValues(node.replica), [...VALUES, "last"]);
  await world.stopAll();
  assert.deepEqual(verifyLogFiles(node.disk, LOG_DIRECTORY).damage, []);
}

/** The faults that leave the header and the last entry intact. */
const INNER_FAULTS: Record<string, (node: WorldNode) => void> = {
  "a damaged record": ({ disk }) => flipEntry(disk, 10),
  "two damaged entry headers": ({ disk }) => {
    flipEntry(disk, 10, "header");
    flipEntry(disk, 20, "header");
  },
  "a bad sector": (node) =>
    node.disk.breakSector(findActivePath(node), SECTOR_BYTES),
};

/** The faults that hide where the segment starts or ends. */
const OUTER_FAULTS: typeof INNER_FAULTS = {
  "a damaged last entry": ({ disk }) =>
    flipEntry(disk, locateEntries(disk).at(-1)!.index),
  "a bad first sector": (node) =>
    node.disk.breakSector(findActivePath(node), 0),
  "a damaged segment header": (node) => {
    const path = findActivePath(node);
    node.disk.put(path, node.disk.contentOf(path).fill(0, 0, 16));
  },
};

for (
  const [name, inject] of Object.entries({ ...INNER_FAULTS, ...OUTER_FAULTS })
) {
  Deno.test(`the scrubber finds ${name} in the active segment`, async () => {
    const { world, node } = await createCluster(IDS, { scrub: SCRUB });
    inject(node);
    await world.time.run(5_000);
    assert.match(node.warnings.join(), /found .*damaged/);
    await world.restart(node.id);
    await checkRepaired(world, node);
  });
}

for (const [name, inject] of Object.entries(INNER_FAULTS)) {
  for (const exit of ["stop", "kill"] as const) {
    Deno.test(`a member starts after a ${exit} with ${name} in the active segment`, async () => {
      const { world, node } = await createCluster(IDS);
      await world[exit](node.id);
      inject(node);
      await world.open(node.id);
      assert.deepEqual(node.tornTails, []);
      await checkRepaired(world, node);
    });
  }
}

for (
  const [ids, faults] of [[["a"], INNER_FAULTS], [IDS, OUTER_FAULTS]] as const
) {
  for (const [name, inject] of Object.entries(faults)) {
    Deno.test(`a node in a cluster of ${ids.length} does not start with ${name} in the active segment`, async () => {
      const { world, node } = await createCluster(ids);
      await world.stopAll();
      inject(node);
      const content = node.disk.contentOf(findActivePath(node));
      await assert.rejects(world.open(node.id), { code: "corrupt" });
      assert.deepEqual(node.disk.contentOf(findActivePath(node)), content);
    });
  }
}

for (
  const [suffix, sector] of [
    ["/state", 0],
    ["/state", 1],
    ["/state", 2],
    ["/checkpoint", 0],
    ["/closed", 0],
    [".index", 0],
    [".segment", 0],
  ] as const
) {
  Deno.test(`a member starts if sector ${sector} of the first *${suffix} is unreadable`, async () => {
    const { world, node } = await createCluster(IDS, {
      segmentBytesMax: 10_000,
      scrub: SCRUB,
      packs: false,
    });
    await world.stop(node.id);
    const path = node.disk.paths().find((path) => path.endsWith(suffix))!;
    node.disk.breakSector(path, sector * SECTOR_BYTES);
    await world.open(node.id);
    await checkRepaired(world, node);
  });
}

Deno.test("a member with unsynced entries starts as doubtful if its cache ID is unreadable", async () => {
  const { world, node } = await createCluster(IDS, {
    fsync: { kind: "never" },
  });
  world.kill(node.id);
  const directory = "/data/default";
  const { hardState } = StateFile.read(node.disk, directory)!;
  node.disk.breakSector(`${directory}/state`, 2 * SECTOR_BYTES);
  assert.deepEqual(StateFile.read(node.disk, directory)!.hardState, {
    ...hardState,
    memory: "doubtful",
  });
  await world.open(node.id);
  await checkRepaired(world, node);
});
