/** Tests the lookup by key against a log that changes while it is searched. */
import assert from "node:assert/strict";
import { isCold } from "../../../core/cold_read.ts";
import { clipRun } from "../../../core/pack/run.ts";
import {
  findLatestByKey,
  type KeyLookup,
} from "../../../core/replica/reads/keys/latest_by_key.ts";
import { UnpackedKeys } from "../../../core/replica/reads/keys/unpacked_keys.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";
import { fc } from "../../support/property.ts";
import {
  CompactedLogs,
  findCollidingKeys,
  LIMITS,
  toModelRecords,
} from "../pack/support/compacted_logs.ts";

const COLLIDING_KEYS = findCollidingKeys(1);
const KEYS = [...COLLIDING_KEYS, ..."abcdefghijklmnopqrst"];

/** Log 1 of `CompactedLogs`, as a replica reads it. */
class ModelLog {
  slicer = {
    yieldIfDue: () => undefined,
    deferIfDue: () => undefined,
    charge: () => undefined,
  };
  readonly id = 1;
  readonly logs = new CompactedLogs({
    tombstoneAgeMs: Infinity,
    limits: LIMITS,
  });
  readonly disk = new MemoryDisk();
  readonly random = new SeededRandom(1);
  readonly warnings: string[] = [];
  readonly state = {
    applied: { index: 10, term: 1 },
    firstIndex: 1,
    resetIndex: 0,
    erasureIndex: 0,
    findTerm: () => Promise.resolve(this.state.applied.term),
    getUnpackedOffset: (id) =>
      Math.max(this.lowestOffset, this.logs.manifest.getEndOffset(id)),
  };
  unpackedKeys!: UnpackedKeys;
  readonly #limits;
  packs = this.logs.createReader();
  /** The number of reads of the log, apart from those of key tables and their blocks. */
  readCount = 0;
  /** Runs before every other read, which is cold. */
  onWait: (() => Promise<void> | void) | undefined;
  #isWarm = false;

  constructor(limits = {}) {
    this.#limits = {
      rowCount: 1_000,
      sourceBytes: Infinity,
      hashMask: -1,
      ...limits,
    };
    this.logs.appended.set(1, []);
    this.restart();
  }

  /** Replaces the index with that of a new process. */
  restart(): void {
    const { disk, random, state } = this;
    disk.kill();
    this.unpackedKeys = new UnpackedKeys({
      disk,
      directory: "/data",
      random,
      limits: this.#limits,
      state,
      pause: () => undefined,
      warn: ({ code }) => this.warnings.push(code),
    });
  }

  /** Returns the number of reads with which a lookup finds the newest record. */
  async countReads(key): Promise<number> {
    this.readCount = 0;
    assert.deepEqual(await this.find(key), this.latest(key));
    return this.readCount;
  }

  get lowestOffset() {
    return this.logs.logs.startOffset(1);
  }

  get stableOffset() {
    return this.logs.appended.get(1)!.length;
  }

  latest(key) {
    return this.logs.appended.get(1)!.slice(this.lowestOffset).findLast((
      record,
    ) => record.key === key);
  }

  read(request) {
    this.#isWarm = !this.#isWarm;
    if (this.#isWarm && this.onWait) {
      return { cold: Promise.resolve().then(this.onWait) };
    }
    const extent = this.logs.manifest.findExtent(1 as never, request.offset);
    const batch = extent
      ? this.packs.read(extent, request)
      : this.#readUnpacked(request);
    if (!isCold(batch)) this.readCount += 1;
    return batch;
  }

  #readUnpacked({ offset: fromOffset, endOffset }) {
    const run = this.logs.runs.find((run) =>
      run.baseOffset + run.count > fromOffset
    )!;
    const clipped = clipRun(run, { fromOffset, endOffset })!;
    return { ...clipped, buffer: clipped.records, recordsStart: 0 };
  }

  async find(key, signal = new AbortController().signal) {
    const { logs, packs, unpackedKeys } = this;
    const batch = await findLatestByKey({
      log: this,
      key: new TextEncoder().encode(key),
      manifests: {
        get current() {
          return logs.manifest;
        },
      },
      packs,
      unpackedKeys,
      signal,
      slicer: this.slicer,
    } as unknown as KeyLookup);
    return batch && toModelRecords(batch, batch.buffer)[0];
  }
}

Deno.test("findLatestByKey() returns a record that was the newest during the call", async () => {
  const key = fc.constantFrom(...KEYS);
  const change = fc.record({
    pairs: fc.array(fc.tuple(key, fc.option(fc.constant("value"))), {
      minLength: 1,
    }),
    action: fc.constantFrom(
      "",
      "",
      "",
      "pack",
      "pack without table",
      "compact",
      "trim",
      "maintain",
      "fail",
    ),
  });
  const steps = fc.array(
    fc.record({
      key,
      crashes: fc.boolean(),
      changes: fc.array(change, { maxLength: 4 }),
    }),
    { maxLength: 25, size: "max" },
  );
  await fc.assert(
    fc.property(
      steps,
      fc.record({
        rowCount: fc.constantFrom(10, 16, 1_000),
        hashMask: fc.constantFrom(-1, 3),
      }),
      async (steps, limits) => {
        const log = new ModelLog(limits);
        const { logs } = log;
        const apply = async ({ pairs, action }, onChange) => {
          logs.append(1, pairs);
          onChange();
          logs.hasKeyTables = action !== "pack without table";
          if (action.startsWith("pack")) await logs.pack();
          if (action === "trim") {
            logs.startOffsets.set(
              1,
              Math.min(log.stableOffset, log.lowestOffset + 9),
            );
          }
          if (action === "maintain") await log.unpackedKeys.maintain();
          if (action === "fail") {
            log.disk.failOperation = log.disk.operationCount + pairs.length;
          }
          if (action === "compact") {
            await logs.erase().then(() => logs.compact());
          }
          onChange();
        };
        for (const { key, crashes, changes: [...changes] } of steps) {
          const expected = [log.latest(key)];
          const onChange = () => expected.push(log.latest(key));
          log.onWait = () =>
            changes.length > 0 ? apply(changes.shift()!, onChange) : undefined;
          const found = await log.find(key);
          assert.deepEqual(
            found,
            expected.find((record) => record?.offset === found?.offset),
          );
          assert.ok(found !== undefined || expected.includes(undefined));
          for (const change of changes) await apply(change, onChange);
          log.onWait = undefined;
          const keys = [key, ...COLLIDING_KEYS];
          assert.deepEqual(
            await Promise.all(keys.map((key) => log.find(key))),
            keys.map((key) => log.latest(key)),
          );
          if (!crashes) continue;
          log.disk.crash(log.random);
          log.restart();
        }
      },
    ),
    { numRuns: 60 },
  );
});

Deno.test("findLatestByKey() finds a key that is superseded and compacted during the call", async () => {
  const log = new ModelLog();
  log.logs.append(1, [["key", "old"]]);
  log.onWait = async () => {
    log.onWait = undefined;
    log.logs.append(1, [["key", "new"]]);
    await log.logs.erase();
    await log.logs.compact();
  };
  assert.equal((await log.find("key"))?.value, "new");
});

Deno.test("findLatestByKey() distinguishes keys that have the same hash", async () => {
  const log = new ModelLog({ hashMask: 0 });
  log.logs.append(1, COLLIDING_KEYS.map((key) => [key, "value"]));
  assert.equal((await log.find(COLLIDING_KEYS[0]))?.offset, 0);
  await log.logs.pack();
  assert.equal((await log.find(COLLIDING_KEYS[0]))?.offset, 0);
});

function createLongLog(limits = {}) {
  const log = new ModelLog(limits);
  for (let n = 0; n < 300; n++) log.logs.append(1, [[`key ${n}`, "value"]]);
  return log;
}

Deno.test("findLatestByKey() reads each unpacked record only once", async () => {
  const log = createLongLog();
  await log.find("absent");
  log.readCount = 0;
  log.logs.append(1, [["new", "value"]]);
  assert.equal(await log.find("absent"), undefined);
  assert.equal(log.readCount, 1);
  assert.equal((await log.find("key 0"))?.offset, 0);
  assert.equal(log.readCount, 2);
});

Deno.test("findLatestByKey() reads only the index and one page of a pack without the key", async () => {
  const log = createLongLog();
  await log.logs.pack();
  assert.equal(await log.find("absent"), undefined);
  assert.equal(log.logs.readCount, 2 * log.logs.manifest.packs.size);
  assert.equal(log.readCount, 0);
});

Deno.test("findLatestByKey() finds every key in a table of many pages", async () => {
  const log = new ModelLog();
  Object.assign(log.logs, {
    limits: { ...LIMITS, blockBytes: 1_000, packBytes: 1_000_000 },
  });
  const keys = Array.from({ length: 3_000 }, (_, n) => `key ${n}`);
  log.logs.append(1, keys.map((key) => [key, ""]));
  await log.logs.pack();
  for (const [n, key] of keys.entries()) {
    assert.equal((await log.find(key))?.offset, n);
  }
});

Deno.test("findLatestByKey() searches no block while the budget of the turn is spent", async () => {
  const log = new ModelLog();
  log.logs.append(1, [["key", "value"]]);
  await log.logs.pack();
  const events = [];
  const nextTurn = () => ({ cold: Promise.resolve() });
  log.slicer.deferIfDue = () =>
    events.push("ask") === 1 ? nextTurn() : undefined;
  log.slicer.charge = () => events.push("search");
  assert.equal((await log.find("key"))?.offset, 0);
  assert.deepEqual([events[1], events.at(-1)], ["ask", "search"]);
});

Deno.test("findLatestByKey() reads no record while the budget of the turn is spent", async () => {
  const log = createLongLog();
  await log.find("absent");
  log.readCount = 0;
  const turn = Promise.withResolvers();
  const isDeferred = Promise.withResolvers();
  log.slicer.deferIfDue = () => {
    isDeferred.resolve();
    return { cold: turn.promise };
  };
  const lookup = log.find("key 7");
  await Promise.race([isDeferred.promise, lookup]);
  assert.equal(log.readCount, 0);
  log.slicer.deferIfDue = () => undefined;
  turn.resolve();
  assert.equal((await lookup)?.offset, 7);
});

Deno.test("findLatestByKey() never returns an older value for one that it cannot read", async () => {
  const log = new ModelLog();
  for (const value of ["old", "new"]) {
    log.logs.append(1, [["key", value]]);
    await log.logs.pack();
  }
  log.logs.objects.delete([...log.logs.objects.keys()].at(-1)!);
  await assert.rejects(log.find("key"), { code: "corrupt" });
});

Deno.test("findLatestByKey() stops when its signal aborts", async () => {
  const log = createLongLog();
  const controller = new AbortController();
  log.onWait = () => controller.abort(new Error("cancelled"));
  await assert.rejects(log.find("absent", controller.signal), /cancelled/);
});

/** Returns a log whose 300 keys are in ten files. */
async function createIndexedLog() {
  const log = createLongLog({ rowCount: 38 });
  await log.find("absent");
  await log.unpackedKeys.maintain();
  assert.equal(log.disk.paths().length, 10);
  return log;
}

Deno.test("findLatestByKey() reads only the requested record after a restart", async () => {
  // The larger table has several pages.
  for (const rowCount of [38, 308]) {
    const log = createLongLog({ rowCount });
    await log.find("absent");
    await log.unpackedKeys.maintain();
    log.restart();
    assert.equal(await log.countReads("absent"), 0);
    for (let n = 0; n < 300; n++) {
      assert.equal(await log.countReads(`key ${n}`), 1);
    }
    await log.unpackedKeys.close();
    assert.equal(log.disk.openFiles, 0);
  }
});

Deno.test("UnpackedKeys writes a table of few keys once it covers many records", async () => {
  const log = new ModelLog({ sourceBytes: 500 });
  for (let n = 0; n < 300; n++) log.logs.append(1, [["key", "value"]]);
  await log.find("absent");
  await log.unpackedKeys.maintain();
  log.restart();
  assert.ok(await log.countReads("key") < 50);
});

const DAMAGE = {
  "a damaged page": (bytes) => bytes.with(0, bytes[0] ^ 1),
  "a damaged footer": (bytes) => bytes.with(-27, bytes.at(-27) ^ 1),
  "a truncated file": (bytes) => bytes.subarray(0, 100),
  "an empty file": () => new Uint8Array(),
};

for (const [name, damage] of Object.entries(DAMAGE)) {
  Deno.test(`UnpackedKeys rebuilds a table with ${name}`, async () => {
    const log = await createIndexedLog();
    const path = log.disk.paths()[4]!;
    log.disk.put(path, damage(log.disk.contentOf(path)));
    log.restart();
    for (let n = 120; n < 150; n++) await log.countReads(`key ${n}`);
    await log.unpackedKeys.maintain();
    assert.ok(!log.disk.exists(path));
    assert.equal(await log.countReads("absent"), 0);
  });
}

const OTHER_HISTORIES = {
  "entries that were replaced": { applied: { index: 10, term: 2 } },
  "entries that are not applied": { applied: { index: 9, term: 1 } },
  "logs that a backup replaced": {
    applied: { index: 11, term: 1 },
    resetIndex: 11,
  },
};

for (const [name, state] of Object.entries(OTHER_HISTORIES)) {
  Deno.test(`UnpackedKeys ignores the files of ${name}`, async () => {
    const log = await createIndexedLog();
    log.logs.runs.length = 0;
    log.logs.appended.set(1, []);
    log.logs.append(1, [["other", "value"]]);
    Object.assign(log.state, state);
    log.restart();
    assert.equal((await log.find("other"))?.offset, 0);
    await log.unpackedKeys.maintain();
    assert.deepEqual(log.disk.paths(), []);
  });
}

Deno.test("UnpackedKeys removes the tables of trimmed, packed and erased records", async () => {
  const log = await createIndexedLog();
  log.logs.startOffsets.set(1, 100);
  await log.unpackedKeys.maintain();
  assert.equal(log.disk.paths().length, 7);
  Object.assign(log.state, { erasureIndex: 5, firstIndex: 6 });
  await log.unpackedKeys.maintain();
  assert.deepEqual(log.disk.paths(), []);
  await log.find("absent");
  await log.unpackedKeys.maintain();
  assert.equal(log.disk.paths().length, 6);
  await log.logs.pack();
  await log.unpackedKeys.maintain();
  assert.deepEqual(log.disk.paths(), []);
});

Deno.test("UnpackedKeys keeps two tables in memory while the disk is full", async () => {
  const log = createLongLog({ rowCount: 38 });
  log.disk.setFreeBytes(0);
  for (const key of ["key 0", "key 100", "absent"]) await log.countReads(key);
  assert.equal(await log.countReads("absent"), 300 - 2 * 30);
  assert.deepEqual(log.warnings, ["disk_full"]);
  log.disk.setFreeBytes(Infinity);
  await log.find("absent");
  assert.equal(await log.countReads("absent"), 0);
});
