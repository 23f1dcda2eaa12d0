/** Writes one entry of each kind to the ledger of a topic, and checks them later. */
import assert from "node:assert/strict";

const YEARLY = { cron: "0 0 29 2 *", timeZone: "UTC", data: "tick" };

/** Appends a record with an idempotency key, and reports whether it was a duplicate. */
export async function sendKeyed(client, topic: string, key = "key") {
  const appends = [{ log: topic, records: [{ value: '"keyed"' }] }];
  return (await client.transact({ idempotencyKey: key, appends })).duplicate;
}

/** Creates a topic with an idempotency key, a job with a result, and a schedule. */
export async function writeLedgerSample(client, topic: string) {
  const queue = client.queue(topic);
  await queue.add(20, { id: "job" });
  const worker = queue.work(({ data }) => data + 1);
  assert.equal(await queue.waitFor("job"), 21);
  await worker.close();
  await queue.schedule("leap", YEARLY);
  assert.ok(!await sendKeyed(client, topic));
}

/** Asserts that a topic has what `writeLedgerSample` has written. */
export async function checkLedgerSample(client, topic: string) {
  const queue = client.queue(topic);
  assert.equal((await queue.get("job"))?.result, 21);
  assert.deepEqual((await queue.schedules()).map(({ id }) => id), ["leap"]);
  assert.ok(await sendKeyed(client, topic));
}
