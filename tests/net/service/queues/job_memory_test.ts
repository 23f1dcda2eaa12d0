/** Tests work queues whose jobs exceed the leader's memory for them. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { NodeBudget } from "../../../../core/node_budget.ts";
import { JOB_BYTES } from "../../../../net/service/queues/dispatch/job_memory.ts";
import { SeededRandom } from "../../../sim/world/random.ts";
import { SEED } from "../../../support/seed.ts";
import {
  DAY_MS,
  type Fixture,
  formatJobs,
  QUEUE,
  testQueue,
} from "./queue_fixture.ts";
import { breakStore, countWaiting, MOVE_MS } from "./store/store_fixture.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";

const BY_KEY = { isByKey: true };

/** Starts a leader with memory for `count` jobs. The result returns the used fraction. */
function leadWithMemory(fixture: Fixture, count: number): () => number {
  const budget = new NodeBudget(undefined, { jobs: count * JOB_BYTES });
  fixture.lead(budget);
  return () =>
    budget.measure().find(({ name }) => name === "jobs").usedBytes /
    budget.limits.jobs;
}

/** Opens and scans another queue of the same log. */
async function openQueue({ time, group, queues }: Fixture, settings) {
  const ref = { ...QUEUE, ...settings };
  const bytes = encodeQueueCommand({
    kind: "open",
    offset: 0,
    createdBy: "",
    ...ref,
  });
  await time.settled(group.execute({ section: QUEUES, bytes }));
  return time.settled(queues.scan(group.queues.get(ref)));
}

testQueue(
  "a due job runs behind more delayed jobs than fit into memory, under each leader",
  async (fixture) => {
    await fixture.add(3_000, { delayMs: DAY_MS });
    await fixture.add(1);
    for (let leader = 0; leader < 2; leader++) {
      const getUsage = leadWithMemory(fixture, 400);
      for (const name of ["a", "b", "c"]) {
        const queue = await openQueue(fixture, { name });
        assert.deepEqual(
          [queue.firstReady?.offset, queue.delayedCount, queue.isAtLimit],
          [3_000, 3_000, false],
        );
      }
      assert.ok(getUsage() > 0 && getUsage() < 0.3, `${getUsage()}`);
      fixture.queues.close();
      assert.equal(getUsage(), 0);
    }
  },
);

testQueue(
  "waiting jobs stay on the main line until a worker connects, and then move to the store",
  async (fixture) => {
    const { time } = fixture;
    leadWithMemory(fixture, 40);
    await fixture.add(100, { delayMs: DAY_MS });
    await time.settled(fixture.queue.waitForScan());
    await time.run(MOVE_MS);
    const observe = () => [
      fixture.stats.delayed,
      countWaiting(fixture),
      fixture.state.finished.floor,
    ];
    assert.deepEqual(observe(), [100, 0, 0]);
    await fixture.join("w");
    await time.run(MOVE_MS);
    assert.deepEqual(observe(), [100, 100, 100]);
  },
);

testQueue(
  "deferred jobs become ready without a worker, each once",
  async (fixture) => {
    const { time } = fixture;
    leadWithMemory(fixture, 40);
    await fixture.add(20, { delayMs: DAY_MS });
    await fixture.add(1, { delayMs: 200_000 });
    await fixture.add(1, { delayMs: 2_000 });
    await time.settled(fixture.queue.waitForScan());
    await time.run(3_100);
    assert.deepEqual(
      [fixture.queue.firstReady?.offset, fixture.stats.delayed],
      [21, 21],
    );
  },
);

testQueue("delayed jobs run once and on time", async (fixture) => {
  const { time } = fixture;
  const random = new SeededRandom(SEED);
  const getUsage = leadWithMemory(fixture, 400);
  const dueTimes: number[] = [];
  for (let batch = 0; batch < 100; batch++) {
    const delayMs = 5_000 + random.below(150_000);
    dueTimes.push(...Array(30).fill(time.wallMs() + delayMs));
    await fixture.add(30, { delayMs });
  }
  const worker = await fixture.join("w", { capacity: 1_000 });
  const done = new Set<number>();
  for (const endMs = time.wallMs() + 160_000; time.wallMs() < endMs;) {
    await time.run(200);
    assert.ok(getUsage() <= 1);
    const jobs = worker.jobs.splice(0);
    for (const { offset } of jobs) {
      const lateMs = time.wallMs() - dueTimes[offset];
      assert.ok(
        lateMs >= 0 && lateMs < 3_000 && !done.has(offset),
        `job ${offset}: ${lateMs} ms`,
      );
      done.add(offset);
    }
    assert.deepEqual(await fixture.settle("w", jobs, "done"), []);
  }
  assert.deepEqual(
    [done.size, fixture.stats.delayed, getUsage()],
    [3_000, 0, 0],
  );
});

testQueue(
  "delayed jobs that become due together are loaded gradually",
  async (fixture) => {
    const getUsage = leadWithMemory(fixture, 400);
    await fixture.add(3_000, { delayMs: 5_000 });
    const worker = await fixture.join("w", { capacity: 150 });
    await fixture.time.run(6_000);
    assert.equal(fixture.stats.delayed, 0);
    while (worker.jobs.length > 0) {
      assert.ok(getUsage() <= 1);
      await fixture.settle("w", worker.jobs.splice(0), "done");
    }
    assert.equal(fixture.state.finished.floor, 3_000);
  },
);

testQueue(
  "a delayed job does not overtake an earlier one with the same key",
  async (fixture) => {
    leadWithMemory(fixture, 16);
    await fixture.add(3, { delayMs: 1_000 });
    await fixture.add(1, { key: "k", delayMs: 5_000 });
    const worker = await fixture.join("w", { capacity: 10 });
    await fixture.time.run(1_500);
    await fixture.settle("w", worker.jobs.splice(0), "done");
    await fixture.add(1, { key: "k", delayMs: 5_000 });
    await worker.leave("done");
    // A ready job without a worker postpones the sweep until both jobs are due.
    await fixture.add(1);
    await fixture.time.run(10_000);
    const next = await fixture.join("w", { capacity: 10 });
    assert.deepEqual(formatJobs(next).sort(), ["3/1", "5/1"]);
  },
  BY_KEY,
);

testQueue(
  "a delayed job does not overtake a deferred one with the same key",
  async (fixture) => {
    const { time } = fixture;
    leadWithMemory(fixture, 16);
    await fixture.add(3, { delayMs: DAY_MS });
    await fixture.add(1, { key: "k", delayMs: 100_000 });
    await time.settled(fixture.queue.waitForScan());
    await time.settled(fixture.queue.applyOperatorResults(
      [0, 1, 2].map((offset) => ({ offset, outcome: "done" })),
    ));
    await fixture.add(1, { key: "k", delayMs: 100_000 });
    // A ready job postpones the sweep until both jobs are due.
    await fixture.add(1);
    await time.settled(fixture.queue.waitForScan());
    await time.run(110_000);
    const worker = await fixture.join("w", { capacity: 10 });
    assert.deepEqual(formatJobs(worker).sort(), ["3/1", "5/1"]);
  },
  BY_KEY,
);

testQueue(
  "a running job is not assigned again when a delayed one becomes due",
  async (fixture) => {
    leadWithMemory(fixture, 40);
    await fixture.add(20, { delayMs: DAY_MS });
    await fixture.add(1);
    await fixture.add(1, { delayMs: 2_000 });
    const worker = await fixture.join("w", { capacity: 10 });
    await fixture.time.run(2_100);
    assert.deepEqual(
      [formatJobs(worker), fixture.stats.delayed],
      [[
        "20/1",
        "21/1",
      ], 20],
    );
  },
);

testQueue(
  "queues at the memory limit do not starve another, and continue when memory is free",
  async (fixture) => {
    const getUsage = leadWithMemory(fixture, 1_000);
    await fixture.add(300, { key: "k" });
    await fixture.add(1, { key: "other" });
    const full = [];
    for (const name of ["a", "b", "c", "d"]) {
      const queue = fixture.queue = await openQueue(fixture, {
        name,
        ...BY_KEY,
      });
      breakStore(queue);
      full.push({ queue, worker: await fixture.join("w", { capacity: 2 }) });
    }
    const last = full.pop();
    assert.deepEqual(
      [formatJobs(last.worker), last.queue.isAtLimit],
      [["0/1"], true],
    );
    assert.ok(getUsage() <= 1);
    fixture.queue = fixture.queues.open(fixture.state);
    const worker = await fixture.join("w");
    await fixture.settle("w", worker.jobs, "done");
    assert.deepEqual(formatJobs(worker), ["0/1", "1/1"]);
    for (const { queue } of full) fixture.queues.restart(queue.state);
    await fixture.time.run(1_100);
    assert.deepEqual(
      [formatJobs(last.worker), last.queue.isAtLimit],
      [[
        "0/1",
        "300/1",
      ], false],
    );
  },
);

testQueue(
  "deferred jobs can be retried, discarded and trimmed",
  async (fixture) => {
    const { time, log } = fixture;
    leadWithMemory(fixture, 40);
    await fixture.add(100, { delayMs: DAY_MS });
    await time.settled(fixture.queue.waitForScan());
    const decide = async (offset, outcome) => {
      await time.settled(
        fixture.queue.applyOperatorResults([{ offset, outcome }]),
      );
      await time.run(1_100);
    };
    await decide(80, "dead");
    assert.equal(fixture.stats.delayed, 99);
    await time.settled(log.trim(50));
    fixture.queue.pump.wake();
    await time.run(1_500);
    assert.equal(fixture.stats.delayed, 49);
    assert.ok(fixture.queue.estimateDueMs(50) > time.wallMs());
    await decide(70, "released");
    const worker = await fixture.join("w");
    await time.run(MOVE_MS);
    assert.deepEqual(
      [formatJobs(worker), fixture.state.deletedCount, fixture.stats.delayed],
      [["70/1"], 50, 48],
    );
  },
);

testQueue(
  "a worker keeps a job that a leader with a slower clock has deferred",
  async (fixture) => {
    leadWithMemory(fixture, 40);
    await fixture.add(100, { delayMs: 5_000 });
    await fixture.time.settled(fixture.queue.waitForScan());
    const holding = [{ offset: 90, attempt: 1, epoch: fixture.state.epoch }];
    const worker = await fixture.join("w", { holding });
    assert.deepEqual(worker.claims.lost, []);
    assert.deepEqual(await fixture.settle("w", holding, "done"), []);
  },
);

testQueue(
  "a worker keeps its jobs under a leader with less memory",
  async (fixture) => {
    await fixture.add(500, { key: "k" });
    await fixture.add(1, { key: "other" });
    const { jobs } = await fixture.join("w", { capacity: 2 });
    assert.deepEqual(formatJobs({ jobs }), ["0/1", "500/1"]);
    leadWithMemory(fixture, 40);
    const worker = await fixture.join("w", { capacity: 2, holding: jobs });
    assert.deepEqual(worker.claims.lost, []);
    assert.deepEqual(await fixture.settle("w", jobs, "done"), []);
  },
  BY_KEY,
);
