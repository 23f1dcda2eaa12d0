/** Tests the offline check of a node's packs. */
import assert from "node:assert/strict";
import { offset } from "../../../core/ids.ts";
import {
  dumpManifest,
  verifyPackFiles,
} from "../../../core/node/inspect_packs.ts";
import { ArchiveWorld } from "../archive/archive_world.ts";

const DIRECTORY = "/data/groups/0";

Deno.test("verifyPackFiles() reports missing and damaged packs, but not dead ones", async () => {
  await using cluster = await ArchiveWorld.createWithoutArchive(["a"]);
  const { replica, disk } = await cluster.leader();
  assert.equal(await verifyPackFiles(disk, DIRECTORY), undefined);
  await cluster.produce(100);
  await cluster.time.run(1_000);
  const [first] = await Array.fromAsync(dumpManifest(disk, DIRECTORY));
  assert.equal(first?.["fromOffset"], 0);
  await cluster.time.settled(replica.trim(offset(Number(first["endOffset"]))));
  await cluster.world.stop("a");
  assert.deepEqual((await verifyPackFiles(disk, DIRECTORY))?.damage, []);
  const [{ name } = assert.fail()] = disk.list(`${DIRECTORY}/packs`);
  const path = `${DIRECTORY}/packs/${name}`;
  const file = disk.open(path, "existing");
  file.writeAt(Uint8Array.of(0), 0);
  file.close();
  const getDamage = async () =>
    `${(await verifyPackFiles(disk, DIRECTORY))?.damage}`;
  assert.match(await getDamage(), /^Pack \S+ is damaged$/);
  disk.remove(path);
  assert.match(await getDamage(), /^Pack \S+ is missing$/);
});
