/**
 * Tests manifests with parts against a plain list of extents, and counts the bytes
 * and the work of jobs on large ones.
 */
import assert from "node:assert/strict";
import {
  readManifest,
  ReferenceIndex,
  writeManifest,
} from "../../../core/archive/manifests.ts";
import { ProglogError } from "../../../core/errors.ts";
import { term } from "../../../core/ids.ts";
import { NO_PROGRESS } from "../../../core/pack/compaction/progress.ts";
import { checkCoverage } from "../../../core/pack/coverage.ts";
import { PACK_LIMITS } from "../../../core/pack/limits.ts";
import { Manifest } from "../../../core/pack/manifest.ts";
import type { EncodedManifest } from "../../../core/pack/manifest_codec.ts";
import { applyManifestChange } from "../../../core/pack/manifest_editor.ts";
import { loadManifest } from "../../../core/pack/manifest_loader.ts";
import { renameManifest } from "../../../core/pack/manifest_rename.ts";
import { splitManifest } from "../../../core/pack/manifest_splitter.ts";
import { NameSequence } from "../../../core/pack/names.ts";
import {
  findNewestPacked,
  findPackedOffsetAtTime,
} from "../../../core/pack/pack_search.ts";
import { planRewrite } from "../../../core/pack/planner.ts";
import { NO_PAUSE } from "../../../core/pack/run.ts";
import { measureUsage } from "../../../core/pack/usage.ts";
import { sumTotals, UsageTracker } from "../../../core/pack/usage_tracker.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { fc } from "../../support/property.ts";
import {
  buildSyntheticManifest,
  createSyntheticExtent,
  createSyntheticPack,
  FIRST_LOG_ID,
  type Shape,
  SYNTHETIC_HOME,
} from "./support/synthetic_manifest.ts";

const LENGTH = 80_000;

/** A series of manifests in an archive. */
class Series {
  readonly names = new NameSequence(term(1), new SeededRandom(1));
  readonly objects = new Map<string, Uint8Array>();
  readonly startOffsets = new Map<number, number | undefined>();
  readonly starts = {
    startOffset: (id) =>
      this.startOffsets.has(id) ? this.startOffsets.get(id) : 0,
  };
  readonly archive = {
    clusterId: SYNTHETIC_HOME,
    store: {
      get: (key) => {
        this.readBytes += this.objects.get(key)?.length ?? 0;
        return this.objects.has(key)
          ? Promise.resolve(this.objects.get(key)!)
          : Promise.reject(new ProglogError("not_found", key));
      },
      put: (key, bytes) => {
        this.writtenBytes += bytes.length;
        return Promise.resolve(void this.objects.set(key, bytes));
      },
    } as never,
  };
  readonly partBytes: number;
  writtenBytes = 0;
  readBytes = 0;
  pauseCount = 0;
  readonly pause = () => void this.pauseCount++;

  constructor(partBytes = PACK_LIMITS.partBytes) {
    this.partBytes = partBytes;
  }

  async publish(manifest: Manifest, base?: EncodedManifest) {
    const encoded = await splitManifest(manifest, { ...this, base });
    await writeManifest(this.archive, encoded, (key) => this.objects.has(key));
    return encoded;
  }

  /** Publishes the result of a job. */
  async change(base: EncodedManifest, change) {
    const header = { name: "", index: base.manifest.index, reliableTimeMs: 0 };
    const fields = { ...header, removed: new Set(), added: [], ...change };
    return await this.publish(
      await applyManifestChange(base.manifest, fields, this),
      base,
    );
  }

  /** Loads a manifest as a follower does that has `base`. */
  install({ bytes }: EncodedManifest, base?: EncodedManifest) {
    const readPart = ({ name }) =>
      this.archive.store.get(`${SYNTHETIC_HOME}/parts/${name}`);
    return loadManifest(bytes, {
      source: "",
      readPart,
      base,
      pause: this.pause,
    });
  }

  /** Returns a new pack that has the next extent of each of the logs. */
  append({ manifest }: EncodedManifest, logIds: readonly number[]) {
    const pack = createSyntheticPack(this.names.next(), 1_000 * logIds.length);
    return logIds.map((logId) => {
      const n = manifest.getEndOffset(logId as never) / LENGTH;
      return createSyntheticExtent(pack, {
        logId,
        n,
        length: LENGTH,
        sourceBytes: 1_000,
      });
    });
  }
}

function listContents({ logs }: Manifest) {
  const list = [...logs.values()];
  return {
    extents: list.flatMap(({ extents }) => [...extents]),
    progress: new Map(
      list.flatMap((log) =>
        log.compaction ? [[log.logId, log.compaction]] : []
      ),
    ),
  };
}

const LOG_ID = fc.integer({ min: 1, max: 6 });
const STEP = fc.record({
  appendedLogs: fc.uniqueArray(LOG_ID),
  rewritten: fc.array(fc.nat(), { maxLength: 4 }),
  compactedLogs: fc.uniqueArray(LOG_ID, { maxLength: 3 }),
  trim: fc.option(fc.record({ logId: LOG_ID, count: fc.nat(2 * LENGTH) }), {
    freq: 2,
  }),
  /** The number of manifests that the job skips, as a replacement does. */
  skipCount: fc.constantFrom(0, 0, 0, 0, 1, 3),
});
const STEPS = fc.array(STEP, { minLength: 5, maxLength: 30, size: "max" });

/** Runs random jobs, and returns each manifest with the contents that it must have. */
async function runSteps(series: Series, steps, onStep?) {
  const first = await series.publish(new Manifest());
  const history = [{ encoded: first, extents: [], progress: new Map() }];
  for (const [n, step] of steps.entries()) {
    const base = history.at(-1 - step.skipCount) ?? history[0]!;
    if (step.trim) {
      const { logId, count } = step.trim;
      series.startOffsets.set(logId, series.starts.startOffset(logId)! + count);
    }
    const current = listContents(base.encoded.manifest).extents;
    const removed = new Set(
      step.rewritten.flatMap((n) => current[n % current.length] ?? []),
    );
    const pack = createSyntheticPack(series.names.next(), 1_000 * removed.size);
    const added = [
      ...removed.values().map((extent) => ({
        ...extent,
        pack,
        hasKeyTable: true,
      })),
      ...series.append(base.encoded, step.appendedLogs),
    ];
    const compactions = new Map(
      step.compactedLogs.map((id) => [id, { ...NO_PROGRESS, cleanOffset: n }]),
    );
    const toKey = ({ logId, fromOffset }) => logId * 1e9 + fromOffset;
    const removedKeys = new Set(removed.values().map(toKey));
    const extents = [
      ...base.extents.filter((e) => !removedKeys.has(toKey(e))),
      ...added,
    ]
      .filter(({ logId, endOffset }) =>
        endOffset > series.starts.startOffset(logId)!
      )
      .sort((a, b) => toKey(a) - toKey(b));
    const progress = new Map(
      [...base.progress, ...compactions].filter(([id]) =>
        extents.some(({ logId }) => logId === id)
      ),
    );
    const encoded = await series.change(base.encoded, {
      removed,
      added,
      compactions,
    });
    history.push({ encoded, extents, progress });
    await onStep?.(encoded.manifest);
  }
  return history;
}

Deno.test("loadManifest() returns the contents of a manifest, starting from any other", async () => {
  await fc.assert(
    fc.property(
      STEPS,
      fc.constantFrom(1, 150, 600),
      fc.nat(),
      async (steps, partBytes, seed) => {
        const series = new Series(partBytes);
        const history = await runSteps(series, steps);
        for (const [n, { encoded, ...expected }] of history.entries()) {
          const other = history[(seed + 7 * n) % history.length]!.encoded;
          const { name, packs } = encoded.manifest;
          for (
            const { manifest } of [
              encoded,
              await series.install(encoded, other),
              await readManifest(series.archive, name, NO_PAUSE),
            ]
          ) assert.deepEqual(listContents(manifest), expected);
          const packNames = new Set(
            expected.extents.map(({ pack }) => pack.name),
          );
          assert.deepEqual(new Set(packs.keys()), packNames);
          assert.ok(encoded.parts!.every((part) => part.name < name));
        }
      },
    ),
    { numRuns: 30 },
  );
});

Deno.test("UsageTracker.update() agrees with a measurement of all packs", async () => {
  await fc.assert(
    fc.property(STEPS, async (steps) => {
      const series = new Series(300);
      const tracker = new UsageTracker(PACK_LIMITS);
      const check = async (manifest: Manifest) => {
        const usages = await tracker.update(manifest, series);
        const all = await measureUsage(manifest, series);
        const live = all.filter(({ extentCount }) => extentCount > 0);
        assert.deepEqual([...usages.live], live);
        assert.equal(usages.dead.size, all.length - live.length);
        const partial = all.filter((usage) =>
          usage.liveBytes < usage.pack.sourceBytes
        );
        assert.deepEqual([...usages.unerased], partial);
        assert.equal(sumTotals(usages).count, live.length);
      };
      const history = await runSteps(series, steps, check);
      for (const logId of [1, 2]) series.startOffsets.set(logId, undefined);
      await check(history.at(-1)!.encoded.manifest);
    }),
    { numRuns: 30 },
  );
});

Deno.test("ReferenceIndex finds the first and last manifest of each object, in any order", async () => {
  await fc.assert(
    fc.property(
      STEPS,
      fc.array(fc.nat(), { minLength: 20 }),
      async (steps, choices) => {
        const series = new Series(200);
        const history = await runSteps(series, steps);
        const index = new ReferenceIndex(SYNTHETIC_HOME);
        const expected = new Map();
        const knownNames = new Set<string>();
        for (const choice of choices) {
          const { encoded, extents } = history[choice % history.length]!;
          const { name } = encoded.manifest;
          if (choice % 7 === 0) {
            await index.forgetBefore(name, NO_PAUSE);
            for (const [key, last] of expected) {
              if (last < name) {
                expected.delete(key);
              }
            }
            for (const known of knownNames) {
              if (known < name) {
                knownNames.delete(known);
              }
            }
            continue;
          }
          if (choice % 2 === 0) await index.add(encoded, NO_PAUSE);
          else await index.read(series.archive.store, name, NO_PAUSE);
          const keys = [
            `manifests/${name}`,
            ...encoded.parts!.map((part) => `parts/${part.name}`),
            ...extents.map(({ pack }) => `packs/${pack.name}`),
          ].map((key) => `${SYNTHETIC_HOME}/${key}`);
          for (const key of keys) {
            if (name > (expected.get(key) ?? "")) expected.set(key, name);
            const { firstManifest, kind } = index.get(key)!;
            assert.ok(firstManifest !== "" && firstManifest <= name);
            assert.equal(kind, key.includes("/packs/") ? "pack" : "manifest");
          }
        }
        const actual = [...index.values()].map(({ key, lastManifest }) =>
          [key, lastManifest] as const
        );
        assert.deepEqual(new Map(actual), expected);
      },
    ),
    { numRuns: 30 },
  );
});

const SMALL: Shape = {
  packCount: 20,
  largeLogCount: 2,
  smallLogCount: 3,
  isCompacted: true,
  offsetsPerExtent: LENGTH,
};

Deno.test("readManifest() rejects a missing part, and every damaged byte of a root or part", async () => {
  const series = new Series(1_000);
  const { manifest } = await series.publish(
    await buildSyntheticManifest(SMALL),
  );
  const read = () => readManifest(series.archive, manifest.name, NO_PAUSE);
  assert.ok(series.objects.size > 2);
  for (const [key, bytes] of [...series.objects]) {
    for (let at = 0; at < bytes.length; at++) {
      series.objects.set(key, bytes.with(at, bytes[at]! ^ 0x10));
      await assert.rejects(read(), { code: "corrupt" });
    }
    series.objects.delete(key);
    await assert.rejects(read(), { code: "not_found" });
    series.objects.set(key, bytes);
  }
});

Deno.test("renameManifest() returns a manifest with parts that any prefix can hold", async () => {
  const series = new Series(300);
  const original = await series.publish(await buildSyntheticManifest(SMALL));
  const { extents, progress } = listContents(original.manifest);
  for (const home of [undefined, "copy"]) {
    const renamed = await renameManifest(original, { ...series, home });
    const archive = { ...series.archive, clusterId: "copy" };
    series.objects.clear();
    await writeManifest(archive, renamed, () => false);
    const { manifest, parts } = await readManifest(
      archive,
      renamed.manifest.name,
      NO_PAUSE,
    );
    assert.ok(manifest.name > original.manifest.name && parts!.length > 0);
    const moved = extents.map((e) => ({
      ...e,
      pack: { ...e.pack, home: home ?? e.pack.home },
    }));
    assert.deepEqual(listContents(manifest), { extents: moved, progress });
  }
});

Deno.test("splitManifest() merges parts until they are about half full", async () => {
  const series = new Series(1_000);
  const shape = { ...SMALL, packCount: 2_000, largeLogCount: 10 };
  let encoded = await series.publish(await buildSyntheticManifest(shape));
  for (let n = 1; n < 10; n++) {
    series.startOffsets.set(FIRST_LOG_ID + n, undefined);
  }
  for (let n = 0; n < 40; n++) encoded = await series.change(encoded, {});
  const fresh = await series.publish(encoded.manifest);
  assert.ok(encoded.parts!.length <= 2 * fresh.parts!.length);
});

Deno.test("searches of a long log by time and size visit few of its extents", async () => {
  const shape = { ...SMALL, packCount: 20_000, largeLogCount: 1 };
  const manifest = await buildSyntheticManifest(shape);
  const logId = FIRST_LOG_ID as never;
  const spans = [
    ...manifest.spansIn(logId, { fromOffset: 1, endOffset: Infinity }),
  ];
  assert.ok(spans.length < 400);
  const wanted = manifest.findExtent(logId, 12_345 * LENGTH)!;
  const reader = {
    findBlocks: (extent) => assert.fail(`${extent.fromOffset}`),
  } as never;
  const query = {
    fromMs: wanted.timeMinMs + 1,
    nowMs: Infinity,
    startOffset: 1,
  };
  const message = `${wanted.fromOffset}`;
  assert.throws(() => findPackedOffsetAtTime(reader, spans, query), {
    message,
  });
  const group = spans.find(({ endOffset }) => endOffset > wanted.fromOffset)!;
  const bytesMin = wanted.sourceBytes * (group.endOffset - wanted.fromOffset) /
    LENGTH;
  await assert.rejects(
    findNewestPacked(reader, group, { fromOffset: 1, bytesMin }),
    { message },
  );
});

/** The most that one job may write. A node's files hold two copies of each byte. */
const JOB_BYTES_MAX = 1_000_000 / 2;

/** A leader, a follower and the archive's index, which all follow a large manifest. */
async function createCluster(shape: Partial<Shape>) {
  const series = new Series();
  const defaults = {
    ...SMALL,
    largeLogCount: 1,
    smallLogCount: 0,
    isCompacted: false,
  };
  let leader = await series.publish(
    await buildSyntheticManifest({ ...defaults, ...shape }),
  );
  let follower = leader;
  const tracker = new UsageTracker(PACK_LIMITS);
  const index = new ReferenceIndex(SYNTHETIC_HOME);
  await tracker.update(leader.manifest, series);
  await index.add(leader, NO_PAUSE);
  /** Runs a job, checks its bytes, and returns the number of its pauses. */
  const runJob = async (getChange = (_: EncodedManifest) => ({})) => {
    series.writtenBytes = series.readBytes = series.pauseCount = 0;
    leader = await series.change(leader, getChange(leader));
    const current = follower.manifest;
    follower = await series.install(leader, follower);
    const next = follower.manifest;
    const scanEntries = () => ReadableStream.from([]);
    await checkCoverage({
      ...series,
      current,
      next,
      scanEntries,
      reader: {} as never,
    });
    const usages = await tracker.update(next, series);
    await planRewrite({
      ...series,
      usages,
      damaged: new Set(),
      home: SYNTHETIC_HOME,
      erasureIndex: 0,
      isLowOnSpace: false,
      jobBytes: PACK_LIMITS.jobBytes,
      limits: PACK_LIMITS,
    });
    await index.read(series.archive.store, next.name, series.pause);
    assert.ok(
      series.writtenBytes < JOB_BYTES_MAX,
      `${series.writtenBytes} bytes`,
    );
    assert.ok(series.readBytes <= 2 * series.writtenBytes);
    assert.equal(next.packs.size, leader.manifest.packs.size);
    return series.pauseCount;
  };
  const append = (logIds: number[]) => (base) => ({
    added: series.append(base, logIds),
  });
  return { series, runJob, append, getPartCount: () => leader.parts!.length };
}

/** A pass over all extents would pause once for each 128 of them. */
const countPassPauses = (extentCount: number) => extentCount / 128;

Deno.test("a job on one long log takes fewer steps than one pass over it", async () => {
  const { series, runJob, append } = await createCluster({ packCount: 60_000 });
  for (let n = 1; n <= 3; n++) {
    series.startOffsets.set(FIRST_LOG_ID, 16 * n * LENGTH + 1);
    assert.ok(await runJob(append([FIRST_LOG_ID])) < countPassPauses(60_000));
  }
});

Deno.test("jobs on interleaved logs write little, even if a log is deleted", async () => {
  const series = new Series();
  const shape = { ...SMALL, packCount: 100_000, largeLogCount: 50 };
  let encoded = await series.publish(await buildSyntheticManifest(shape));
  series.startOffsets.set(FIRST_LOG_ID, undefined);
  series.startOffsets.set(FIRST_LOG_ID + 1, 1_000 * LENGTH);
  const logIds = Array.from({ length: 48 }, (_, n) => FIRST_LOG_ID + 2 + n);
  for (let n = 1; n <= 3; n++) {
    series.writtenBytes = series.pauseCount = 0;
    const added = logIds.flatMap((id) => series.append(encoded, [id]));
    encoded = await series.change(encoded, { added });
    assert.equal(encoded.manifest.packs.size, 97_003 + 48 * n);
    // Only the root grows with the manifest. This is the size at 500,000 packs.
    const bytes = series.writtenBytes + 4 * encoded.bytes.length;
    assert.ok(bytes < JOB_BYTES_MAX, `${bytes} bytes`);
  }
  assert.ok(series.pauseCount < countPassPauses(100_000));
});

Deno.test("a job on some of many compacted logs in shared packs writes only their rows", async () => {
  const shape = { smallLogCount: 20_000, isCompacted: true };
  const { series, runJob, append, getPartCount } = await createCluster(shape);
  const partCount = getPartCount();
  for (let round = 0; round < 3; round++) {
    const logIds = Array.from({ length: 1_000 }, (_, n) => 10 + 19 * n + round);
    series.startOffsets.set(logIds.pop()!, undefined);
    const compactions = new Map(logIds.map((id) => [id, NO_PROGRESS]));
    await runJob((base) => ({ ...append(logIds)(base), compactions }));
    assert.ok(series.writtenBytes < 2 * PACK_LIMITS.partBytes);
  }
  assert.ok(getPartCount() <= partCount + 2);
});
