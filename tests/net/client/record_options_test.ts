/** Tests the `key`, `headers` and `delayMs` options of `produce` and `send`. */
import assert from "node:assert/strict";
import { RecordBuilder } from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

const NOT_BEFORE = "proglog-not-before";
const text = (bytes) => new TextDecoder().decode(bytes);

async function withClient(test) {
  const directory = await Deno.makeTempDir({ prefix: "proglog_options_" });
  try {
    const options = agentOptions(directory, { kind: "insecure" });
    await withAgent(options, ({ client }) => test(client()));
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Returns each record as "value key name=value ...". */
async function readAll(client) {
  return (await Array.fromAsync(client.records())).map((record) =>
    [
      text(record.value),
      text(record.key),
      ...record.headers.map(({ name, value }) => `${name}=${text(value)}`),
    ].join(" ")
  );
}

Deno.test("produce() and send() apply key and headers to every form of batch", async () => {
  await withClient(async (client) => {
    const options = { key: "k", headers: { a: "1", b: "2", c: undefined } };
    const builder = new RecordBuilder();
    builder.add({ value: "built", headers: { z: "9" } });
    const batches = [
      "plain",
      [{ value: "own", key: "mine", headers: [{ name: "b", value: "0" }] }],
      builder.take(),
    ];
    await using producer = client.producer();
    for (const batch of batches) await client.produce(batch, options);
    for (const batch of batches) await producer.send(batch, options);
    await Promise.all(["x", "y"].map(producer.send.bind(producer)));
    const each = ["plain k a=1 b=2", "own mine b=0 a=1", "built k z=9 a=1 b=2"];
    assert.deepEqual(await readAll(client), [...each, ...each, "x ", "y "]);
  });
});

Deno.test("delayMs replaces the not-before header with a time in whole milliseconds", async () => {
  await withClient(async (client) => {
    const days90 = 90 * 86_400_000;
    const startMs = Date.now();
    await using producer = client.producer();
    const headers = { [NOT_BEFORE]: `${startMs}` };
    await client.produce({ value: "a", headers }, { delayMs: days90 - 0.5 });
    await producer.send("b", { delayMs: days90, headers });
    await client.produce("c", { delayMs: -days90 });
    const records = await readAll(client);
    [days90, days90, 0].forEach((delayMs, index) => {
      const [, time] = /^\w {2}proglog-not-before=(\d+)$/.exec(records[index]);
      const producedMs = Number(time) - delayMs;
      assert.ok(producedMs >= startMs && producedMs <= Date.now());
    });
  });
});

Deno.test("produce() rejects invalid record options by name and appends nothing", async () => {
  await withClient(async (client) => {
    const rows = [
      [{ delayMs: "1200" }, /delayMs: .*got a string/],
      [{ delayMs: NaN }, /delayMs: .*got NaN/],
      [{ delayMs: new Date() }, /delayMs: .*got a Date/],
      [{ key: 42 }, /key: .*got a number/],
      [{ headers: { retries: 3 } }, /headers\.retries: .*got a number/],
      [{ headers: new Map([["a", "1"]]) }, /headers: .*got a Map/],
      [{ headers: new Headers({ a: "1" }) }, /headers: .*got a Headers/],
      [{ headers: { name: "a", value: "1" } }, /an array of \{ name, value \}/],
    ];
    for (const [options, message] of rows) {
      await assert.rejects(client.produce("v", options), {
        code: "invalid_argument",
        message,
      });
    }
    const malformed = { records: Uint8Array.of(0x5a, 9), count: 1 };
    await assert.rejects(client.produce(malformed, { key: "k" }), /malformed/);
    assert.deepEqual(await readAll(client), []);
  });
});

Deno.test("produce() and RecordBuilder refuse an unreadable due time", async () => {
  await withClient(async (client) => {
    const record = { value: "v", headers: { [NOT_BEFORE]: "tomorrow" } };
    const error = { code: "invalid_argument", details: { kind: "due_time" } };
    await assert.rejects(client.produce(record), error);
    assert.throws(() => new RecordBuilder().add(record), error);
    assert.deepEqual(await readAll(client), []);
  });
});
