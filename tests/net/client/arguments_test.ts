/**
 * Tests that the client validates the arguments of untyped callers before it
 * sends a request.
 */
import assert from "node:assert/strict";
import {
  createClient,
  decodeRecords,
  type ProglogClient,
  RecordBuilder,
} from "../../../net/client/mod.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";

type Row = [
  name: string,
  call: (client: ProglogClient, untyped: (value: unknown) => never) => unknown,
  message: string | RegExp,
];

const ROWS: readonly Row[] = [
  [
    "a log name instead of settings",
    (client, untyped) => client.produce("x", untyped("mail")),
    "Invalid settings: expected an object with log, topic, expectNextOffset, offsetDeltas, key, headers, delayMs, idempotencyKey, idempotencyTtlMs, got a string",
  ],
  [
    "a negative expected offset",
    (client) => client.produce("x", { expectNextOffset: -1 }),
    /^Invalid expectNextOffset: .*, got -1$/,
  ],
  [
    "records that are not encoded",
    (client, untyped) => client.produce(untyped({ records: ["x"], count: 1 })),
    /^Invalid records: expected the result of RecordBuilder.*, got an array$/,
  ],
  [
    "a number as a record",
    (client, untyped) => client.producer().send(untyped(5)),
    "Invalid value: expected a string or bytes, got a number",
  ],
  [
    "an identity without an epoch",
    (client, untyped) => client.producer({ identity: untyped({ id: 1n }) }),
    /^Invalid epoch: .*, got undefined$/,
  ],
  [
    "a producer ID that is not a bigint",
    (client, untyped) =>
      client.producer({ identity: untyped({ id: 1, epoch: 1 }) }),
    /^Invalid id: expected a bigint.*, got a number$/,
  ],
  [
    "an unknown start",
    (client, untyped) => client.consume({ start: untyped("beginning") }).next(),
    /^Invalid start: expected "offset" or "earliest".*, got "beginning"$/,
  ],
  [
    "a fractional offset",
    (client) => client.records({ offset: 0.5 }).next(),
    /^Invalid offset: .*, got 0\.5$/,
  ],
  [
    "a cursor without a name",
    (client, untyped) => client.subscribe(untyped({})),
    "Invalid cursor: expected a string, got undefined",
  ],
  [
    "NaN as an acknowledged offset",
    (client) => client.subscribe({ cursor: "c" }).ack(NaN),
    /^Invalid nextOffset: .*, got NaN$/,
  ],
  [
    "trim without a log",
    (client, untyped) => client.trim(untyped({ before: 5 })),
    "Invalid log: expected a string, got undefined",
  ],
  [
    "trim before an invalid date",
    (client) => client.trim({ log: "a", before: new Date("yesterday") }),
    "Invalid before: expected an offset or a Date since 1970, got Invalid Date",
  ],
  [
    "an object as the mode",
    (client, untyped) => client.logs.delete("a", untyped({ dryRun: true })),
    'Invalid mode: expected "do", "dry_run", or the result of a dry run, which has a `scope`, got an object',
  ],
  [
    "a log without a name",
    (client, untyped) => client.logs.create(untyped(undefined)),
    "Invalid name: expected a string, got undefined",
  ],
  [
    "a string as a retention limit",
    (client, untyped) => client.logs.alter("a", { retentionMs: untyped("7d") }),
    /^Invalid retentionMs: expected a number.*, got a string$/,
  ],
  [
    "a label that is a number",
    (client, untyped) => client.logs.create("a", { labels: { a: untyped(1) } }),
    "Invalid labels.a: expected a string, got a number",
  ],
  [
    "a prefix instead of options",
    (client, untyped) => client.logs.list(untyped("orders/")).next(),
    "Invalid options: expected an object with prefix, got a string",
  ],
  [
    "a cursor name instead of options",
    (client, untyped) => client.cursors.get(untyped("billing")),
    /^Invalid options: expected an object with log, topic, cursor.*, got a string$/,
  ],
  [
    "a commit without an offset",
    (client, untyped) => client.cursors.commit(untyped({ cursor: "c" })),
    /^Invalid nextOffset: .*, got undefined$/,
  ],
  [
    "a node name instead of options",
    (client, untyped) => client.removeNode(untyped("node-1")),
    /^Invalid removal: .*, got a string$/,
  ],
  [
    "a level that is a number",
    (client, untyped) => client.setLogLevel(untyped(3)),
    "Invalid level: expected a string, got a number",
  ],
  [
    "one address instead of an array",
    (_, untyped) => createClient({ addrs: untyped("127.0.0.1:1") }),
    "Invalid addrs: expected an array, got a string",
  ],
  [
    "no address",
    () => createClient({ addrs: [] }),
    /^Invalid addrs: expected a list of node addresses.*, got an empty array$/,
  ],
  [
    "a string as a timeout",
    (_, untyped) => createClient({ addrs: ["a:1"], timeoutMs: untyped("5s") }),
    /^Invalid timeoutMs: expected a number of milliseconds.*, got a string$/,
  ],
  [
    "a key without a certificate",
    (_, untyped) =>
      createClient({ addrs: ["a:1"], tls: untyped({ ca: "x", key: "x" }) }),
    /^Invalid cert: .*, got undefined$/,
  ],
  [
    "a batch instead of its records",
    (_, untyped) => decodeRecords(untyped({ records: new Uint8Array(0) })),
    /^Invalid records: expected the records of a batch.*, got an object$/,
  ],
  [
    "a range beyond the end of the buffer",
    () => new RecordBuilder().addValue(new Uint8Array(2), { start: 1, end: 3 }),
    /^Invalid range: expected a range within.*, got 1 to 3$/,
  ],
];

Deno.test("the client rejects an invalid argument by name, without connecting", async () => {
  await using client = createClient({ addrs: ["127.0.0.1:1"], timeoutMs: 50 });
  for (const [name, call, message] of ROWS) {
    const run = async () => await call(client, (value) => value as never);
    await assert.rejects(run, { code: "invalid_argument", message }, name);
  }
});

Deno.test("the client accepts every input form, and its own results as arguments", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_arguments_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ client: connect }) => {
      const client = connect();
      await client.produce([
        { value: "v", key: "k", headers: [{ name: "h", value: "1" }] },
        Uint8Array.of(119).buffer,
      ]);
      const records = await Array.fromAsync(client.records({ offset: "0" }));
      const decode = (bytes?: Uint8Array) => new TextDecoder().decode(bytes);
      const [first, second] = records;
      assert.deepEqual(
        [first?.value, first?.key, first?.headers[0]?.value].map(decode),
        ["v", "k", "1"],
      );
      assert.equal(decode(second?.value), "w");
      // Pass results back in: one log's description as settings, and consumed
      // records as a batch.
      await client.logs.create("b", await client.logs.describe("default"));
      await client.produce(records, { log: "b" });
      await client.cursors.put({ log: "b", cursor: "c", offset: 1n });
      const [cursor] = await Array.fromAsync(client.cursors.list());
      assert.ok(cursor);
      await client.cursors.delete(cursor);
      assert.deepEqual(Object.keys((await client.servers())[0] ?? {}), [
        "id",
        "rpcAddr",
        "isLeader",
      ]);
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});

Deno.test("records() starts at the oldest retained record by default", async () => {
  const directory = await Deno.makeTempDir({ prefix: "proglog_oldest_" });
  const options = agentOptions(directory, { kind: "insecure" });
  try {
    await withAgent(options, async ({ client: connect }) => {
      const client = connect();
      await client.produce(["a", "b", "c"]);
      await client.trim({ log: "default", before: 2 });
      const offsets = await Array.fromAsync(
        client.records(),
        ({ offset }) => offset,
      );
      assert.deepEqual(offsets, [2]);
      const first = client.records({ offset: 0 }).next();
      await assert.rejects(first, { code: "offset_out_of_range" });
      for await (const { offset } of client.subscribe({ cursor: "new" })) {
        assert.equal(offset, 2);
        break;
      }
    });
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
});
