/** Tests the search by record timestamp against a list of records. */
import assert from "node:assert/strict";
import { COMPACTION_LABELS } from "../../../../core/cluster/logs/compaction_settings.ts";
import { encodeStorageCommand } from "../../../../core/cluster/storage/storage_state.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { lostRecordsError } from "../../../../core/pack/lost_records.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import {
  RecordTimeIndex,
  RecordTimeIndexes,
} from "../../../../net/service/records/record_time_index.ts";
import { findByRecordTime } from "../../../../net/service/records/record_time_search.ts";
import {
  createLog,
  ReplicaWorld,
} from "../../../core/replica/support/replica_world.ts";
import { fc } from "../../../support/property.ts";

const MIB = 1024 * 1024;
const VALUE = new Uint8Array(100_000);

/** A log whose reads return up to three records, and are cold at first. */
class ListLog {
  id = 1;
  lowestOffset = 0;
  stableOffset = 0;
  packedOffset = 0;
  mayHaveGaps = true;
  /** The live records. `timeMs` is the expected timestamp, or -1 for none. */
  records = [];
  readCount = 0;
  repairCount = 0;
  beforeRead = () => {};
  #warmOffsets = new Set();

  append(timeMs, { isAppendTime = false } = {}) {
    const fields = isAppendTime && timeMs >= 0 ? {} : {
      timestampMs: Math.max(timeMs, 0),
      flags: { 0: 4, [-1]: 8 }[timeMs],
    };
    const appendTimeMs = isAppendTime ? timeMs : 1_000_000;
    const offset = this.stableOffset++;
    this.records.push({ offset, timeMs, appendTimeMs, fields });
  }

  trim(before) {
    this.lowestOffset = Math.max(this.lowestOffset, before);
    this.records = this.records.filter(({ offset }) => offset >= before);
  }

  remove(removed) {
    this.records = this.records.filter(({ offset }) => offset !== removed);
  }

  read({ offset: from, endOffset }) {
    this.beforeRead(from);
    if (!this.#warmOffsets.has(from)) {
      const warm = () => void this.#warmOffsets.add(from);
      return { cold: Promise.resolve().then(warm) };
    }
    this.readCount += 1;
    const records = this.records
      .filter(({ offset }) => offset >= from && offset < endOffset).slice(0, 3);
    const baseOffset = records[0]?.offset ?? endOffset;
    const times = records.map(({ appendTimeMs }, first) => ({
      first,
      appendTimeMs,
    }));
    return {
      baseOffset,
      count: records.length,
      offsetDeltas: records.map(({ offset }) => offset - baseOffset),
      appendTimeMs: records[0]?.appendTimeMs ?? 0,
      laterTimes: times.slice(1),
      buffer: encodeRecords(
        records.map(({ fields }) => ({ value: VALUE, ...fields })),
      ),
      recordsStart: 0,
    };
  }

  repairDamage() {
    this.repairCount += 1;
    return Promise.resolve();
  }

  /** Returns the expected result of a search. */
  find(target) {
    const timeMs = target === "max"
      ? Math.max(0, ...this.records.map(({ timeMs }) => timeMs))
      : target.timeMs;
    const record = this.records.find((record) => record.timeMs >= timeMs);
    return record && { offset: record.offset, timeMs: record.timeMs };
  }
}

/** Returns a function that searches a log, starting with an empty index. */
function createSearch(replica, log) {
  const group = {
    replica,
    timeSlicer: { yieldIfDue: () => undefined },
    recordTimes: new RecordTimeIndexes(),
  };
  return (target, signal = new AbortController().signal) =>
    findByRecordTime(group, log, { signal, deadlineMs: undefined }, target);
}

/** Returns a log with the timestamps 1 to `count`, and a function that searches it. */
function setUp(count = 0) {
  const log = new ListLog();
  for (let timeMs = 1; timeMs <= count; timeMs++) log.append(timeMs);
  const logs = new Map([[log.id, {}]]);
  const replica = { logs, resetIndex: 0, restored: { backup: "" } };
  return { log, replica, search: createSearch(replica, log) };
}

Deno.test("findByRecordTime() agrees with a scan after appends, trims and compaction", async () => {
  const time = fc.integer({ min: -1, max: 40 });
  const step = fc.record({
    appended: fc.array(fc.tuple(time, fc.boolean()), {
      maxLength: 20,
      size: "max",
    }),
    trimmed: fc.nat(6),
    removed: fc.array(fc.nat(60)),
    removesLatest: fc.boolean(),
    times: fc.array(fc.nat(41), { maxLength: 3 }),
  });
  const steps = fc.array(step, { minLength: 1, maxLength: 6 });
  await fc.assert(
    fc.property(steps, async (steps) => {
      const { log, search } = setUp();
      for (
        const { appended, trimmed, removed, removesLatest, times } of steps
      ) {
        if (removesLatest) log.remove(log.find("max")?.offset);
        for (const [timeMs, isAppendTime] of appended) {
          log.append(timeMs, { isAppendTime });
        }
        log.trim(Math.min(log.lowestOffset + trimmed, log.stableOffset));
        for (const offset of removed) log.remove(offset);
        const targets = [...times.map((timeMs) => ({ timeMs })), "max"];
        assert.deepEqual(
          await Promise.all(targets.map((target) => search(target))),
          targets.map((target) => log.find(target)),
        );
      }
    }),
    { numRuns: 40 },
  );
});

Deno.test("findByRecordTime() searches the packs and segments of a compacted log", async () => {
  const world = await ReplicaWorld.create(["a"], { segmentBytesMax: 2_000 });
  const { time } = world;
  const { replica } = await world.leader();
  const labels = new Map([[COMPACTION_LABELS.mode, "on"]]);
  const log = replica.log(
    await time.settled(createLog(replica, "a", { labels })),
  );
  const append = (key, fields) => {
    const value = Uint8Array.of(key);
    const records = encodeRecords([{ key: value, value, ...fields }]);
    return time.settled(log.propose({ records, count: 1 }));
  };
  const groupReplica = toGroupReplica(replica, {});
  const search = createSearch(groupReplica, log);
  const findOffsets = async (search, targets) =>
    (await time.settled(Promise.all(targets.map((target) => search(target)))))
      .map((found) => found?.offset);
  const targets = [{ timeMs: 0 }, { timeMs: 15 }, { timeMs: 21 }, "max"];
  await append(1, { flags: 8 });
  await append(2, { timestampMs: 30 });
  await append(3, { timestampMs: 10 });
  await append(4, { timestampMs: 20 });
  await append(2, { flags: 4 });
  assert.deepEqual(await findOffsets(search, targets), [1, 1, 1, 1]);
  await time.settled(replica.execute(encodeStorageCommand({ kind: "erase" })));
  await time.until(() => replica.packStatus.isErased, 60_000);
  for (const each of [search, createSearch(groupReplica, log)]) {
    assert.deepEqual(await findOffsets(each, targets), [2, 3, undefined, 3]);
  }
  await append(5, {});
  await time.run(1_000);
  await append(6, {});
  assert.deepEqual(await findOffsets(search, targets), [2, 3, 5, 6]);
  await time.settled(log.trim(4));
  assert.deepEqual(await findOffsets(search, targets), [4, 5, 5, 6]);
  await world.stopAll();
});

Deno.test("findByRecordTime() reads a log once for concurrent and later searches", async () => {
  const { log, search } = setUp(300);
  await Promise.all([1, 2, 3].map(() => search({ timeMs: 301 })));
  assert.equal(log.readCount, 100);
  assert.deepEqual(await search("max"), { offset: 299, timeMs: 300 });
  assert.equal(log.readCount, 101);
  assert.deepEqual(await search({ timeMs: 200 }), { offset: 199, timeMs: 200 });
  assert.ok(log.readCount <= 105, `${log.readCount} reads`);
});

Deno.test("findByRecordTime() skips records that are trimmed during the search", async () => {
  const { log, search } = setUp(60);
  log.beforeRead = (from) => from === 30 && log.trim(45);
  assert.deepEqual(await search({ timeMs: 40 }), { offset: 45, timeMs: 46 });
});

Deno.test("findByRecordTime() discards its index after a restore", async () => {
  const { log, replica, search } = setUp(30);
  await search("max");
  log.records[0].fields.timestampMs = 99;
  replica.restored.backup = "backup";
  assert.deepEqual(await search("max"), { offset: 0, timeMs: 99 });
});

Deno.test("findByRecordTime() fails instead of skipping unreadable records", async () => {
  for (const [code, repairCount] of [["corrupt", 1], ["unavailable", 0]]) {
    const { log, search } = setUp(30);
    log.beforeRead = (from) => {
      if (from === 15) throw new ProglogError(code, "Cannot read");
    };
    await assert.rejects(search({ timeMs: 20 }), { code });
    assert.equal(log.repairCount, repairCount);
    log.beforeRead = () => {};
    assert.deepEqual(await search({ timeMs: 16 }), { offset: 15, timeMs: 16 });
  }
});

Deno.test("findByRecordTime() stops when its call ends or its log is deleted", async () => {
  const { log, replica, search } = setUp(30);
  const controller = new AbortController();
  log.beforeRead = (from) => from === 6 && controller.abort(new Error("ended"));
  await assert.rejects(search("max", controller.signal), /ended/);
  assert.equal(log.readCount, 2);
  log.beforeRead = () => replica.logs.clear();
  await assert.rejects(search("max"), { code: "not_found" });
});

Deno.test("RecordTimeIndexes merges ranges before it evicts logs", () => {
  const fill = (index, count) => {
    for (let offset = 0; offset < count; offset++) {
      index.append({
        fromOffset: offset,
        endOffset: offset + 1,
        bytes: MIB,
        timeMaxMs: offset % 5000,
      });
    }
    return index;
  };
  const index = fill(new RecordTimeIndex(), 20_000);
  assert.ok(index.size > 1000 && index.size <= 4096, `${index.size} ranges`);
  const { fromOffset, endOffset, timeMaxMs } = index.findLatest();
  assert.ok(fromOffset <= 4999 && endOffset > 4999 && timeMaxMs === 4999);
  const indexes = new RecordTimeIndexes();
  const add = (logIds, count) => {
    for (const logId of logIds) {
      fill(indexes.acquire(logId, ""), count);
      indexes.release(logId);
    }
  };
  const logIds = Array.from({ length: 30_000 }, (_, n) => n);
  add(logIds.slice(0, 1_000), 200);
  const kept = logIds.slice(0, 1_000).map((id) => indexes.acquire(id, ""));
  assert.ok(kept.every(({ endOffset }) => endOffset === 200));
  assert.ok(kept.reduce((sum, { size }) => sum + size, 0) <= 65_536);
  add(logIds.slice(1_000), 4);
  assert.deepEqual([0, 29_999].map((id) => indexes.acquire(id, "").size), [
    0,
    4,
  ]);
});

Deno.test("findByRecordTime() searches the records after a lost range", async () => {
  const { log, search } = setUp(12);
  log.beforeRead = (from) => {
    if (from < 3 || from >= 7) return;
    throw lostRecordsError("log", { fromOffset: from, endOffset: 7 });
  };
  assert.deepEqual(await search({ timeMs: 5 }), { offset: 7, timeMs: 8 });
  assert.deepEqual(await search("max"), { offset: 11, timeMs: 12 });
});
