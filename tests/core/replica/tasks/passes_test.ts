/** Tests that scrubs continue after a restart, and report their last complete pass. */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { readWholeFile } from "../../../../core/disk/directories.ts";
import { flipEntry } from "../support/damage.ts";
import { PACK_OPTIONS, ReplicaWorld } from "../support/replica_world.ts";

/** Creates a stopped node with 40 entries, which are in packs for the scrub of packs. */
async function createNode(task: string) {
  const world = await ReplicaWorld.create(["a"], {
    segmentBytesMax: 4_000,
    checkpointBytes: 1_000,
  });
  const node = await world.leader();
  for (let n = 0; n < 40; n++) await world.produce(node, [`${n}`.padEnd(200)]);
  if (task === "pack_scrub") {
    await world.time.settled(
      node.replica.execute(encodeStorageCommand({ kind: "erase" })),
    );
  }
  await world.time.run(15_000);
  await world.stop("a");
  const warnings: string[] = [];
  const packs = node.disk.paths().filter((path) => path.endsWith(".pack"));
  const packBytes = packs.reduce(
    (sum, path) => sum + readWholeFile(node.disk, path).length,
    0,
  );
  return {
    world,
    node,
    warnings,
    packs,
    /** Opens the node. Its packs take `passSeconds`, and each entry takes a quarter of a second. */
    open: (passSeconds = 10) =>
      world.open("a", {
        packs: {
          ...PACK_OPTIONS,
          limits: { ...PACK_OPTIONS.limits, chunkBytes: 10 },
        },
        scrub: {
          bytesPerSecond: packBytes / passSeconds || 1,
          pauseMs: 600_000,
        },
        watcher: {
          event: () => {},
          warn: (text) => warnings.push(text),
          failed: assert.ifError,
        },
      }),
    getPass: () => node.replica.stats.passes.find((pass) => pass.task === task),
  };
}

function flipByte(disk, path: string, position: number): void {
  const bytes = readWholeFile(disk, path);
  const file = disk.open(path, "existing");
  file.writeAt(bytes.with(position, bytes.at(position) ^ 1), 0);
  file.close();
}

for (const task of ["segment_scrub", "pack_scrub"]) {
  for (const isDamaged of [false, true]) {
    Deno.test(`${task} completes a pass over ${isDamaged ? "damaged" : "intact"} data despite restarts`, async () => {
      const { world, node, warnings, packs, open, getPass } = await createNode(
        task,
      );
      if (isDamaged && task === "pack_scrub") {
        flipByte(node.disk, packs.at(-1), -1);
      } else if (isDamaged) flipEntry(node.disk, 25);
      let runCount = 0;
      for (let isDone = false; !isDone; runCount++) {
        assert.ok(runCount < 8, "the pass does not end");
        await open();
        await world.time.run(4_000);
        isDone = getPass().hasCompleted;
        assert.equal(getPass().ageMs > 4_000, runCount > 0 && !isDone);
        await world.stop("a");
      }
      assert.ok(runCount >= 3);
      assert.equal(warnings.some((text) => /damaged/.test(text)), isDamaged);
      await world.time.run(50_000);
      await open();
      await world.time.run(2_000);
      assert.ok(getPass().hasCompleted && getPass().ageMs > 50_000);
      await world.stopAll();
    });
  }
}

Deno.test("a scrub keeps its position through a power loss, and starts again if that is damaged", async () => {
  const { world, node, open, getPass } = await createNode("pack_scrub");
  await open(100);
  await world.time.run(65_000);
  world.crash("a");
  await open(100);
  await world.time.run(65_000);
  assert.ok(getPass().hasCompleted);
  await world.stop("a");
  flipByte(node.disk, "/data/default/passes", 12);
  await open();
  await world.time.run(2_000);
  assert.equal(getPass().hasCompleted, false);
  await world.time.until(() => getPass().hasCompleted, 20_000);
  await world.stopAll();
});
