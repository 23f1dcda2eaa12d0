// A program written from the manual of 0.9.0. Do not adapt it to later versions.
import process from "node:process";
import { createClient, decodeJson, outcomeOf } from "@proglog/client";

const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const text = (bytes) => new TextDecoder().decode(bytes);
const failure = (call) =>
  call.then(() => "no error", (error) => [error.code, outcomeOf(error)]);

// The address and the certificates come from the environment.
await using client = createClient();

print("produce", (await client.produce("hello")).offset);
await client.produce([
  { value: "7 plums", key: "anna", headers: [{ name: "type", value: "text" }] },
  { json: { plums: 8 }, headers: { type: "json" } },
]);
const records = await Array.fromAsync(client.records({ start: "earliest" }));
print("records", records.map(({ offset, value }) => [offset, text(value)]));
print("decodeJson", decodeJson(records[2]));
print(
  "expectNextOffset",
  await failure(client.produce("late", { expectNextOffset: 1 })),
);

await client.logs.ensure("copies");
await client.produce(records, { log: "copies" });
print(
  "records that were read are records",
  await Array.fromAsync(
    client.records({ log: "copies", consistency: "local" }),
    ({ key, headers }) => [text(key), headers.length],
  ),
);

await client.topics.ensure("users", {
  partitionCount: 3,
  configs: { "cleanup.policy": "compact" },
});
const users = client.topic("users");
const { offsets } = await users.produce(
  ["anna", "ben", "carol"].map((key) => ({ key, json: { name: key } })),
);
print("topic.produce", offsets);
print("topic.get", decodeJson(await users.get("ben")));
await users.produce({ key: "ben", tombstone: true });
print("a deleted key", (await failure(users.get("ben")))[0]);
print("topic.records", (await Array.fromAsync(users.records())).length);

for await (const record of client.subscribe({ cursor: "billing" })) {
  record.ack();
  if (record.offset === 1) break;
}
for await (const record of client.subscribe({ cursor: "billing" })) {
  print("a subscription resumes at", record.offset);
  break;
}

const mail = client.queue("mail");
const reminder = { id: "reminder", delayMs: 3_600_000 };
print("tryAdd", await mail.tryAdd({ to: "anna" }, reminder));
print("tryAdd again", await mail.tryAdd({ to: "ben" }, reminder));
await mail.add({ to: "carol" }, { id: "reminder", replace: true });
let isPostponed = false;
const worker = mail.work((job) => {
  if (isPostponed) return `sent to ${job.data.to}`;
  isPostponed = true;
  return job.postpone({ afterMs: 1 });
});
print("a replaced and postponed job", await mail.waitFor("reminder"));
await worker.close();

await client.transact({
  appends: [
    { log: "copies", records: ["paid"] },
    { topic: "mail", newJobs: [{ id: "receipt", data: { to: "dan" } }] },
  ],
});
print("a job from a transaction", (await mail.get("receipt")).data);

const resource = { kind: "log", name: "orders" };
await client.access.createUser({
  subject: "shop",
  grants: [{ action: "produce", resource }],
  token: {},
});
const question = { subject: "shop", action: "produce", resource };
print("access.explain", (await client.access.explain(question)).isAllowed);
