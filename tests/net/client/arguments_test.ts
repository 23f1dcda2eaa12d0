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
import { openTranscript } from "../../support/texts.ts";

const assertText = openTranscript(import.meta.url);

type Row = [
  name: string,
  call: (client: ProglogClient, untyped: (value: unknown) => never) => unknown,
  argument: string,
];

const ROWS: readonly Row[] = [
  [
    "a log name instead of settings",
    (client, untyped) => client.produce("x", untyped("mail")),
    "settings",
  ],
  [
    "a negative expected offset",
    (client) => client.produce("x", { expectNextOffset: -1 }),
    "expectNextOffset",
  ],
  [
    "records that are not encoded",
    (client, untyped) => client.produce(untyped({ records: ["x"], count: 1 })),
    "records",
  ],
  [
    "a number as a record",
    (client, untyped) => client.producer().send(untyped(5)),
    "value",
  ],
  [
    "an identity without an epoch",
    (client, untyped) => client.producer({ identity: untyped({ id: 1n }) }),
    "epoch",
  ],
  [
    "a producer ID that is not a bigint",
    (client, untyped) =>
      client.producer({ identity: untyped({ id: 1, epoch: 1 }) }),
    "id",
  ],
  [
    "an unknown start",
    (client, untyped) => client.consume({ start: untyped("beginning") }).next(),
    "start",
  ],
  [
    "a fractional offset",
    (client) => client.records({ offset: 0.5 }).next(),
    "offset",
  ],
  [
    "a cursor without a name",
    (client, untyped) => client.subscribe(untyped({})),
    "cursor",
  ],
  [
    "NaN as an acknowledged offset",
    (client) => client.subscribe({ cursor: "c" }).ack(NaN),
    "nextOffset",
  ],
  [
    "trim without a log",
    (client, untyped) => client.trim(untyped({ before: 5 })),
    "log",
  ],
  [
    "trim before an invalid date",
    (client) => client.trim({ log: "a", before: new Date("yesterday") }),
    "before",
  ],
  [
    "an object as the mode",
    (client, untyped) => client.logs.delete("a", untyped({ dryRun: true })),
    "mode",
  ],
  [
    "a log without a name",
    (client, untyped) => client.logs.create(untyped(undefined)),
    "name",
  ],
  [
    "a string as a retention limit",
    (client, untyped) => client.logs.alter("a", { retentionMs: untyped("7d") }),
    "retentionMs",
  ],
  [
    "a label that is a number",
    (client, untyped) => client.logs.create("a", { labels: { a: untyped(1) } }),
    "labels.a",
  ],
  [
    "a prefix instead of options",
    (client, untyped) => client.logs.list(untyped("orders/")).next(),
    "options",
  ],
  [
    "a cursor name instead of options",
    (client, untyped) => client.cursors.get(untyped("billing")),
    "options",
  ],
  [
    "a commit without an offset",
    (client, untyped) => client.cursors.commit(untyped({ cursor: "c" })),
    "nextOffset",
  ],
  [
    "a node name instead of options",
    (client, untyped) => client.removeNode(untyped("node-1")),
    "removal",
  ],
  [
    "a level that is a number",
    (client, untyped) => client.setLogLevel(untyped(3)),
    "level",
  ],
  [
    "one address instead of an array",
    (_, untyped) => createClient({ addrs: untyped("127.0.0.1:1") }),
    "addrs",
  ],
  [
    "no address",
    () => createClient({ addrs: [] }),
    "addrs",
  ],
  [
    "a string as a timeout",
    (_, untyped) => createClient({ addrs: ["a:1"], timeoutMs: untyped("5s") }),
    "timeoutMs",
  ],
  [
    "a key without a certificate",
    (_, untyped) =>
      createClient({ addrs: ["a:1"], tls: untyped({ ca: "x", key: "x" }) }),
    "cert",
  ],
  [
    "a batch instead of its records",
    (_, untyped) => decodeRecords(untyped({ records: new Uint8Array(0) })),
    "records",
  ],
  [
    "a range beyond the end of the buffer",
    () => new RecordBuilder().addValue(new Uint8Array(2), { start: 1, end: 3 }),
    "range",
  ],
];

Deno.test("the client rejects an invalid argument by name, without connecting", async () => {
  await using client = createClient({ addrs: ["127.0.0.1:1"], timeoutMs: 50 });
  for (const [name, call, argument] of ROWS) {
    const run = async () => await call(client, (value) => value as never);
    await assert.rejects(run, ({ code, message }) => {
      assert.equal(code, "invalid_argument", name);
      assert.ok(message.startsWith(`Invalid ${argument}: `), message);
      assertText(name, message);
      return true;
    }, name);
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
