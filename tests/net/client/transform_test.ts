import assert from "node:assert/strict";
import { createPolicy } from "../service/access/permissions.ts";
import { read, text, withClient } from "../service/atomic_writes/fixture.ts";
import { TOPIC } from "../service/topic_records/topic_fixture.ts";

const VALUES = Array.from({ length: 30 }, (_, n) => `${n}`);
const KEYED = VALUES.map((value) => ({ key: value, value }));
const CURSOR = { log: "in", cursor: "c" };

function copy(records) {
  return [{ log: "out", records: records.map(text) }];
}

/** Runs processors until the log "out" has `count` records, and returns its values. */
async function runUntil(fixture, count: number, start): Promise<string[]> {
  const { client } = fixture;
  await client.logs.create("out");
  const stop = new AbortController();
  const running = start(stop.signal);
  while ((await read(client, "out")).length < count) {
    await Promise.race([running, fixture.sleep(50)]);
  }
  stop.abort();
  await running;
  return await read(client, "out");
}

Deno.test("transform() stores its output once across a lost lease and a leader change", () =>
  withClient(async (client, fixture) => {
    await client.produce(VALUES, { log: "in" });
    let callCount = 0;
    const handler = async (records) => {
      callCount += 1;
      if (callCount === 2) {
        await client.cursors.reset({ ...CURSOR, offset: records[0].offset });
      }
      if (callCount === 5) await fixture.changeLeader();
      return copy(records);
    };
    const output = await runUntil(
      fixture,
      30,
      (signal) =>
        Promise.all(
          [1, 2].map(() =>
            client.transform({ ...CURSOR, recordsMax: 3, signal }, handler)
          ),
        ),
    );
    assert.deepEqual(output, VALUES);
    assert.ok(callCount > 10, "No batch was repeated");
  }));

Deno.test("transform() continues after records that were deleted before it read them", () =>
  withClient(async (client, fixture) => {
    await client.produce(VALUES, { log: "in" });
    await client.cursors.put(CURSOR);
    await client.trim({ log: "in", before: 10 });
    const output = await runUntil(
      fixture,
      20,
      (signal) => client.transform({ ...CURSOR, signal }, copy),
    );
    assert.deepEqual(output, VALUES.slice(10));
  }));

Deno.test("transform() leaves the cursor in place if the handler or an append fails", () =>
  withClient(async (client) => {
    await client.produce(VALUES, { log: "in" });
    for (
      const [handler, error] of [
        [() => Promise.reject(new Error("broken")), /broken/],
        [() => undefined, /result of the handler/],
        [() => [{ log: "default", expectNextOffset: 5 }], { code: "conflict" }],
      ]
    ) await assert.rejects(client.transform(CURSOR, handler), error);
    assert.equal((await client.cursors.get(CURSOR)).nextOffset, 0);
  }));

Deno.test("TopicClient.transform() processes all partitions once across a leader change", () =>
  withClient(async (client, fixture) => {
    const topic = client.topic(TOPIC);
    await topic.produce(KEYED);
    let callCount = 0;
    const output = await runUntil(
      fixture,
      30,
      (signal) =>
        topic.transform(
          { cursor: "c", recordsMax: 4, signal },
          async (records) => {
            if (++callCount === 3) await fixture.changeLeader();
            return copy(records);
          },
        ),
    );
    assert.deepEqual(output.toSorted(), VALUES.toSorted());
  }));

Deno.test("Job.done() stores the output of each job of a topic once across a leader change", () =>
  withClient(async (client, fixture) => {
    const topic = client.topic(TOPIC);
    await topic.produce(KEYED);
    const warnings = [];
    const onWarning = ({ message }) => warnings.push(message);
    let callCount = 0;
    const output = await runUntil(
      fixture,
      30,
      (signal) =>
        topic.work({ queue: "q", concurrency: 2, signal, onWarning }).run(
          async (job) => {
            if (++callCount === 9) await fixture.changeLeader();
            await job.done({ appends: copy([job]) });
          },
        ),
    );
    assert.deepEqual(output.toSorted(), VALUES.toSorted());
    assert.deepEqual({ callCount, warnings }, { callCount: 30, warnings: [] });
  }));

Deno.test("Job.done() leaves a job open if its transaction fails, even if the handler ignores that", () =>
  withClient(async (client, fixture) => {
    await client.produce("job", { log: "in" });
    const output = await runUntil(
      fixture,
      1,
      (signal) =>
        client.work({ log: "in", queue: "q", retryMs: 1, signal }).run(
          (job) => {
            const records = `attempt ${job.attempt}`;
            job.done({
              appends: [{
                log: "out",
                records,
                expectNextOffset: 2 - job.attempt,
              }],
            });
          },
        ),
    );
    assert.deepEqual(output, ["attempt 2"]);
  }));

Deno.test("Job.done() appends only for the holder of an open job", () =>
  withClient(async (client) => {
    await client.produce("job", { log: "in" });
    const queue = { log: "in", queue: "q" };
    for await (const job of client.work({ ...queue, worker: "holder" })) {
      const appends = copy([job]);
      const complete = (worker: string) =>
        client.transact({ appends, jobs: [{ ...queue, worker, offset: 0 }] });
      await assert.rejects(complete("other"), { code: "fenced" });
      await assert.rejects(
        job.done({ appends: [{ log: "default", expectNextOffset: 1 }] }),
        {
          code: "conflict",
        },
      );
      const [first, second] = await Promise.allSettled([
        job.done({ appends }),
        complete("holder"),
      ]);
      assert.deepEqual(
        [first.status, second.reason?.code],
        ["fulfilled", "fenced"],
      );
      await assert.rejects(job.done({ appends }), /already has a result/);
      break;
    }
    assert.deepEqual(await read(client, "out"), ["job"]);
  }));

Deno.test("Work.run() ends without using an attempt if the output is not permitted", () =>
  withClient(async (client, { cluster }) => {
    await client.produce("job", { log: "in" });
    const options = { log: "in", queue: "q", attemptsMax: 1 };
    const { authorizer } = await createPolicy(["consume", "produce"], ["in*"]);
    // Apply the grants of "alice" to the subject of the fixture's client.
    const authorize = authorizer.authorize.bind(authorizer);
    authorizer.authorize = (request) =>
      authorize({ ...request, subject: "alice" });
    cluster.setPolicy({ name: "input only", grants: [], authorizer });
    const running = client.work(options).run(async (job) => {
      await job.done({ appends: copy([job]) });
    });
    await assert.rejects(running, { code: "permission_denied" });
    for await (const job of client.work(options)) {
      assert.deepEqual([job.offset, job.attempt], [0, 1]);
      break;
    }
  }));
