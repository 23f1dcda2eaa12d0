/** Tests reading a log with gaps, from the client through gRPC to the segments. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { sliceBatch } from "../../../net/client/records.ts";
import {
  decodeConsumeBatch,
  encodeConsumeRequest,
} from "../../../net/rpc/log_messages.ts";
import { limitChunk } from "../../../net/service/records/gaps.ts";
import { CLIENT, MemoryCluster } from "../../support/memory_cluster.ts";
import {
  appendAt,
  collectOffsets,
  createSparseLog,
  GAP_LABELS,
  keyAt,
  withNewAgent,
} from "../../support/sparse_log.ts";

const log = "table";
/** Has a leading gap, runs, single records, and a gap that exceeds 32 bits. */
const OFFSETS = [3, 4, 5, 9, 11, 12, 40, 2 ** 33, 2 ** 33 + 1, 2 ** 33 + 7];

function encodeTexts(texts) {
  const encoder = new TextEncoder();
  return encodeRecords(texts.map((text) => ({ value: encoder.encode(text) })));
}

function withSparseLog(test) {
  return withNewAgent(async (running) => {
    await createSparseLog(running.client, log, OFFSETS);
    await test(running);
  });
}

async function post(address, method, request) {
  const response = await fetch(`http://${address}/log.v1.Log/${method}`, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ log, atEnd: "AT_END_STOP", ...request }),
  });
  const lines = (await response.text()).trim().split("\n");
  return lines.map((line) => JSON.parse(line));
}

Deno.test("records() returns the records of a log with gaps from any start", () =>
  withSparseLog(async ({ client }) => {
    const read = (range) => collectOffsets(client.records({ log, ...range }));
    for (const offset of [0, 3, 4, 6, 10, 13, 41, 2 ** 33 + 2, 2 ** 33 + 8]) {
      const expected = OFFSETS.filter((n) => n >= offset);
      for (const batchBytesMax of [1, 30, 100_000]) {
        assert.deepEqual(await read({ offset, batchBytesMax }), expected);
      }
      assert.deepEqual(
        await read({ offset, key: "k0", appendTimes: "all" }),
        expected.filter((n) => keyAt(n) === "k0"),
      );
    }
    for (let count = 0; count <= OFFSETS.length + 1; count++) {
      assert.deepEqual(
        await read({ start: "tail", offset: count }),
        OFFSETS.slice(Math.max(OFFSETS.length - count, 0)),
      );
    }
    assert.deepEqual(await read({ start: "time", offset: 1 }), OFFSETS);
    await client.trim({ log, before: 7 });
    assert.deepEqual(await read({}), OFFSETS.slice(3));
  }));

Deno.test("a batch reader must accept gaps, and a reader of single records need not", () =>
  withSparseLog(async ({ address }) => {
    for (const method of ["Consume", "ConsumeStream"]) {
      const [response] = await post(address, method, { batchBytesMax: 100 });
      const { code, message } = response.error ?? response;
      assert.equal(code, "failed_precondition");
      assert.match(message, /accepts_gaps/);
    }
    const [run, failure] = await post(address, "ConsumeStream", {
      offset: 11,
      batchBytesMax: 1_000,
    });
    assert.deepEqual([run.baseOffset, run.count], ["11", 2]);
    assert.match(failure.error.message, /Cannot read offset 13 /);
    const singles = await post(address, "ConsumeStream", {});
    assert.deepEqual(
      singles.map(({ record }) => Number(record.offset)),
      OFFSETS,
    );
    const [single] = await post(address, "Consume", { offset: 6 });
    assert.equal(single.record.offset, "9");
    const [batch] = await post(address, "Consume", {
      offset: 6,
      batchBytesMax: 1_000,
      acceptsGaps: true,
    });
    assert.deepEqual(
      [batch.baseOffset, batch.offsetDeltas, batch.resumeOffset],
      ["6", [3, 5, 6, 34], "41"],
    );
  }));

Deno.test("an open stream that does not accept gaps fails at the first one", () =>
  withNewAgent(async ({ client, address }) => {
    await client.logs.create(log);
    await client.produce({ key: "a", value: "0" }, { log });
    const response = await fetch(`http://${address}/log.v1.Log/ConsumeStream`, {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ log, batchBytesMax: 100 }),
    });
    const reader = response.body!.pipeThrough(new TextDecoderStream())
      .getReader();
    assert.equal(JSON.parse((await reader.read()).value!).count, 1);
    await client.logs.alter(log, { labels: GAP_LABELS });
    await appendAt(client, log, [5]);
    const next = JSON.parse((await reader.read()).value!);
    await reader.cancel();
    assert.equal(next.error?.code, "failed_precondition");
  }));

Deno.test("a subscription resumes in a gap, and its lag ends at 0", () =>
  withSparseLog(async ({ client }) => {
    const cursor = { log, cursor: "reader" };
    const take = async (count) => {
      const records = [];
      await using subscription = client.subscribe(cursor);
      for await (const record of subscription) {
        record.ack();
        if (records.push(record) === count) break;
      }
      return await collectOffsets(records);
    };
    assert.deepEqual(await take(3), OFFSETS.slice(0, 3));
    const paused = await client.cursors.get(cursor);
    assert.deepEqual([paused.nextOffset, paused.lostRecords], [6, 0]);
    assert.ok(paused.lagMs < 3_600_000, "the lag must be the age of a record");
    assert.deepEqual(await take(7), OFFSETS.slice(3));
    assert.equal((await client.cursors.get(cursor)).lagRecords, 0);
    await client.cursors.reset({ ...cursor, start: "tail", offset: 4 });
    assert.deepEqual(await take(4), OFFSETS.slice(-4));
  }));

Deno.test("packing keeps the gaps of entries, and the lag then excludes them", () =>
  withSparseLog(async ({ client }) => {
    const cursor = { log, cursor: "reader" };
    await client.cursors.put(cursor);
    await client.storage.erase();
    const deadlineMs = Date.now() + 30_000;
    while ((await client.cursors.get(cursor)).lagRecords !== OFFSETS.length) {
      assert.ok(Date.now() < deadlineMs, "the lag still includes the gaps");
      await new Promise((resolve) => setTimeout(resolve, 10));
    }
    const end = OFFSETS.at(-1)! + 5;
    await appendAt(client, log, [end]);
    for (const offset of [0, 6, 41, end - 2]) {
      assert.deepEqual(
        await collectOffsets(client.records({ log, offset })),
        [...OFFSETS, end].filter((n) => n >= offset),
      );
    }
  }));

Deno.test("produce() rejects offset deltas that are invalid or not allowed", () =>
  withSparseLog(async ({ client }) => {
    const records = [{ key: "a", value: "1" }, { key: "b", value: "2" }];
    const expectNextOffset = OFFSETS.at(-1) + 1;
    const cases = [
      ["invalid_argument", { log: "default", expectNextOffset: 0 }],
      ["invalid_argument", { expectNextOffset: undefined }],
      ["invalid_argument", { offsetDeltas: [1] }],
      ["invalid_argument", { offsetDeltas: [1, 1] }],
      ["invalid_argument", { offsetDeltas: [2 ** 52, 2 ** 52 + 1] }],
      ["conflict", { expectNextOffset: expectNextOffset - 2 }],
    ] as const;
    for (const [code, overrides] of cases) {
      const settings = { log, expectNextOffset, offsetDeltas: [1, 3] };
      await assert.rejects(
        client.produce(records, { ...settings, ...overrides }),
        { code },
      );
    }
    assert.deepEqual(await collectOffsets(client.records({ log })), OFFSETS);
  }));

Deno.test("a read that stops at the end includes records that replaced unread ones", async () => {
  const cluster = new MemoryCluster(["a"]);
  const node = cluster.node("a");
  const append = (value) =>
    cluster.appended.push({ key: "", by: "", records: encodeTexts([value]) });
  ["0", "1"].forEach(append);
  let packedOffset = 0;
  const findLog = node.group.log;
  const withGaps = (name) =>
    Object.defineProperties(findLog(name), {
      mayHaveGaps: { value: true },
      packedOffset: { get: () => packedOffset },
    });
  Object.assign(node.group, { log: withGaps });
  node.beforeRead = () => {
    if (packedOffset > 0) return;
    ["2", "3", "4"].forEach(append);
    packedOffset = 4;
  };
  const { client, close } = await node.dial(CLIENT);
  const request = encodeConsumeRequest({
    log: "",
    start: "earliest",
    offset: 0,
    batchBytesMax: 100,
    stopsAtEnd: true,
    consistency: "local",
    acceptsGaps: true,
  });
  const responses = await Array.fromAsync(
    client.serverStream("/log.v1.Log/ConsumeStream", request, {}),
    (message) => decodeConsumeBatch(message).baseOffset,
  );
  close();
  assert.deepEqual(responses, [0, 1, 2, 3]);
});

Deno.test("limitChunk() keeps the offsets and times of the first records", () => {
  const chunk = limitChunk({
    baseOffset: 10,
    count: 3,
    offsetDeltas: [0, 4, 9],
    appendTimeMs: 1,
    laterTimes: [{ first: 1, appendTimeMs: 2 }, { first: 2, appendTimeMs: 3 }],
    buffer: encodeTexts(["a", "b", "c"]),
    recordsStart: 0,
  }, 2);
  assert.deepEqual(chunk.offsetDeltas, [0, 4]);
  assert.deepEqual(chunk.laterTimes, [{ first: 1, appendTimeMs: 2 }]);
  assert.deepEqual(chunk.buffer, encodeTexts(["a", "b"]));
});

Deno.test("sliceBatch() drops the delivered records of a batch with gaps", () => {
  const fields = { appendTimeMs: 1, nextOffset: 20 };
  const batch = {
    ...fields,
    baseOffset: 10,
    count: 3,
    offsetDeltas: [2, 5, 9],
    resumeOffset: 20,
    records: encodeTexts(["12", "15", "19"]),
  };
  assert.deepEqual(sliceBatch(batch, 13), {
    ...fields,
    baseOffset: 13,
    count: 2,
    offsetDeltas: [2, 6],
    resumeOffset: 20,
    records: encodeTexts(["15", "19"]),
  });
  assert.equal(sliceBatch(batch, 12), batch);
  assert.equal(sliceBatch(batch, 20), undefined);
});
