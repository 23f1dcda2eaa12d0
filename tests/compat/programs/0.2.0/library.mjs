// A program written for what the library gained in 0.2.0. Do not adapt it to later
// versions.
import { readFileSync } from "node:fs";
import process from "node:process";
import { createClient } from "@proglog/client";
import { createResumableStore } from "@proglog/client/resumable";

const text = (bytes) => new TextDecoder().decode(bytes);
const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const values = (records) =>
  Array.fromAsync(records, ({ value }) => text(value));
const failure = (call) => call.then(() => "no error", (error) => error.code);

const pem = (name) => readFileSync(`${process.env.CONFIG_DIR}/${name}.pem`);
const tls = {
  cert: pem("root-client"),
  key: pem("root-client-key"),
  ca: pem("ca"),
};
const address = process.env.PROGLOG_ADDR;
await using client = createClient({ addrs: [address], tls, timeoutMs: 60_000 });

const log = "orders";
await client.logs.create(log, await client.logs.describe("default"));
print(
  "produce any bytes",
  await client.produce([
    {
      value: "a",
      key: "k",
      headers: [{ name: "h", value: "1" }],
      timestampMs: "5",
    },
    Uint8Array.of(98).buffer,
    new DataView(Uint8Array.of(0, 99).buffer, 1),
  ], { log, expectNextOffset: 0n, tenant: "shop" }),
);
print(
  "copy records",
  await client.produce(await Array.fromAsync(client.records({ log })), { log }),
);
print("trim", (await client.trim({ log, before: "2" })).lowestOffset);
print("records start at the oldest", await values(client.records({ log })));
const cursor = await client.cursors.put({ log, cursor: "billing", offset: 3n });
print("a result as an argument", (await client.cursors.get(cursor)).nextOffset);

// The guards of 0.2.0 against deleting by mistake.
print(
  "trim beyond the end",
  await failure(client.trim({ log, before: Date.now() })),
);
print(
  "trim with dryRun",
  await failure(client.trim({ log, before: 6, dryRun: true })),
);
print(
  "logs.delete with dryRun",
  await failure(client.logs.delete(log, { dryRun: true })),
);
print(
  "a value of the wrong type",
  await failure(client.produce({ value: 5 }, { log })),
);
print("records after these", await values(client.records({ log })));

await client.logs.create("jobs");
await client.produce(["good", "flaky", "bad"], { log: "jobs" });
const attempts = [];
const options = { log: "jobs", queue: "mail", attemptsMax: 3, retryMs: 1 };
{
  await using work = client.work(options);
  for await (const job of work) {
    const value = text(job.value);
    attempts.push(`${value} ${job.attempt}`);
    if (value === "bad") await job.dead("no such user");
    else if (value === "flaky" && job.attempt === 1) {
      await job.retry({ afterMs: 0, reason: "busy" });
    } else await job.done();
    if (attempts.length === 4) break;
  }
}
print("work", attempts.sort());
for await (
  const { queue, attemptsMax, retryMs, byKey } of client.queues.list({
    log: "jobs",
  })
) {
  print("queues.list", { queue, attemptsMax, retryMs, byKey });
}

using http = Deno.createHttpClient({
  cert: text(tls.cert),
  key: text(tls.key),
  caCerts: [text(tls.ca)],
});
const store = createResumableStore({
  url: `https://${address}`,
  fetch: (url, init) => fetch(url, { ...init, client: http }),
});
print("resumable acquire", [
  await store.acquire("chat:1"),
  await store.acquire("chat:1"),
]);
await store.append("chat:1", new TextEncoder().encode("Hello"));
print("resumable finalize", await store.finalize("chat:1", "done"));
const entries = store.read("chat:1", "", new AbortController().signal);
print(
  "resumable read",
  await Array.fromAsync(entries, ({ chunk }) => text(chunk)),
);
print("resumable status", await store.status("chat:1"));
