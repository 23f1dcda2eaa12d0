/** Tests the lookup by key against a log that changes while it is searched. */
import assert from "node:assert/strict";
import { isCold } from "../../../core/cold_read.ts";
import { clipRun } from "../../../core/pack/run.ts";
import {
  findLatestByKey,
  type KeyLookup,
} from "../../../core/replica/latest_by_key.ts";
import { UnpackedKeys } from "../../../core/replica/unpacked_keys.ts";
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
  readonly id = 1;
  readonly logs = new CompactedLogs({
    tombstoneAgeMs: Infinity,
    limits: LIMITS,
  });
  readonly unpackedKeys;
  packs = this.logs.createReader();
  /** The number of reads of the log, apart from those of key tables and their blocks. */
  readCount = 0;
  /** Runs before every other read, which is cold. */
  onWait: (() => Promise<void> | void) | undefined;
  #isWarm = false;

  constructor(limits?) {
    this.unpackedKeys = new UnpackedKeys(limits);
    this.logs.appended.set(1, []);
  }

  get lowestOffset() {
    return this.logs.logs.startOffset(1);
  }

  get nextOffset() {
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
      slicer: { yieldIfDue: () => undefined },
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
    ),
  });
  const steps = fc.array(
    fc.record({ key, changes: fc.array(change, { maxLength: 4 }) }),
    { maxLength: 25, size: "max" },
  );
  await fc.assert(
    fc.asyncProperty(
      steps,
      fc.constantFrom(20, 30, 1_000),
      async (steps, hashCount) => {
        const log = new ModelLog({ hashCount, chunkHashCount: 4 });
        const { logs } = log;
        const apply = async ({ pairs, action }, onChange) => {
          logs.append(1, pairs);
          onChange();
          logs.hasKeyTables = action !== "pack without table";
          if (action.startsWith("pack")) await logs.pack();
          if (action === "trim") {
            logs.startOffsets.set(
              1,
              Math.min(log.nextOffset, log.lowestOffset + 9),
            );
          }
          if (action === "compact") {
            await logs.erase().then(() => logs.compact());
          }
          onChange();
        };
        for (const { key, changes: [...changes] } of steps) {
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
          assert.ok(log.unpackedKeys.size <= hashCount);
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
  const log = new ModelLog();
  log.logs.append(1, COLLIDING_KEYS.map((key) => [key, "value"]));
  assert.equal((await log.find(COLLIDING_KEYS[0]))?.offset, 0);
  await log.logs.pack();
  assert.equal((await log.find(COLLIDING_KEYS[0]))?.offset, 0);
});

function createLongLog() {
  const log = new ModelLog();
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
  assert.equal(log.readCount, 3);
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
