// A program written for what the library gained in 0.6.0. Do not adapt it to later
// versions.
import process from "node:process";
import { createClient } from "@proglog/client";

const text = (bytes) => new TextDecoder().decode(bytes);
const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const failure = (call) => call.then(() => "no error", (error) => error.code);

// The address and the certificates come from the environment.
await using client = createClient();
const read = (log) =>
  Array.fromAsync(client.records({ log }), ({ value }) => text(value));

await client.topics.create("orders", { partitionCount: 2 });
const orders = client.topic("orders");
await orders.produce(
  ["anna", "ben", "carl"].map((key) => ({ key, value: key })),
);
const records = await Array.fromAsync(
  orders.records(),
  ({ key, partition, offset }) => [text(key), partition, offset],
);
print("topic.records", records.sort());
print("topics.grow", (await client.topics.grow("orders", 3)).partitionCount);
await client.groups.reset("billing", { topics: ["orders"], start: "earliest" });
print(
  "groups.list",
  await Array.fromAsync(client.groups.list(), ({ name }) => name),
);

for (const log of ["anna", "ben", "bills"]) await client.logs.create(log);
const transfer = {
  appends: [
    { log: "anna", records: ["-10"], expectNextOffset: 0 },
    { log: "ben", records: ["+10"] },
  ],
};
await client.transact(transfer);
print("a failed condition", await failure(client.transact(transfer)));
print("transact", [await read("anna"), await read("ben")]);

const stop = new AbortController();
await client.transform(
  {
    log: "anna",
    cursor: "billing",
    signal: stop.signal,
    onCommit: () => stop.abort(),
  },
  (
    batch,
  ) => [{
    log: "bills",
    records: batch.map(({ value }) => `bill ${text(value)}`),
  }],
);
{
  await using work = client.work({ log: "ben", queue: "billers" });
  for await (const job of work) {
    await job.done({
      appends: [{ log: "bills", records: [`job ${job.offset}`] }],
    });
    break;
  }
}
print("transform and job.done", await read("bills"));

await client.topics.delete("orders");
print("after topics.delete", await failure(client.topics.describe("orders")));
