// A program written for what the library gained in 0.8.0. Do not adapt it to later
// versions.
import process from "node:process";
import { createClient } from "@proglog/client";

const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const failure = (call) =>
  call.then(() => "no error", (error) => [error.code, error.details.state]);

// The address and the certificates come from the environment.
await using client = createClient();

const queue = client.queue("mail", {
  attemptsMax: 2,
  retryMs: 1,
  runningMax: 1,
  resultTtlMs: 86_400_000,
});
const describe = async (id) => {
  const { state, attempts, error, data, result } = await queue.get(id);
  return { state, attempts, error, data, result };
};
print("queue.add", await queue.add({ to: "anna" }, { id: "sent" }));
print(
  "queue.addBulk",
  await queue.addBulk([
    { id: "sent", data: { to: "a duplicate" } },
    { id: "broken", data: { to: null } },
    { id: "later", data: { to: "ben" }, delayMs: 3_600_000 },
  ]),
);
print("a delayed job", await describe("later"));
print("queue.cancel", await queue.cancel("later"));
print("waiting for a canceled job", await failure(queue.waitFor("later")));

const worker = queue.work(({ data }) => {
  if (data.to === null) throw new Error("invalid address");
  return { sentTo: data.to };
}, { onWarning: () => undefined });
print("queue.waitFor", await queue.waitFor("sent"));
print("waiting for a dead job", await failure(queue.waitFor("broken")));
await worker.close();
print("a finished job", await describe("sent"));
print("a dead job", await describe("broken"));
print("an unknown job", await queue.get("never") ?? null);

await client.transact({
  appends: [{ topic: "mail", newJobs: [{ id: 7, data: { to: "carol" } }] }],
});
print("a job from a transaction", await describe(7));

const leapDay = { cron: "30 2 29 2 *", timeZone: "Europe/Berlin", data: {} };
for (const attempt of ["first", "second"]) {
  const { changed } = await queue.schedule("leap", leapDay);
  print(`the ${attempt} queue.schedule`, changed);
}
print(
  "queue.schedules",
  (await queue.schedules()).map(({ id, cron, timeZone }) => [
    id,
    cron,
    timeZone,
  ]),
);
print("queue.unschedule", await queue.unschedule("leap"));

await client.logs.create("orders");
const once = { log: "orders", idempotencyKey: "order-42" };
await client.produce("ship", once);
await client.produce("ship", once);
print(
  "records after two uses of an idempotency key",
  (await client.logs.describe("orders")).nextOffset,
);

print(
  "groups.set",
  await client.groups.set("senders", { "share.delivery.count.limit": "3" }),
);
