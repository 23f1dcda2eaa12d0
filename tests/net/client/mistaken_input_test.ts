/** Tests that the client refuses or reports input that would otherwise mean something else. */
import assert from "node:assert/strict";
import { toJson } from "../../../core/text/exact_json.ts";
import { read, withClient } from "../service/atomic_writes/fixture.ts";

Deno.test("toJson() names the path of a value that JSON cannot represent", () => {
  for (
    const value of [
      Promise.resolve(1),
      new Map([[1, 2]]),
      new Set([1]),
      Object.assign(new TypeError("a"), { code: 1 }),
      new URLSearchParams("a=1"),
      new Response(),
      Uint8Array.of(1),
      new Date(NaN),
      { toJSON: () => NaN },
      -Infinity,
    ]
  ) {
    assert.throws(() => toJson({ a: [0, value] }, "json"), {
      details: { argument: "json.a[1]", kind: "lossy_json" },
    });
  }
});

Deno.test("toJson() encodes ordinary values as JSON.stringify does", () => {
  class Order {
    id = 1;
    at = new Date(0);
    note = undefined;
  }
  const value = [new Order(), new URL("a:b"), Object.create(null), null, {
    constructor: "c",
  }];
  assert.equal(toJson(value, "json"), JSON.stringify(value));
});

Deno.test("a job whose result JSON cannot represent is done, and has no result", () =>
  withClient(async (client) => {
    const queue = client.queue("mail");
    await assert.rejects(queue.add({ to: new Set() }), /Invalid data\.to:/);
    let runCount = 0;
    await using _worker = queue.work(async (job) => {
      runCount += 1;
      if (job.data === "done") return await job.done({ result: NaN });
      return new Response();
    });
    for (const id of ["return", "done"]) {
      await queue.add(id, { id });
      await assert.rejects(queue.waitFor(id), /is done, but.*cannot represent/);
      const { state, result } = await queue.get(id);
      assert.deepEqual([state, result], ["done", undefined]);
    }
    assert.equal(runCount, 2);
  }));

Deno.test("the client names the remedy of a mistaken argument", () =>
  withClient(async (client) => {
    const { topics } = client;
    const start = { start: "earliest", offset: 2 } as const;
    const rows = [
      [() => client.produce({ json: Promise.resolve() }), /await it/],
      [() => client.produce({ key: "k", value: { id: 1 } }), /"json"/],
      [() => topics.delete("t", { mode: "dry_run" }), /the argument itself/],
      [() => client.transact({ jobs: [{ data: 1 }] }), /newJobs/],
      [() => client.transact({ appends: [{ records: "a" }] }), /"topic"/],
      [() => topics.create("t", { retentionMs: 0 }), /Infinity/],
      [() => topics.ensure("t", { retentionBytes: 0 }), /Infinity/],
      [() => topics.set("default", { retentionMs: 0 }), /Infinity/],
      [() => Array.fromAsync(client.records(start)), /Invalid offset/],
      [
        () => Array.fromAsync(client.topic("t").records(start)),
        /Invalid offset/,
      ],
      [() => client.subscribe({ cursor: "c", ...start }), /Invalid offset/],
    ];
    for (const [call, message] of rows) {
      await assert.rejects(async () => await call(), {
        code: "invalid_argument",
        message,
      });
    }
    assert.deepEqual(await read(client, "default"), []);
  }));

Deno.test("a producer that has failed says so in later calls", () =>
  withClient(async (client) => {
    await client.topics.create("t", { compact: true });
    for (
      const producer of [
        client.producer({ log: "t" }),
        client.topic("t").producer(),
      ]
    ) {
      const { code, message } = await producer.send("no key").catch((error) =>
        error
      );
      assert.equal(code, "invalid_argument");
      await assert.rejects(producer.send({ key: "k", value: "v" }), {
        code,
        message: new RegExp(`producer has ended.*: ${RegExp.escape(message)}$`),
      });
    }
  }));

Deno.test("a topic with one partition refuses an offset that it does not have", () =>
  withClient(async (client) => {
    await client.topics.create("t");
    const topic = client.topic("t");
    await topic.produce(["a", "b", "c"]);
    await client.trim({ log: "t", before: 3 });
    await topic.produce("d");
    for (const offset of [1, 5]) {
      const error = { code: "offset_out_of_range" };
      await assert.rejects(Array.fromAsync(topic.records({ offset })), error);
      await assert.rejects(
        topic.subscribe({ cursor: "c", offset })[Symbol.asyncIterator]().next(),
        error,
      );
    }
    for (const [offset, count] of [[0, 1], [3, 1], [4, 0]]) {
      const records = await Array.fromAsync(topic.records({ offset }));
      assert.equal(records.length, count);
    }
  }));

Deno.test("a subscription warns of deleted records that it has not read", () =>
  withClient(async (client) => {
    await client.topics.create("t");
    await client.produce(["a", "b", "c"], { log: "t" });
    for (const cursor of ["log", "topic"]) {
      await client.cursors.put({ log: "t", cursor, offset: 0 });
    }
    await client.trim({ log: "t", before: 3 });
    await client.produce("d", { log: "t" });
    const warnings = [];
    const onWarning = ({ details }) => warnings.push(details.count);
    for (
      const records of [
        client.subscribe({ log: "t", cursor: "log", onWarning }),
        client.topic("t").subscribe({ cursor: "topic", onWarning }),
        client.subscribe({ log: "t", cursor: "new", onWarning }),
        client.topic("t").subscribe({ cursor: "new2", onWarning }),
      ]
    ) {
      for await (const { offset } of records) {
        assert.equal(offset, 3);
        break;
      }
    }
    assert.deepEqual(warnings, [3, 3]);
  }));

Deno.test("a start at a time or at the tail is refused without its argument", () =>
  withClient(async (client) => {
    for (const start of ["time", "tail"]) {
      for (const source of [client, client.topic("default")]) {
        await assert.rejects(
          async () => await source.records({ start }).next(),
          {
            code: "invalid_argument",
            message: /Invalid (range\.)?offset/,
          },
        );
      }
    }
  }));

Deno.test("a record that names a topic does not go to the default one", () =>
  withClient(async (client) => {
    const record = { value: "a", topic: "dst", partition: 0, offset: 1 };
    const refusal = { code: "invalid_argument", message: /option of the call/ };
    await assert.rejects(client.produce([record]), refusal);
    await using producer = client.producer();
    await assert.rejects(async () => await producer.send(record), refusal);
    const { offset } = await client.produce(record, { topic: "default" });
    assert.equal(offset, 0);
  }));
