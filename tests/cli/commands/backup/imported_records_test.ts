/** Tests that imported records keep their offsets and age in packs and in a backup. */
import assert from "node:assert/strict";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { until } from "../../../e2e/support/process.ts";
import {
  buildSourceBatch,
  createSourceRecord,
  LOG_APPEND_TIME,
} from "../../../support/source_batches.ts";
import { TestCluster } from "../../support/cluster.ts";

const NOW_MS = Date.now();
const OLD_MS = NOW_MS - 3 * DAY_MS;

async function setUp() {
  const cluster = await TestCluster.start();
  return {
    cluster,
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
    async run(...args: string[]) {
      const { code, err } = await cluster.run(args);
      assert.equal(code, 0, err);
    },
    /** Creates a topic, and imports a batch for each list of records. */
    async create(log: string, configs, nextOffset: number, ...lists) {
      const { client } = cluster;
      await client.topics.create(log, { configs });
      const { id: expectLogId } = await client.topics.describe(log);
      const batches = lists.map((it) =>
        buildSourceBatch(it, { codec: "gzip" })
      );
      await client.importBatches({
        log,
        expectLogId,
        fromOffset: 0,
        nextOffset,
        batches,
      });
    },
    read: (log: string, range = {}) =>
      Array.fromAsync(
        cluster.client.records({ log, ...range }),
        (it) => it.offset,
      ),
  };
}

Deno.test("imported records keep their offsets and age in packs and after a restore", async () => {
  await using fixture = await setUp();
  const { cluster, run, create, read } = fixture;
  const at = (timeMs, ...offsets) =>
    offsets.map((it) => createSourceRecord(it, timeMs));
  await cluster.create("native", "new");
  await create(
    "a",
    {},
    20,
    at(OLD_MS, 2, 3, 4),
    at(NOW_MS - DAY_MS, 7, 9),
    at(OLD_MS, 10),
  );
  await create("empty", {}, 1_000);
  await cluster.client.trim({ log: "empty", before: 1_000 });
  const check = async (stage: string, recent = [7, 9, 10]) => {
    const since = { start: "time", offset: NOW_MS - 2 * DAY_MS };
    const end = async (log) =>
      (await cluster.client.logs.describe(log)).nextOffset;
    assert.deepEqual({
      stage,
      all: await read("a"),
      recent: await read("a", since),
      native: await read("native", since),
      empty: await read("empty"),
      ends: [await end("a"), await end("empty")],
    }, {
      stage,
      all: [2, 3, 4, 7, 9, 10],
      recent,
      native: [0],
      empty: [],
      ends: [20, 1_000],
    });
  };
  await check("imported");
  const file = `${cluster.directory}/backup`;
  await run("backup", file);
  await run("cluster", "pack");
  await check("packed");
  await cluster.replace();
  await run("backup", "restore", file);
  await check("restored");
  await run("cluster", "pack");
  // A backup has no import markers, so times before the log's creation look wrong.
  await check("restored and packed", [2, 3, 4, 7, 9, 10]);
  await run("topics", "rename", "a", "b");
  await cluster.client.produce(["new"], { log: "b" });
  assert.deepEqual(await read("b"), [2, 3, 4, 7, 9, 10, 20]);
});

Deno.test("compaction counts its lag from the timestamps of imported records", async () => {
  await using fixture = await setUp();
  const { cluster, run, create, read } = fixture;
  const configs = {
    "cleanup.policy": "compact",
    "min.compaction.lag.ms": `${DAY_MS}`,
  };
  const at = (
    offset,
    timeMs,
  ) => [createSourceRecord(offset, timeMs, { key: "6b" })];
  await create(
    "table",
    configs,
    9,
    at(0, OLD_MS),
    at(2, OLD_MS),
    at(4, NOW_MS),
    at(6, OLD_MS),
  );
  await run("cluster", "pack");
  await until("the log is compacted", async () => (await read("table"))[0] > 0);
  assert.deepEqual(await read("table"), [2, 4, 6]);
  assert.equal((await cluster.client.logs.describe("table")).nextOffset, 9);
});

Deno.test("a queue works off imported records", async () => {
  await using fixture = await setUp();
  const { cluster: { client }, create } = fixture;
  await create(
    "jobs",
    {},
    9,
    [1, 4].map((it) => createSourceRecord(it, OLD_MS)),
  );
  await client.produce("new", { log: "jobs" });
  const offsets = [];
  for await (const job of client.work({ log: "jobs", queue: "q" })) {
    offsets.push(job.offset);
    await job.done();
    if (offsets.length === 3) break;
  }
  assert.deepEqual(offsets, [1, 4, 9]);
});

Deno.test("an old record in a pack does not expire an earlier one from the future", async () => {
  await using fixture = await setUp();
  const { cluster: { client }, run, read } = fixture;
  await client.topics.create("a");
  const batches = [NOW_MS + DAY_MS, OLD_MS].map((timeMs, offset) =>
    buildSourceBatch([createSourceRecord(offset, timeMs)], {
      attributes: LOG_APPEND_TIME,
    })
  );
  const { id: expectLogId } = await client.topics.describe("a");
  await client.importBatches({
    log: "a",
    expectLogId,
    fromOffset: 0,
    nextOffset: 2,
    batches,
  });
  await run("cluster", "pack");
  await client.trim({ log: "a", before: new Date(NOW_MS - DAY_MS) });
  assert.deepEqual(await read("a"), [0, 1]);
});
