// A program written for what the library gained in 0.7.0. Do not adapt it to later
// versions.
import process from "node:process";
import { createClient } from "@proglog/client";

const print = (label, value) =>
  process.stdout.write(`${label}: ${JSON.stringify(value)}\n`);
const failure = (call) => call.then(() => "no error", (error) => error.code);

// The address and the certificates come from the environment.
await using client = createClient();

await client.logs.create("jobs");
for (const attempt of ["first", "second"]) {
  const { duplicate } = await client.transact({
    idempotencyKey: "order-42",
    appends: [{ log: "jobs", records: ["ship"] }],
  });
  print(`the ${attempt} use of an idempotency key`, duplicate === true);
}

await client.logs.create("stock", { compact: true });
const createKey = {
  appends: [{
    log: "stock",
    expectKeys: [{ key: "sold", absent: true }],
    records: [{ key: "sold", value: "1" }],
  }],
};
await client.transact(createKey);
print("a failed key condition", await failure(client.transact(createKey)));

const queue = { log: "jobs", queue: "workers" };
await client.queues.put(queue);
for (const method of ["pause", "pause", "resume"]) {
  const { queues, changed, running } = await client.queues[method](queue);
  print(`queues.${method}`, [queues, changed, running]);
}

await client.topics.create("orders");
await client.topic("orders").produce(["a", "b", "c"]);
await client.groups.reset("billing", { topics: ["orders"], start: "latest" });
await client.groups.shift("billing", { topics: ["orders"], by: -2 });
print(
  "groups.shift",
  await Array.fromAsync(
    client.cursors.list({ log: "orders" }),
    ({ nextOffset }) => nextOffset,
  ),
);

const resource = { kind: "log", name: "jobs" };
const isAllowed = async (action) =>
  (await client.access.explain({ subject: "shop", action, resource }))
    .isAllowed;
const { token } = await client.access.createUser({
  subject: "shop",
  grants: [{ action: "produce", resource }],
  token: {},
});
print("access.createUser", typeof token);
await client.access.put({ kind: "role", name: "staff" });
await client.access.put({ kind: "membership", subject: "shop", role: "staff" });
print("access.explain", [await isAllowed("produce"), await isAllowed("admin")]);
const kinds = await Array.fromAsync(client.access.list(), ({ kind }) => kind);
print("access.list", kinds.sort());
await client.access.disableUser("shop");
print("after access.disableUser", await isAllowed("produce"));
