/** Tests the work of fetches whose records are in packs. */
import assert from "node:assert/strict";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { PACK_LIMITS } from "../../../../core/pack/limits.ts";
import {
  PACK_OPTIONS,
  ReplicaWorld,
} from "../../../core/replica/support/replica_world.ts";
import { batchOf, TestBroker, valuesOf } from "./support/partition_world.ts";

const MIB = 1024 * 1024;
/** The values of a batch that fills a block. */
const VALUES = Array(128).fill("x".repeat(1024));

/** Packs topics of some blocks each, replays them, and reports each block that is decompressed. */
async function replay({ topicCount, blockCount, cacheBytes, onDecompress }) {
  const world = new ReplicaWorld({ segmentBytesMax: 64 * MIB });
  let isReplaying = false;
  const compression = {
    ...PACK_OPTIONS.compression,
    decompress(bytes, options) {
      if (isReplaying) onDecompress(options.bytesMax, world.time);
      return PACK_OPTIONS.compression.decompress(bytes, options);
    },
  };
  await world.open("n", {
    packs: { ...PACK_OPTIONS, limits: PACK_LIMITS, compression, cacheBytes },
  });
  await world.bootstrap("n", ["n"]);
  const broker = new TestBroker(world, await world.leader());
  const { replica } = broker.node;
  const names = Array.from({ length: topicCount }, (_, n) => `t${n}`);
  await broker.create(...names);
  for (const name of names) {
    for (let n = 0; n < blockCount; n++) {
      await broker.produce(name, batchOf(VALUES));
    }
  }
  await broker.settled(
    replica.execute(encodeStorageCommand({ kind: "erase" })),
  );
  await world.time.until(() => replica.packStatus.isErased, 60_000);
  isReplaying = true;
  const offsets = Object.fromEntries(names.map((name) => [name, 0]));
  const endOffset = blockCount * VALUES.length;
  for (let n = 0; names.some((name) => offsets[name] < endOffset); n++) {
    assert.ok(n <= topicCount * blockCount, "The replay makes no progress");
    const partitions = await broker.fetch(offsets, { maxWaitMs: 100 });
    partitions.forEach(({ records, errorCode }, n) => {
      assert.equal(errorCode, 0);
      offsets[names[n]] += valuesOf(records).length;
    });
  }
  await world.stopAll();
}

Deno.test("a fetch of more partitions than the cache holds reads the blocks that it has loaded", async () => {
  let count = 0;
  await replay({
    topicCount: 100,
    blockCount: 1,
    cacheBytes: 4 * MIB,
    onDecompress() {
      // A repeated load would make the test run for minutes.
      if (++count > 120) throw new Error("Blocks are loaded repeatedly");
    },
  });
  assert.ok(count >= 100, `${count} blocks were decompressed`);
});

Deno.test("the blocks that are loaded ahead are decompressed over several turns", async () => {
  let [turnBytes, turnBytesMax] = [0, 0];
  await replay({
    topicCount: 4,
    blockCount: 24,
    cacheBytes: 64 * MIB,
    onDecompress(bytes, time) {
      if (turnBytes === 0) time.after(0, () => turnBytes = 0);
      turnBytes += bytes;
      turnBytesMax = Math.max(turnBytesMax, turnBytes);
    },
  });
  // The timer of the test may fire after that which starts the next turn.
  assert.ok(
    turnBytesMax > 0 && turnBytesMax <= 3 * MIB,
    `${turnBytesMax} bytes`,
  );
});
