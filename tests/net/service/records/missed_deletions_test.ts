/** Tests readers and copies without a cursor, after compaction has removed a tombstone. */
import assert from "node:assert/strict";
import { copyLog } from "../../../../cli/commands/copy/copy_log.ts";
import { checkRestoredGaps } from "../../../../cli/commands/copy/missed_deletions.ts";
import { createClock, createScheduler } from "../../../../net/os/clock.ts";
import { until } from "../../../e2e/support/process.ts";
import { withNewAgent } from "../../../support/sparse_log.ts";

const log = "users";
const MISSED = (error) =>
  error.code === "offset_out_of_range" &&
  error.details.kind === "missed_deletion";
const COPY_MISSED = {
  code: "conflict",
  details: { kind: "copy_missed_deletion" },
};

const collectOffsets = (records) =>
  Array.fromAsync(records, ({ offset }) => offset);

/** Appends the values 0 to 2. */
async function createTopic(client): Promise<void> {
  await client.logs.create(log, { compact: true, tombstoneAgeMs: 0 });
  for (const key of ["anna", "ben", "carl"]) {
    await client.produce({ key, value: "1" }, { log });
  }
}

/** Appends a tombstone and a value, and waits until compaction has removed the tombstone. */
async function deleteKey(client, key: string): Promise<void> {
  await client.produce([
    { key, tombstone: true },
    { key: `after ${key}`, value: "1" },
  ], { log });
  await client.storage.erase();
  await until("the tombstone is removed", async () => {
    const records = await Array.fromAsync(client.records({ log, key }));
    return records.length === 0;
  });
}

function copy(client, target: string) {
  return copyLog({
    source: { client, log, clusterId: () => client.clusterId },
    target: { client, log: target },
    follow: false,
    signal: new AbortController().signal,
    clock: createClock(),
    scheduler: createScheduler(),
    onBegin: () => {},
    onCopied: () => {},
  });
}

/** Returns a client whose reads fail after their first record. */
function interrupt(client) {
  const { logs, queues, topics, clusterId } = client;
  return {
    ...{ logs, queues, topics, clusterId },
    produce: (...args) => client.produce(...args),
    async *consume(range) {
      for await (
        const batch of client.consume({ ...range, batchBytesMax: 1 })
      ) {
        yield batch;
        await until(
          "a record is copied",
          async () => (await logs.describe("late")).nextOffset > 0,
        );
        throw new Error("interrupted");
      }
    },
  };
}

Deno.test("a reader fails only if it may have read a value whose tombstone is gone", async () => {
  await withNewAgent(async ({ client, address }) => {
    await createTopic(client);
    const topic = client.topic(log);
    const read = (range) => collectOffsets(client.records({ log, ...range }));
    const [early] = await Array.fromAsync(client.consume({ log }));
    const fetchPage = async (fields) => {
      const response = await fetch(
        `http://${address}/proglog.v1.TopicRecords/Fetch`,
        {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify({ topic: log, limit: 1, ...fields }),
        },
      );
      return await response.json();
    };
    const earlyPage = await fetchPage({ start: "START_EARLIEST" });
    await deleteKey(client, "anna");

    await assert.rejects(read({ offset: 2 }), MISSED);
    await assert.rejects(
      read({ offset: 2, cleanOffset: early.cleanOffset }),
      MISSED,
    );
    await assert.rejects(collectOffsets(topic.records({ offset: 2 })), MISSED);
    const offsets = [{ partition: 0, offset: 3 }];
    await assert.rejects(collectOffsets(topic.records({ offsets })), MISSED);
    assert.equal(
      (await fetchPage({ position: earlyPage.position })).code,
      "out_of_range",
    );

    for (const range of [{}, { offset: 0 }, { start: "tail", offset: 3 }]) {
      assert.deepEqual(await read(range), [1, 2, 4]);
      assert.deepEqual(await collectOffsets(topic.records(range)), [1, 2, 4]);
    }
    assert.deepEqual(await read({ offset: 4 }), [4]);
    const allowed = { offset: 2, allowMissedDeletions: true };
    assert.deepEqual(await read(allowed), [2, 4]);
    assert.deepEqual(await collectOffsets(topic.records(allowed)), [2, 4]);
    const { cleanOffset } =
      (await Array.fromAsync(client.consume({ log, batchBytesMax: 1 }))).at(-1);
    assert.deepEqual(await read({ offset: 2, cleanOffset }), [2, 4]);
    const { position } = await fetchPage({ start: "START_EARLIEST" });
    assert.equal((await fetchPage({ position })).records[0].record.offset, "2");
  });
});

Deno.test("a cursor that starts after the removal of a tombstone resumes without an error", async () => {
  await withNewAgent(async ({ client }) => {
    await createTopic(client);
    await deleteKey(client, "anna");
    const subscription = client.topic(log).subscribe({
      cursor: "cache",
      start: "offset",
      offset: 2,
    });
    for await (const { offset } of subscription) return assert.equal(offset, 2);
    assert.fail("The subscription has ended");
  });
});

Deno.test("copyLog() fails if it has missed a tombstone, and resumes if it started later", async () => {
  await withNewAgent(async ({ client }) => {
    await createTopic(client);
    await copy(client, "early");
    await deleteKey(client, "anna");
    await assert.rejects(copy(client, "early"), COPY_MISSED);
    assert.equal((await client.logs.describe("early")).nextOffset, 3);

    await assert.rejects(copy(interrupt(client), "late"), /interrupted/);
    assert.equal((await client.logs.describe("late")).nextOffset, 2);
    await copy(client, "late");
    assert.deepEqual(await collectOffsets(client.records({ log: "late" })), [
      1,
      2,
      4,
    ]);

    const source = { client, log, info: await client.logs.describe(log) };
    await assert.rejects(checkRestoredGaps(source, 3), COPY_MISSED);
    await checkRestoredGaps(source, 4);
  });
});
