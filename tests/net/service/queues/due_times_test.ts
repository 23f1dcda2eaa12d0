/** Tests what appends and queues do with a due time that is unreadable. */
import assert from "node:assert/strict";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { toProposal } from "../../../../net/service/records/produce.ts";
import { type Fixture, formatJobs, testQueue } from "./queue_fixture.ts";

const utf8 = new TextEncoder();

function encodeJob(dueTime: string): Uint8Array {
  const headers = [
    { name: "proglog-not-beforE", value: utf8.encode("other") },
    { name: "proglog-not-before", value: utf8.encode(dueTime) },
  ];
  return encodeRecords([{
    value: utf8.encode("job"),
    key: utf8.encode("k"),
    headers,
  }]);
}

/** Appends a job without the checks of the native protocols, as a Kafka producer does. */
async function addUnchecked(
  { log, time }: Fixture,
  dueTime: string,
): Promise<void> {
  await time.settled(log.propose({ records: encodeJob(dueTime), count: 1 }));
}

Deno.test("toProposal() refuses an unreadable due time, except in a copy", () => {
  const propose = (dueTime: string, more = {}) =>
    toProposal({
      log: "",
      records: encodeJob(dueTime),
      producerId: 0n,
      sequence: 0,
      ...more,
    }, Infinity);
  for (const dueTime of ["31.01.2099", "5000", ""]) {
    assert.throws(() => propose(dueTime), {
      code: "invalid_argument",
      details: { kind: "due_time" },
    });
    assert.equal(propose(dueTime, { expectNextOffset: 0 }).count, 1);
  }
  assert.equal(propose("2099-01-31T08:00:00Z").count, 1);
});

for (
  const [name, settings] of Object.entries({
    "a queue": {},
    "a queue with order by key": { isByKey: true },
  })
) {
  testQueue(
    `${name} makes a job with an unreadable due time dead, once it has a worker`,
    async (f) => {
      for (const dueTime of ["0", "31.01.2099", "0"]) {
        await addUnchecked(f, dueTime);
      }
      await f.time.settled(f.queue.waitForScan());
      await f.time.run(60_000);
      assert.equal(f.stats.dead, 0);
      const worker = await f.join("w", { capacity: 3 });
      await f.settle("w", worker.jobs.slice(0, 1), "done");
      await f.time.run(1_000);
      assert.deepEqual(formatJobs(worker), ["0/1", "2/1"]);
      assert.equal(f.stats.dead, 1);
    },
    settings,
  );
}
