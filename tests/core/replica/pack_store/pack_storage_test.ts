/** Tests when a missing pack counts as lost, and when the archive can be opened. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../../core/cold_read.ts";
import { PackStorage } from "../../../../core/replica/pack_store/pack_storage.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { VirtualTime } from "../../../support/virtual_time.ts";
import { createRun, PackFixture } from "../../pack/support/pack_fixture.ts";
import { packName } from "../../archive/listed_objects.ts";

Deno.test("mayBeDead() holds for a missing pack only while the state is older than the manifest", () => {
  const published = { name: packName(1, 2) };
  const storage = new PackStorage({
    options: {
      disk: new MemoryDisk(),
      directory: "/data",
      clock: new VirtualTime(),
    },
    sections: { storage: { published } },
    manifests: { current: { name: packName(1, 3) } },
  });
  const pack = { name: packName(1, 1) };
  assert.equal(storage.mayBeDead(pack), true);
  published.name = packName(1, 3);
  assert.equal(storage.mayBeDead(pack), false);
});

Deno.test("getArchive() fails with a retryable error until the node has the address", () => {
  const storage = new PackStorage({
    options: {
      disk: new MemoryDisk(),
      directory: "/data",
      clock: new VirtualTime(),
      packs: { openArchive: () => assert.fail("It opened an archive") },
    },
    sections: { storage: {} },
  });
  assert.throws(() => storage.getArchive(), {
    code: "unavailable",
    outcome: "not_done",
  });
});

Deno.test("clearDamage() lets a reader load a repaired pack at once", async () => {
  const fixture = new PackFixture();
  await fixture.pack([createRun(1, 0, ["a"])]);
  const [extent] = fixture.manifest.extentsIn(1, {
    fromOffset: 0,
    endOffset: 1,
  });
  const { name } = extent.pack;
  const storage = new PackStorage({
    options: {
      disk: new MemoryDisk(),
      directory: "/data",
      clock: new VirtualTime(),
    },
    manifests: { current: fixture.manifest },
    newestManifest: { mayOmit: () => false },
  });
  let bytes = new Uint8Array(fixture.objects.get(name)!.length);
  storage.read = (_pack, { position, length }) =>
    Promise.resolve(bytes.slice(position, position + length));
  const loadIndex = () => whenWarm(() => storage.reader.findBlocks(extent, 0));
  await assert.rejects(loadIndex(), { code: "corrupt" });
  bytes = fixture.objects.get(name)!;
  storage.clearDamage(name);
  assert.equal((await loadIndex()).index.length, 1);
});
