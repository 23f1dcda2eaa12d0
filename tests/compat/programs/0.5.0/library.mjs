// A program written for what the library gained in 0.3.0 to 0.5.0. Do not adapt it to
// later versions.
import { mkdirSync } from "node:fs";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { createClient, decodeJson, recordOffset } from "@proglog/client";

const text = (bytes) => bytes && new TextDecoder().decode(bytes);
const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const failure = (call) => call.then(() => "no error", (error) => error.code);

// The address and the certificates come from the environment.
await using client = createClient();

print("pin on a new cluster", (await client.pinFeatureLevel(2)).pinnedLevel);
print(
  "compaction while pinned",
  await failure(client.logs.create("users", { compact: true })),
);
print("unpin", (await client.unpinFeatureLevel()).pinnedLevel);

const log = "users";
await client.logs.ensure(log, { compact: true });
print("ensure", (await client.logs.ensure(log)).name);
await client.produce([
  { key: "anna", json: { age: 1 }, headers: { source: "web" } },
  { key: "ben", json: { age: 2 } },
  { key: "anna", json: { age: 3 } },
  { key: "ben", tombstone: true },
], { log });
print("get", decodeJson(await client.get("anna", { log })));
print("get a deleted key", await failure(client.get("ben", { log })));

const settings = await client.storage.configure({ eraseWithinMs: 3_600_000 });
print("storage.configure", settings.eraseWithinMs);
const { erasureIndex } = await client.storage.erase();
for (;;) {
  const { storage } = await client.status();
  if (storage.isErased && storage.erasureIndex >= erasureIndex) break;
  await new Promise((resolve) => setTimeout(resolve, 50));
}
print(
  "compacted records",
  await Array.fromAsync(
    client.records({ log }),
    ({ offset, key, tombstone }) => [offset, text(key), tombstone === true],
  ),
);
for await (const batch of client.consume({ log, offset: 0 })) {
  print("recordOffset", recordOffset(batch, 0));
  break;
}

const queue = { log: "jobs", queue: "mail" };
await client.logs.create(queue.log);
await client.produce("later", { log: queue.log, delayMs: 3_600_000 });
await client.produce("flaky", { log: queue.log, key: "k" });
{
  await using work = client.work(queue);
  for await (const job of work) {
    await job.retry({ afterMs: 3_600_000, reason: "busy" });
    break;
  }
}
const jobs = () =>
  Array.fromAsync(
    client.queues.jobs(queue),
    ({ offset, state, attempts, reason }) => [offset, state, attempts, reason],
  );
print("queues.jobs", await jobs());
const job = await client.queues.job({ ...queue, offset: 1 });
print("queues.job", [text(job.record.key), text(job.record.value)]);
await client.queues.retryJobs({ ...queue, offsets: [0] });
print("after queues.retryJobs", await jobs());

await client.logs.create("orders");
await client.logs.create("orders/1");
await client.logs.adoptTopic({ name: "orders", partitionCount: 2 });
print("delete a partition", await failure(client.logs.delete("orders/1")));
await client.logs.deleteTopic("orders");
print("after deleteTopic", await failure(client.logs.describe("orders/1")));

mkdirSync("archive");
const url = pathToFileURL("archive").href;
print("storage.enable", (await client.storage.enable({ url })).url === url);
