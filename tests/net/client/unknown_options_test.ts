/** Tests how the client treats unknown properties, null options and selectors. */
import assert from "node:assert/strict";
import {
  createClient,
  isProglogError,
  type ProglogClient,
  type ProglogError,
} from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

/** Bypasses the type checker, as a JavaScript program does. */
const js = (value: unknown) => value as never;
const log = "orders";
const cursor = "billing";

/**
 * Runs `test` against a log "orders" that has three records and a cursor at
 * offset 1.
 */
async function withOrders(test: (client: ProglogClient) => Promise<void>) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_options_" });
  try {
    await withAgent(
      agentOptions(directory, { kind: "insecure" }),
      async (agent) => {
        const client = agent.client();
        await client.logs.create(log);
        await client.produce(["a", "b", "c"], { log });
        await client.cursors.put({ log, cursor, offset: 1 });
        await test(client);
      },
    );
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Asserts that a call fails with `invalid_argument`, and returns the error. */
async function refusal(call: () => unknown): Promise<ProglogError> {
  try {
    await call();
  } catch (error) {
    assert.ok(isProglogError(error, "invalid_argument"), `${call}: ${error}`);
    return error;
  }
  assert.fail(`${call} was accepted`);
}

Deno.test("the client suggests the option that a guess means", () =>
  withOrders(async (client) => {
    const addrs = ["127.0.0.1:1"];
    const rows: [option: string, call: () => unknown][] = [
      ["log", () => client.cursors.delete(js({ lgo: log, cursor }))],
      ["follow", () => client.records(js({ folow: undefined }))],
      [
        "holdBytesMax",
        () => client.cursors.put(js({ cursor, max_hold_bytes: 9 })),
      ],
      ["retentionMs", () => client.logs.create("a", js({ retention: 9 }))],
      ["delayMs", () => client.queue("q").add(1, js({ delay: 9 }))],
      ["attemptsMax", () => client.queue("q", js({ maxAttempts: 9 }))],
      [
        "recordsMax",
        () => client.transform(js({ cursor, maxRecords: 9 }), () => []),
      ],
      ["timeoutMs", () => createClient(js({ addrs, timeout: 9 }))],
      ["addrs", () => createClient(js({ addr: addrs[0] }))],
      ["topics", () => client.groups.reset("g", js({ topic: log }))],
      ["key", () => client.produce(js({ kye: "k", value: "v" }))],
    ];
    for (const [option, call] of rows) {
      assert.equal((await refusal(call)).details["suggestion"], option);
    }
  }));

Deno.test("the error for an unknown option lists the public options", async () => {
  const { message, details } = await refusal(() =>
    createClient(js({ brokers: [] }))
  );
  assert.deepEqual(details, { argument: "brokers" });
  assert.match(message, /addrs, tls, token/);
  assert.doesNotMatch(message, /onDial/);
});

Deno.test("the client refuses a record with a field that it would not store", () =>
  withOrders(async (client) => {
    for (
      const [field, record] of [
        ["sensor", { sensor: "s1", value: "21.5" }],
        ["id", { id: 7, value: "d" }],
        ["topic", { topic: log, value: "d" }],
        ["partition", { partition: 1, value: "d" }],
        ["json", { json: 1, value: "d" }],
        ["tombstone", { tombstone: "yes", value: "d" }],
        ["headers[0].key", { headers: [{ key: "a", value: "b" }], value: "d" }],
      ] as const
    ) {
      const error = await refusal(() => client.produce(js(record), { log }));
      assert.equal(error.details["argument"], field);
    }
    assert.equal((await client.logs.describe(log)).nextOffset, 3);
  }));

Deno.test("the client accepts its own results as arguments", () =>
  withOrders(async (client) => {
    const found = await client.cursors.get({ log, cursor });
    await client.cursors.commit({ ...found, nextOffset: 2 });
    const plan = await client.cursors.reset({ ...found, offset: 0 });
    await client.cursors.put(found);
    assert.equal((await Array.fromAsync(client.cursors.list(found))).length, 1);
    await client.logs.create("copy", await client.logs.describe(log));
    const copy = (record: object) =>
      client.produce(js(record), { log: "copy" });
    const [record] = await Array.fromAsync(client.records({ topic: log }));
    await copy(record!);
    const { offsets } = await client.topic("copy").produce("x");
    for (const start of [offsets, [record!]]) {
      await Array.fromAsync(client.topic("copy").records({ offsets: start }));
    }
    for await (const delivered of client.subscribe(found)) {
      await copy(delivered);
      break;
    }
    for await (const job of client.work({ topic: log, queue: "q" })) {
      await copy(job);
      break;
    }
    assert.equal((await client.logs.describe("copy")).nextOffset, 4);
    const open = await client.queues.job({ log, queue: "q", offset: 2 });
    await client.queues.discard({ ...open, log, queue: "q" }, "no");
    assert.equal((await client.cursors.delete(plan.cursors[0]!)).done, true);
    // Outside a result, such a field is a guess.
    await refusal(() => client.cursors.put(js({ log, cursor, nextOffset: 2 })));
  }));

Deno.test("null counts as absent, unless it would drop a target, a condition or a dry run", () =>
  withOrders(async (client) => {
    const range = js({ log, offset: null, signal: null });
    assert.equal((await Array.fromAsync(client.records(range))).length, 3);
    const record = { value: "x", key: null, headers: null, timestampMs: null };
    assert.equal((await client.produce(js(record), js(null))).offset, 0);
    for (
      const call of [
        () => client.producer(js({ log: null })),
        () => client.produce("x", js({ expectNextOffset: null })),
        () => client.produce("x", js({ idempotencyKey: null })),
        () => client.trim(js({ log, before: null })),
        () => client.logs.delete(log, js(null)),
        () => client.groups.delete(js({ prefix: null, idleMs: 1 })),
        () => client.groups.reset("g", js({ topics: null })),
      ]
    ) await refusal(call);
  }));

Deno.test("the option topic covers all partitions, or is refused", () =>
  withOrders(async (client) => {
    const topic = "wide";
    await client.topics.create(topic, { partitionCount: 3 });
    const keys = [..."abcdefgh"];
    for (const key of keys) {
      await client.produce({ key, value: key }, { topic });
    }
    await using producer = client.producer({ topic });
    await producer.send({ key: "i", value: "i" });
    const stored = await Array.fromAsync(client.records({ topic }));
    assert.equal(stored.length, 9);
    assert.equal(new Set(stored.map(({ partition }) => partition)).size, 3);
    let count = 0;
    for await (const record of client.subscribe({ topic, cursor })) {
      record.ack();
      if (++count === 9) break;
    }
    for await (const job of client.work({ topic, queue: "q" })) {
      await job.done();
      if (++count === 18) break;
    }
    const stop = new AbortController();
    await client.transform(
      { topic, cursor: "t", signal: stop.signal },
      (records) => {
        if ((count += records.length) === 27) stop.abort();
        return [];
      },
    );
    const singleCalls = (topic: string): (() => unknown)[] => [
      () => client.consume({ topic }).next(),
      () => client.produce("x", { topic, expectNextOffset: 3 }),
      () => client.cursors.get({ topic, cursor }),
      () => client.cursors.list({ topic }).next(),
      () => client.transact({ commits: [{ topic, cursor, nextOffset: 2 }] }),
      () => client.queues.put({ topic, queue: "q" }),
      () => client.queues.job({ topic, queue: "q", offset: 2 }),
      () => client.trim({ topic, before: 1 }),
    ];
    for (const call of singleCalls(topic)) {
      assert.equal((await refusal(call)).details["kind"], "several_partitions");
    }
    for (const call of singleCalls(log)) await call();
    const { lowestOffset, nextOffset } = await client.logs.describe(log);
    assert.deepEqual([lowestOffset, nextOffset], [1, 4]);
    assert.equal((await client.cursors.get({ log, cursor })).nextOffset, 2);
    assert.equal((await client.logs.describe("default")).nextOffset, 0);
  }));
