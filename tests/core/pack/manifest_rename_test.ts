/** Tests the copy of a manifest under a new name and prefix. */
import assert from "node:assert/strict";
import {
  readManifest,
  writeManifest,
} from "../../../core/archive/manifests.ts";
import { term } from "../../../core/ids.ts";
import { renameManifest } from "../../../core/pack/manifest_rename.ts";
import { NameSequence } from "../../../core/pack/names.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { ArchiveWorld, CLUSTER } from "../archive/archive_world.ts";

Deno.test("renameManifest() keeps the extents, and moves the packs only to a given home", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  await cluster.produce(60);
  const { replica } = await cluster.backUp();
  const store = cluster.bucket.open();
  const read = (clusterId, name) =>
    readManifest({ store, clusterId }, name, NO_PAUSE);
  const list = ({ manifest }, home?) =>
    [...manifest.logs.values()].flatMap(({ extents }) => [...extents])
      .map((e) => ({ ...e, pack: { ...e.pack, home: home ?? e.pack.home } }));
  const original = await read(CLUSTER, replica.manifest.name);
  assert.ok(list(original).length > 0);
  const names = new NameSequence(term(9), cluster.random);
  for (const home of [undefined, "copy"]) {
    const options = { names, home, pause: NO_PAUSE };
    const renamed = await renameManifest(original, options);
    assert.match(renamed.manifest.name, /^0+9-/);
    await writeManifest({ store, clusterId: "copy" }, renamed, () => false);
    const copy = await read("copy", renamed.manifest.name);
    assert.equal(copy.manifest.index, original.manifest.index);
    assert.deepEqual(list(copy), list(original, home ?? CLUSTER));
  }
});
