/** Tests the limits and the lifetime of the record of jobs that ended before a reset. */
import assert from "node:assert/strict";
import { isEntryInUse } from "../../../../net/service/queues/jobs/entry_use.ts";
import {
  findEndingEpoch,
  recordReset,
} from "../../../../net/service/queues/outcomes/reset_history.ts";
import { withSweepers } from "../ledger/sweeper_fixture.ts";

const { signal } = new AbortController();

/** Runs a test with a queue that seems to have ended or stored its first `count` jobs. */
function withFinishedJobs(count, test) {
  return withSweepers(async ({ fixture, leader }) => {
    await fixture.client.queue("mail").add(0, { id: "a", replace: true });
    const { logs, queues } = leader().replica;
    const state = queues.get({ logId: logs.findId("mail"), name: "workers" });
    const queue = { ...state, finished: { floor: count, runs: [] } };
    await test({
      epoch: queue.epoch,
      reset: (stored) =>
        recordReset(leader(), {
          queue,
          toOffset: count + 1,
          listStoredJobs: () => Promise.resolve(stored),
        }, signal),
      find: (offsets) =>
        Promise.all(
          offsets.map((offset) =>
            findEndingEpoch(leader(), { queue, offset }, signal)
          ),
        ),
    });
  });
}

Deno.test("recordReset() keeps the last 10,000 ranges, and claims nothing about earlier jobs", () =>
  withFinishedJobs(20_004, async ({ epoch, reset, find }) => {
    await reset(Array.from({ length: 10_002 }, (_, index) => 2 * index + 1));
    assert.deepEqual(
      await find([0, 2, 3, 4, 20_002, 20_003]),
      ["unknown", "unknown", "skipped", epoch, epoch, "skipped"],
    );
  }));

Deno.test("recordReset() claims nothing about jobs that may be in a store too large to read", () =>
  withFinishedJobs(10, async ({ reset, find }) => {
    await reset(undefined);
    assert.deepEqual(await find([0, 9, 10]), ["unknown", "unknown", "skipped"]);
  }));

Deno.test("isEntryInUse() keeps the history of resets while it describes a record", () =>
  withSweepers(async ({ fixture, leader }) => {
    const { client } = fixture;
    const name = { log: "mail", queue: "workers" };
    await client.queue("mail").add(0, { id: "a", replace: true });
    const worker = client.work(name);
    const running = worker.run(() => undefined);
    await client.queue("mail").waitFor("a");
    await Promise.all([worker.close(), running]);
    await client.cursors.reset({
      log: "mail",
      cursor: "workers",
      start: "latest",
    });
    const ownerId = leader().replica.logs.findId("mail");
    const entry = await leader().ledgers.get(
      { ownerId, key: "e0 workers" },
      signal,
    );
    assert.equal(await isEntryInUse(leader(), entry, signal), true);
    await client.trim({ log: "mail", before: 1 });
    assert.equal(await isEntryInUse(leader(), entry, signal), false);
  }));

Deno.test("a reset does not turn a job that a trim has deleted into a job that is done", () =>
  withSweepers(async ({ fixture: { client } }) => {
    const queue = client.queue("mail");
    await queue.add(0, { id: "trimmed", delayMs: 1e9, replace: true });
    await queue.add(1, { id: "done" });
    const worker = queue.work(() => "sent");
    await queue.waitFor("done");
    await worker.close();
    await client.trim({ log: "mail", before: 2 });
    await queue.add(2, { id: "later" });
    const other = queue.work(() => "sent");
    await queue.waitFor("later");
    await other.close();
    await client.cursors.reset({
      log: "mail",
      cursor: "workers",
      start: "latest",
    });
    assert.equal(await queue.get("trimmed"), undefined);
    assert.equal((await queue.get("done")).result, "sent");
  }));
