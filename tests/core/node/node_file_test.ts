/** Tests the node identity file when it is intact, damaged or missing. */
import assert from "node:assert/strict";
import {
  generateClusterId,
  isOlderCluster,
} from "../../../core/cluster/node_identity.ts";
import { NodeFile } from "../../../core/node/node_file.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { fc } from "../../support/property.ts";

const DIRECTORY = "/data";
const PATH = `${DIRECTORY}/node`;
const CLUSTER = "0190c0ffee00deadbeef";

function open(disk: MemoryDisk, seed = 1): Promise<NodeFile> {
  const random = new SeededRandom(seed);
  return NodeFile.open({ disk, directory: DIRECTORY, random });
}

async function openAndClose(disk: MemoryDisk, seed = 1): Promise<NodeFile> {
  const file = await open(disk, seed);
  file.close();
  return file;
}

function diskWith(content: Uint8Array): MemoryDisk {
  const disk = new MemoryDisk();
  disk.makeDirectory(DIRECTORY);
  disk.put(PATH, content);
  return disk;
}

async function createFileContent(): Promise<Uint8Array> {
  const disk = new MemoryDisk();
  const file = await open(disk);
  await file.adopt(CLUSTER);
  return disk.contentOf(PATH);
}

Deno.test("adopt() succeeds after it has failed on a full disk", async () => {
  const disk = new MemoryDisk();
  const file = await open(disk);
  disk.capacityBytes = 0;
  await assert.rejects(file.adopt(CLUSTER), { code: "disk_full" });
  disk.capacityBytes = Infinity;
  await file.adopt(CLUSTER);
  assert.equal(file.clusterId, CLUSTER);
});

Deno.test("open() generates the node ID once, and both IDs survive a power loss", async () => {
  const disk = new MemoryDisk();
  const { nodeId } = await open(disk, 1);
  disk.crash({ nextU32: () => 0 });
  const again = await open(disk, 2);
  assert.equal(again.nodeId, nodeId);
  assert.equal(again.clusterId, "");
  await again.adopt(CLUSTER);
  disk.crash({ nextU32: () => 0 });
  const { nodeId: id, clusterId } = await open(disk, 3);
  assert.deepEqual({ id, clusterId }, { id: nodeId, clusterId: CLUSTER });
});

Deno.test("adopt() keeps the first valid cluster ID", async () => {
  const file = await open(new MemoryDisk());
  for (const id of ["", "two words", "line\n", "x".repeat(256)]) {
    await file.adopt(id);
    assert.equal(file.clusterId, "");
  }
  await file.adopt(CLUSTER);
  await file.adopt("another");
  assert.equal(file.clusterId, CLUSTER);
});

Deno.test("open() rejects a used directory that has no identity file, and suggests a fix", async () => {
  for (const indicator of ["logs", "cluster_id"]) {
    const disk = new MemoryDisk();
    disk.makeDirectory(DIRECTORY);
    if (indicator === "logs") disk.makeDirectory(`${DIRECTORY}/logs`);
    else disk.put(`${DIRECTORY}/cluster_id`, new Uint8Array(1));
    await assert.rejects(open(disk), {
      code: "corrupt",
      message: new RegExp(
        `has ${indicator}, .*"node" is missing.*empty one`,
      ),
    });
    assert.equal(disk.exists(PATH), false, "the file must not be created");
  }
});

Deno.test("open() rejects a directory that is already open", async () => {
  const disk = new MemoryDisk();
  const first = await open(disk);
  await assert.rejects(open(disk), { code: "locked" });
  first.close();
  await openAndClose(disk);
});

Deno.test("open() rejects a damaged file, and names the version of a newer one", async () => {
  const intact = await createFileContent();
  assert.equal((await openAndClose(diskWith(intact))).clusterId, CLUSTER);
  const bits = fc.nat({ max: intact.length * 8 - 1 });
  await fc.assert(fc.property(bits, async (bit) => {
    const bytes = intact.slice();
    bytes[bit >> 3] = (bytes[bit >> 3] ?? 0) ^ (1 << (bit & 7));
    await assert.rejects(open(diskWith(bytes)), { code: "corrupt" });
  }));
  for (const length of [0, 3, 8, intact.length - 1]) {
    const truncated = intact.slice(0, length);
    await assert.rejects(open(diskWith(truncated)), { code: "corrupt" });
  }
  const newer = intact.slice();
  newer[3] = 2;
  await assert.rejects(open(diskWith(newer)), {
    message: /a newer proglog wrote it \(format 2\)/,
  });
});

Deno.test("isOlderCluster() orders IDs by creation time and breaks ties", () => {
  const random = new SeededRandom(1);
  const first = generateClusterId(random, 1_700_000_000_000);
  const second = generateClusterId(random, 1_700_000_000_001);
  const same = generateClusterId(random, 1_700_000_000_001);
  assert.ok(isOlderCluster(first, second));
  assert.equal(isOlderCluster(second, first), false);
  assert.notEqual(isOlderCluster(second, same), isOlderCluster(same, second));
});
