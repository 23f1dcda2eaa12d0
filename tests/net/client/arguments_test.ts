/** What programs without types hand to the client: refused before anything is asked. */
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
  call: (client: ProglogClient, wrong: (value: unknown) => never) => unknown,
  message: string | RegExp,
];

const ROWS: readonly Row[] = [
  [
    "a log instead of settings",
    (client, wrong) => client.produce("x", wrong("mail")),
    "Cannot take settings: text is not an object with log, expectNextOffset, key, headers, delayMs",
  ],
  [
    "an expected offset below 0",
    (client) => client.produce("x", { expectNextOffset: -1 }),
    /^Cannot take expectNextOffset: -1/,
  ],
  [
    "records that are not encoded",
    (client, wrong) => client.produce(wrong({ records: ["x"], count: 1 })),
    /^Cannot take records: an array is not what RecordBuilder/,
  ],
  [
    "a number to a producer",
    (client, wrong) => client.producer().send(wrong(5)),
    "Cannot take value: a number is not text or bytes",
  ],
  [
    "an identity without an epoch",
    (client, wrong) => client.producer({ identity: wrong({ id: 1n }) }),
    /^Cannot take epoch: undefined/,
  ],
  [
    "an identity that is a number",
    (client, wrong) =>
      client.producer({ identity: wrong({ id: 1, epoch: 1 }) }),
    /^Cannot take id: a number is not a bigint/,
  ],
  [
    "a start that is none",
    (client, wrong) => client.consume({ start: wrong("beginning") }).next(),
    /^Cannot take start: "beginning" is not "offset" or "earliest"/,
  ],
  [
    "half an offset",
    (client) => client.records({ offset: 0.5 }).next(),
    /^Cannot take offset: 0\.5/,
  ],
  [
    "a cursor without a name",
    (client, wrong) => client.subscribe(wrong({ name: "c" })),
    "Cannot take cursor: undefined is not text",
  ],
  [
    "an offset that is done, and no number",
    (client) => client.subscribe({ cursor: "c" }).ack(NaN),
    /^Cannot take nextOffset: NaN/,
  ],
  [
    "trim without a log",
    (client, wrong) => client.trim(wrong({ before: 5 })),
    "Cannot take log: undefined is not text",
  ],
  [
    "trim before a date that is none",
    (client) => client.trim({ log: "a", before: new Date("yesterday") }),
    "Cannot take before: Invalid Date is not an offset or a Date since 1970",
  ],
  [
    "a dry run in other words",
    (client, wrong) => client.logs.delete("a", wrong({ dryRun: true })),
    'Cannot take mode: an object is not "do" or "dry_run"',
  ],
  [
    "a log without a name",
    (client, wrong) => client.logs.create(wrong(undefined)),
    "Cannot take name: undefined is not text",
  ],
  [
    "a retention in words",
    (client, wrong) => client.logs.alter("a", { retentionMs: wrong("7d") }),
    /^Cannot take retentionMs: text is not a number/,
  ],
  [
    "a label that is a number",
    (client, wrong) => client.logs.create("a", { labels: { a: wrong(1) } }),
    "Cannot take labels.a: a number is not text",
  ],
  [
    "a prefix as such",
    (client, wrong) => client.logs.list(wrong("orders/")).next(),
    "Cannot take options: text is not an object with prefix",
  ],
  [
    "a cursor's name as such",
    (client, wrong) => client.cursors.get(wrong("billing")),
    /^Cannot take options: text is not an object with log, cursor/,
  ],
  [
    "a commit without an offset",
    (client, wrong) => client.cursors.commit(wrong({ cursor: "c" })),
    /^Cannot take nextOffset: undefined/,
  ],
  [
    "a node's name as such",
    (client, wrong) => client.removeNode(wrong("node-1")),
    /^Cannot take removal: text/,
  ],
  [
    "a level that is a number",
    (client, wrong) => client.setLogLevel(wrong(3)),
    "Cannot take level: a number is not text",
  ],
  [
    "one address as such",
    (_, wrong) => createClient({ addrs: wrong("127.0.0.1:1") }),
    "Cannot take addrs: text is not an array",
  ],
  [
    "no address",
    () => createClient({ addrs: [] }),
    /^Cannot take addrs: an empty array is not a list of agents/,
  ],
  [
    "a time-out in words",
    (_, wrong) => createClient({ addrs: ["a:1"], timeoutMs: wrong("5s") }),
    /^Cannot take timeoutMs: text is not a number of milliseconds/,
  ],
  [
    "certificates by other names",
    (_, wrong) =>
      createClient({ addrs: ["a:1"], tls: wrong({ ca: "x", key: "x" }) }),
    /^Cannot take cert: undefined/,
  ],
  [
    "a batch where its records belong",
    (_, wrong) => decodeRecords(wrong({ records: new Uint8Array(0) })),
    /^Cannot take records: an object is not the records of a batch/,
  ],
  [
    "a range behind the end of its bytes",
    () => new RecordBuilder().addValue(new Uint8Array(2), { start: 1, end: 3 }),
    /^Cannot take range: 1 to 3 is not a part/,
  ],
];

Deno.test("the client names the argument that is wrong, and asks nobody", async () => {
  await using client = createClient({ addrs: ["127.0.0.1:1"], timeoutMs: 50 });
  for (const [name, call, message] of ROWS) {
    const run = async () => await call(client, (value) => value as never);
    await assert.rejects(run, { code: "invalid_argument", message }, name);
  }
});

Deno.test("the client stores what it was given, and takes results as arguments", async () => {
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
      const textOf = (bytes?: Uint8Array) => new TextDecoder().decode(bytes);
      const [first, second] = records;
      assert.deepEqual(
        [first?.value, first?.key, first?.headers[0]?.value].map(textOf),
        ["v", "k", "1"],
      );
      assert.equal(textOf(second?.value), "w");
      // As it was read, into a log with the settings of another.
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

Deno.test("records() without an offset begins at the oldest record that is kept", async () => {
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
