/** Tests the check that a node runs before it deletes its own copy of records. */
import assert from "node:assert/strict";
import { checkCoverage } from "../../../core/pack/coverage.ts";
import { NO_PAUSE, type Run } from "../../../core/pack/run.ts";
import { salvagePacks } from "../../../core/pack/salvage.ts";
import { errorWith } from "../../support/errors.ts";
import { createRun, PackFixture } from "./support/pack_fixture.ts";

const RUNS = [
  createRun(1, 0, ["a", "b"]),
  createRun(2, 0, ["c"]),
  createRun(1, 2, ["d"]),
  createRun(1, 3, ["e"]),
];

function check(fixture: PackFixture, next, entries: readonly Run[]) {
  return checkCoverage({
    current: fixture.manifest,
    next,
    scanEntries: async function* () {
      yield entries;
    },
    starts: fixture.starts,
    reader: fixture.createReader(),
    pause: NO_PAUSE,
  });
}

const FAULTY_OUTPUTS: Record<string, readonly Run[]> = {
  "omits a log": RUNS.toSpliced(1, 1),
  "omits a record in the middle": RUNS.toSpliced(2, 1),
  "omits the last record": RUNS.slice(0, -1),
  "hides a record in a gap": RUNS.toSpliced(2, 2, {
    ...RUNS[3]!,
    fromOffset: 2,
  }),
  "alters a value": RUNS.with(2, createRun(1, 2, ["x"])),
  "swaps two values": RUNS.with(0, createRun(1, 0, ["b", "a"])),
  "alters an append time": RUNS.with(2, createRun(1, 2, ["d"], 1_001)),
};

for (const [name, output] of Object.entries(FAULTY_OUTPUTS)) {
  Deno.test(`checkCoverage() rejects a manifest that ${name}`, async () => {
    const fixture = new PackFixture();
    await assert.rejects(
      check(fixture, await fixture.buildFromRuns(output), RUNS),
      { code: "corrupt" },
    );
  });

  Deno.test(`checkCoverage() rejects a rewrite that ${name}`, async () => {
    const fixture = new PackFixture();
    const next = await fixture.buildFromRuns(output);
    await fixture.pack(RUNS);
    await assert.rejects(check(fixture, next, []), { code: "corrupt" });
  });
}

Deno.test("checkCoverage() accepts the same records in other runs, without deleted ones", async () => {
  const fixture = new PackFixture();
  const next = await fixture.buildFromRuns([createRun(1, 1, ["b", "d", "e"])]);
  await fixture.pack(RUNS);
  await assert.rejects(check(fixture, next, []), { code: "corrupt" });
  fixture.startOffsets.set(1, 1).set(2, undefined);
  await check(fixture, next, []);
});

Deno.test("checkCoverage() rejects a new pack that cannot be read, but not an old one", async () => {
  const fixture = new PackFixture();
  const next = await fixture.buildFromRuns(RUNS);
  await fixture.pack(RUNS);
  for (const name of fixture.manifest.packs.keys()) {
    fixture.objects.delete(name);
  }
  await check(fixture, next, []);
  fixture.objects.clear();
  await assert.rejects(check(fixture, next, RUNS), { code: "corrupt" });
});

Deno.test("checkCoverage() fails if an old pack is unreachable, since it may be intact", async () => {
  const fixture = new PackFixture();
  const next = await fixture.buildFromRuns(FAULTY_OUTPUTS["alters a value"]);
  await fixture.pack(RUNS);
  for (const name of fixture.manifest.packs.keys()) {
    fixture.unreachable.add(name);
  }
  await assert.rejects(check(fixture, next, []), { code: "unavailable" });
});

Deno.test("checkCoverage() rejects a manifest that drops the range of a damaged pack", async () => {
  const fixture = new PackFixture();
  const next = await fixture.buildFromRuns(RUNS.slice(0, -1));
  await fixture.pack(RUNS);
  for (const name of fixture.manifest.packs.keys()) {
    fixture.objects.delete(name);
  }
  await assert.rejects(
    check(fixture, next, []),
    errorWith({
      code: "corrupt",
      details: { kind: "manifest_incomplete" },
      message: /log 1 from offset 0 to 3$/,
    }),
  );
});

Deno.test("checkCoverage() rejects a manifest that drops the end of a compacted log", async () => {
  const fixture = new PackFixture();
  fixture.starts.mayHaveGaps = () => true;
  const next = await fixture.buildFromRuns(RUNS.slice(0, -1));
  await assert.rejects(
    check(fixture, next, RUNS),
    errorWith({
      code: "corrupt",
      details: { kind: "manifest_incomplete" },
      message: /log 1 from offset 0 to 3$/,
    }),
  );
});

Deno.test("checkCoverage() rejects a manifest that lists readable records as lost", async () => {
  const fixture = new PackFixture();
  await fixture.pack(RUNS);
  const next = await fixture.build(async (writer) => {
    const { manifest, starts } = fixture;
    const reader = fixture.createReader();
    const { removed } = await salvagePacks(
      {
        packs: new Set(manifest.packs.values()),
        getReaders: () => [],
        nextName: () => "000000000001-000000ff-00000000",
      },
      { manifest, starts, reader, writer, pause: NO_PAUSE },
    );
    return removed;
  });
  await assert.rejects(check(fixture, next, []), {
    code: "corrupt",
    message: /lost/,
  });
});

Deno.test("checkCoverage() reads no pack that the manifest keeps, or whose records are deleted", async () => {
  const fixture = new PackFixture();
  const empty = fixture.manifest;
  await fixture.pack(RUNS);
  await check(
    fixture,
    await fixture.buildFromRuns([createRun(1, 4, ["f"])]),
    [],
  );
  fixture.startOffsets.set(1, 4).set(2, undefined);
  await check(fixture, empty, []);
  assert.equal(fixture.readCount, 0);
});
