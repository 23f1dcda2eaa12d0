// A program written for the library of 0.1.0. Do not adapt it to later versions.
import process from "node:process";
import {
  createClient,
  decodeRecords,
  isProglogError,
  outcomeOf,
  RecordBuilder,
} from "@proglog/client";
import * as engine from "@proglog/client/log";
import { createMemberlist } from "@proglog/client/memberlist";

const bytes = (text) => new TextEncoder().encode(text);
const text = (bytes) => new TextDecoder().decode(bytes);
const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const values = (records) =>
  Array.fromAsync(records, ({ value }) => text(value));
const failure = (call) =>
  call.then(() => "no error", (error) => [isProglogError(error), error.code]);

// One configuration object for everything, as applications have it.
const directory = process.env.CONFIG_DIR;
const config = {
  addrs: [process.env.PROGLOG_ADDR],
  tls: {
    certFile: `${directory}/root-client.pem`,
    keyFile: `${directory}/root-client-key.pem`,
    caFile: `${directory}/ca.pem`,
    directory,
  },
  timeoutMs: 60_000,
  log: "orders",
  cursor: "billing",
};
const { log } = config;
await using client = createClient(config);

const spec = { log, retentionMs: 1e9, labels: { team: "shop" } };
const { name, retentionMs, retentionBytes, labels } = await client.logs.create(
  spec.log,
  spec,
);
print("logs.create", { name, retentionMs, retentionBytes, labels });
print("logs.create again", await failure(client.logs.create(log)));
print(
  "logs.list",
  await Array.fromAsync(
    client.logs.list({ prefix: "ord", page: null }),
    ({ name }) => name,
  ),
);

print("produce text", await client.produce(["a", "b"], config));
const row = {
  id: 7,
  value: bytes("c"),
  key: bytes("k"),
  headers: [{ name: "h", value: bytes("1"), id: 1 }],
  timestampMs: 1767225600,
};
print("produce a row", await client.produce(row, { log, expectNextOffset: 2 }));
print(
  "produce null fields",
  await client.produce(
    { value: bytes("d"), headers: null, timestampMs: null },
    { log },
  ),
);
const late = await client.produce("x", { log, expectNextOffset: 0 }).catch((
  error,
) => error);
print("produce late", [late.code, outcomeOf(late)]);
{
  await using producer = client.producer({ log, inFlightBytesMax: null });
  const builder = new RecordBuilder();
  builder.add({ id: 8, value: bytes("e") });
  builder.addValue(bytes("-f-"), { start: 1, end: 2 });
  await producer.room();
  print("producer.send", await producer.send(builder.take()));
}

print("records", await values(client.records(config)));
print(
  "records with null options",
  await values(
    client.records({ log, offset: null, follow: null, start: null }),
  ),
);
print(
  "records from the tail",
  await values(client.records({ log, start: "tail", offset: 2 })),
);
for await (const batch of client.consume({ log, offset: 2 })) {
  const [{ key, headers, timestampMs }] = decodeRecords(batch.records);
  print("consume", [
    batch.baseOffset,
    text(key),
    headers.map(({ name, value }) => [name, text(value)]),
    timestampMs,
  ]);
  break;
}

const reader = { log, cursor: config.cursor, start: "earliest" };
print("cursors.put", (await client.cursors.put(reader)).lagRecords);
{
  await using subscription = client.subscribe(config);
  for await (const record of subscription) {
    record.ack();
    if (record.offset === 1) break;
  }
}
print("cursors.get", (await client.cursors.get(reader)).nextOffset);
print(
  "cursors.list",
  await Array.fromAsync(client.cursors.list(reader), ({ cursor }) => cursor),
);
await client.cursors.commit({ ...reader, nextOffset: 4 });
print(
  "cursors.reset",
  (await client.cursors.reset(reader)).cursors.map((
    { fromOffset, toOffset },
  ) => [fromOffset, toOffset]),
);

const cleanup = { log, before: 2, reason: "billed" };
const { plan } = await client.trim({ ...cleanup, mode: "dry_run" });
print("trim, dry run", [plan.done, plan.records]);
print("trim", (await client.trim(cleanup)).lowestOffset);
print(
  "read trimmed records",
  await failure(values(client.records({ log, offset: 0 }))),
);
print("cursors.delete", (await client.cursors.delete(reader)).done);
print(
  "logs.alter",
  (await client.logs.alter(log, { ...spec, retentionMs: Infinity })).log
    .retentionMs === Infinity,
);
print("logs.delete", (await client.logs.delete(log)).records);
print(
  "servers",
  (await client.servers()).map((
    { $typeName, isLeader },
  ) => [$typeName, isLeader]),
);
print("status", typeof (await client.status()).uptimeMs);

const encoded = engine.encodeRecords([{ id: 1, value: bytes("x") }]);
print("encodeRecords", [
  ...engine.encodeRecords([...engine.decodeRecords(encoded)]),
]);
const list = await createMemberlist({
  name: "a",
  bindAddr: "127.0.0.1:0",
  seeds: [],
  onEvent: null,
});
print("memberlist", list.members().map(({ name, status }) => [name, status]));
await list.stop();
