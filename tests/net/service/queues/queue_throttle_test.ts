/** Tests the rate limit and the limit on running jobs, in virtual time. */
import assert from "node:assert/strict";
import { scale } from "../../../support/scale.ts";
import { TopicFixture } from "./topic_fixture.ts";

const LEASE_MS = 1_000;

/** Joins a worker that records its starts. Without `isHolding`, it completes jobs at once. */
async function join(
  topic,
  partition,
  { starts = [], holding = [], isHolding = false, name = "w" } = {},
) {
  const { time } = topic;
  const queue = topic.open(partition);
  const worker = { starts, isSilent: false };
  const link = {
    kind: "stream",
    deliver(jobs) {
      const atMs = time.monotonicMs();
      starts.push(...jobs.map((job) => ({ ...job, partition, atMs })));
      if (!isHolding) time.after(0, () => worker.settle(jobs, "done"));
      return true;
    },
    revoke: () => undefined,
    logChanged: () => undefined,
    end: () => worker.isSilent = true,
  };
  worker.settle = (jobs, outcome) =>
    queue.settle(name, jobs.map((job) => ({ ...job, outcome })));
  worker.leave = (how) => queue.callEnded(name, link, how);
  const call = { link, capacity: 1_000 };
  worker.claims = await time.settled(
    queue.join(name, { leaseMs: LEASE_MS, holding, call }),
  );
  const heartbeat = () => {
    if (worker.isSilent) return;
    queue.renew(name);
    time.after(LEASE_MS / 3, heartbeat);
  };
  heartbeat();
  await time.run(10);
  return worker;
}

const countByPartition = (starts) =>
  Object.values(Object.groupBy(starts, ({ partition }) => partition))
    .map(({ length }) => length);

for (const rateMax of scale({ small: [6, 300], full: [6, 300, 3_000] })) {
  Deno.test(`QueueThrottle starts ${rateMax} jobs a second, evenly and fairly`, async () => {
    await using topic = await TopicFixture.create(3);
    await topic.setLimits({ rateMax });
    const starts = [];
    for (const partition of [0, 1, 2]) await topic.add(partition, 2 * rateMax);
    for (const partition of [0, 1, 2]) await join(topic, partition, { starts });
    const fromMs = topic.time.monotonicMs();
    await topic.time.run(3_000);
    for (let n = rateMax; n < starts.length; n++) {
      assert.ok(starts[n].atMs - starts[n - rateMax].atMs >= 1_000, `${n}`);
    }
    const counts = countByPartition(starts.filter((job) => job.atMs > fromMs));
    assert.equal(counts.length, 3);
    for (const count of counts) {
      assert.ok(Math.abs(count - rateMax) <= 1 + rateMax / 50, `${counts}`);
    }
    assert.ok(starts.every(({ attempt }) => attempt === 1));
    assert.ok(topic.open(1).pump.isThrottled);
  });
}

Deno.test("QueueThrottle starts the first job of a new limit at once, and then no burst", async () => {
  await using topic = await TopicFixture.create(1);
  await topic.setLimits({ rateMax: 1, rateWindowMs: 60_000 });
  await topic.add(0, 10);
  const { starts } = await join(topic, 0);
  assert.equal(starts.length, 1);
  await topic.setLimits({ rateMax: 2 });
  topic.queues.restart(topic.getRef(0));
  await join(topic, 0, { starts });
  await topic.time.run(25_000);
  topic.lead();
  await join(topic, 0, { starts });
  await topic.time.run(25_000);
  assert.equal(starts.length, 1);
  await topic.time.run(6_000);
  assert.equal(starts.length, 2);
  await topic.setLimits({ rateMax: 0 });
  await topic.time.run(10);
  assert.equal(starts.length, 10);
  assert.ok(!topic.open(0).pump.isThrottled);
});

Deno.test("QueueThrottle passes the place of a running job to the partitions in turn", async () => {
  await using topic = await TopicFixture.create(3);
  await topic.setLimits({ runningMax: 1 });
  const [starts, workers] = [[], []];
  for (const partition of [0, 1, 2]) {
    await topic.add(partition, 5);
    workers.push(await join(topic, partition, { starts, isHolding: true }));
  }
  const events = [
    (worker, job) => worker.settle([job], "done"),
    (worker, job) => worker.settle([job], "retry"),
    (worker, job) => worker.settle([job], "dead"),
    (worker, job) => worker.settle([job], "released"),
    (worker) => worker.isSilent = true,
  ];
  for (const endJob of events) {
    const [count, job] = [starts.length, starts.at(-1)];
    endJob(workers[job.partition], job);
    await topic.time.run(2 * LEASE_MS);
    assert.equal(starts.length, count + 1);
  }
  const partitions = starts.map(({ partition }) => partition);
  assert.deepEqual(partitions, [0, 0, 1, 2, 0, 1]);
});

Deno.test("QueueThrottle waits for the workers of a partition that the new leader has not opened", async () => {
  await using topic = await TopicFixture.create(2);
  await topic.setLimits({ runningMax: 1 });
  await topic.add(1, 1);
  await join(topic, 1, { isHolding: true });
  await topic.add(0, 1);
  topic.lead();
  const { starts } = await join(topic, 0);
  await topic.time.run(LEASE_MS / 2);
  assert.equal(starts.length, 0);
  await topic.time.run(LEASE_MS);
  assert.equal(starts.length, 1);
});

Deno.test("a worker that has expired loses its job if another has taken the place", async () => {
  await using topic = await TopicFixture.create(2);
  await topic.setLimits({ runningMax: 1 });
  for (const partition of [0, 1]) await topic.add(partition, 1);
  const first = await join(topic, 0, { isHolding: true });
  const second = await join(topic, 1, { isHolding: true });
  first.leave("broken");
  await topic.time.run(500);
  assert.equal(second.starts.length, 1);
  const again = await join(topic, 0, { holding: first.starts });
  assert.deepEqual(again.claims.lost, [0]);
});

Deno.test("workers keep their jobs through an election after the limit was lowered", async () => {
  await using topic = await TopicFixture.create(1);
  await topic.add(0, 3);
  const { starts } = await join(topic, 0, { isHolding: true });
  await topic.setLimits({ runningMax: 1 });
  topic.lead();
  const again = await join(topic, 0, { holding: starts });
  assert.deepEqual([starts.length, again.claims.lost], [3, []]);
});
