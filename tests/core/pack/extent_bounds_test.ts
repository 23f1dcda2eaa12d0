/** Tests reads at the edges of an extent, and of extents that their packs contradict. */
import assert from "node:assert/strict";
import { whenWarm } from "../../../core/cold_read.ts";
import { createRun, PackFixture } from "./support/pack_fixture.ts";

/** Returns the extent of a log that has records at the offsets 0 and 2. */
async function packWithGap() {
  const fixture = new PackFixture();
  await fixture.pack([
    createRun(1, 0, ["a"]),
    { ...createRun(1, 2, ["c"]), fromOffset: 1 },
  ]);
  return { fixture, extent: fixture.manifest.findExtent(1, 0) };
}

function read(fixture: PackFixture, extent, offset: number, endOffset: number) {
  const reader = fixture.createReader();
  const request = { offset, endOffset, bytesMax: 1_000, headroomBytes: 0 };
  return whenWarm(() => reader.read(extent, { ...request, gaps: "span" }));
}

Deno.test("PackReader.read() reports an unreachable pack as unavailable, not as damaged", async () => {
  const fixture = new PackFixture();
  await fixture.pack([createRun(1, 0, ["a"])]);
  const extent = fixture.manifest.findExtent(1, 0);
  fixture.unreachable.add(extent.pack.name);
  await assert.rejects(read(fixture, extent, 0, 1), { code: "unavailable" });
});

Deno.test("PackReader.read() accepts a gap, except at the end of an extent", async () => {
  const { fixture, extent } = await packWithGap();
  assert.equal((await read(fixture, extent, 1, 2)).count, 0);
  await assert.rejects(read(fixture, { ...extent, endOffset: 4 }, 3, 4), {
    code: "corrupt",
  });
});

Deno.test("PackReader.scan() rejects a gap that the manifest does not record", async () => {
  const { fixture, extent } = await packWithGap();
  const scan = (extent) =>
    Array.fromAsync(fixture.createReader().scan(extent, extent));
  assert.equal((await scan(extent)).flat().length, 2);
  await assert.rejects(scan({ ...extent, count: 3 }), { code: "corrupt" });
});

Deno.test("Manifest.findUncovered() returns no empty range", async () => {
  const { fixture: { manifest } } = await packWithGap();
  const find = (endOffset: number) =>
    manifest.findUncovered(1, { fromOffset: 0, endOffset });
  assert.deepEqual(find(3), []);
  assert.deepEqual(find(4), [{ fromOffset: 3, endOffset: 4 }]);
});
