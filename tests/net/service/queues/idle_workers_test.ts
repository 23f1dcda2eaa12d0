/** Tests that a new leader waits for a polling worker only if it may hold a job. */
import assert from "node:assert/strict";
import { HOUR_MS } from "../../../../core/timing/time.ts";
import { formatJobs, testQueue } from "./queue_fixture.ts";

const POLL = { kind: "poll", leaseMs: HOUR_MS };
const IDLE_MS = 2_000;

/** The ways in which a polling worker ends up without a job. Each finishes job 0. */
const ENDINGS = {
  "has reported its job": (f, { jobs }) => f.settle("a", jobs, "done"),
  "has polled in vain": async (f, { jobs }) => {
    await f.settle("a", jobs, "done");
    await (await f.join("a", POLL)).leave("unknown");
  },
  "has lost its job to an operator": async (f) => {
    await f.time.run(IDLE_MS);
    const drop = { offset: 0, attempt: 0, epoch: 0, outcome: "done" };
    await f.time.settled(f.queue.applyOperatorResults([drop]));
  },
};

for (const [name, end] of Object.entries(ENDINGS)) {
  testQueue(`no job waits for a worker that ${name}`, async (f) => {
    await f.add(1);
    await end(f, await f.join("a", POLL));
    await f.time.run(IDLE_MS);
    assert.equal(f.state.workers.size, 1, "retention sees no worker");
    await f.add(1);
    f.lead();
    const other = await f.join("b");
    await f.time.run(IDLE_MS);
    assert.deepEqual(formatJobs(other), ["1/1"]);
  });
}

testQueue(
  "a job waits for a worker that took it after it was idle",
  async (f) => {
    await (await f.join("a", POLL)).leave("unknown");
    await f.time.run(IDLE_MS);
    await f.add(1);
    assert.deepEqual(formatJobs(await f.join("a", POLL)), ["0/1"]);
    await f.time.run(IDLE_MS);
    f.lead();
    const other = await f.join("b");
    await f.time.run(IDLE_MS);
    assert.deepEqual(other.jobs, []);
  },
);
