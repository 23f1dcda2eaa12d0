/** Tests the end of many open queues when their leader steps down. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { toGroupReplica } from "../../../../net/agent/group_part.ts";
import { TopicFixture } from "./topic_fixture.ts";

const IDLE_QUEUE_COUNT = 1_000;
const NOT_LEADER = { code: "not_leader" };

/**
 * Opens many queues with a worker each. The last one has two jobs, of which its worker
 * holds the first. Only the queues see `setLeading`: the replica still commits, so they
 * must refuse work on their own.
 */
async function openQueues(f: TopicFixture) {
  const replica = toGroupReplica(f.log, {});
  let isLeader = true;
  Object.defineProperty(replica, "isLeader", { get: () => isLeader });
  f.lead(replica);
  const setLeading = (value: boolean) => {
    isLeader = value;
    f.queues.leaderChanged();
  };
  const idle = [];
  for (let n = 0; n < IDLE_QUEUE_COUNT; n++) {
    const ref = { ...f.getRef(0), name: `idle-${n}` };
    const command = { kind: "open", offset: 0, createdBy: "", ...ref };
    const entry = { index: 1_000, appendTimeMs: 1 };
    assert.ok(replica.queues.execute(encodeQueueCommand(command), entry).ok);
    const state = replica.queues.get(ref);
    state.workers.set("worker", 60_000);
    idle.push(await join(f.queues.open(state)));
  }
  await f.add(1, 2);
  const queue = f.open(1);
  const last = await f.time.settled(join(queue));
  await f.time.run(10);
  assert.deepEqual(last.jobs.map(({ offset }) => offset), [0]);
  return { setLeading, queue, last, workers: [...idle, last] };
}

async function join(queue) {
  const worker = {
    kind: "stream",
    jobs: [],
    endCode: undefined,
    deliver: (jobs) => worker.jobs.push(...jobs) > 0,
    revoke: () => undefined,
    logChanged: () => undefined,
    end: ({ code }) => worker.endCode = code,
  };
  const call = { link: worker, capacity: 1 };
  await queue.join("worker", { leaseMs: 60_000, holding: [], call });
  return worker;
}

const countEnded = (workers) =>
  workers.filter(({ endCode }) => endCode === "not_leader").length;

Deno.test("leaderChanged() ends the queues of a deposed leader over several turns", async () => {
  await using f = await TopicFixture.create(2);
  const { setLeading, workers } = await openQueues(f);
  setLeading(false);
  assert.ok(countEnded(workers) < IDLE_QUEUE_COUNT / 4);
  await f.time.run(100);
  assert.equal(countEnded(workers), IDLE_QUEUE_COUNT + 1);
});

/** The uses of a queue that a deposed leader must refuse, also before the queue's turn to end. */
const REFUSALS = {
  "assigns no job": ({ queue, last }) => {
    queue.setCapacity("worker", last, 2);
    assert.equal(last.jobs.length, 1);
  },
  "offers no job to a transient worker": ({ queue }) =>
    assert.equal(queue.transient.peek(1, 1_000), undefined),
  "settles no job": ({ queue, last }) => {
    const results = [{ ...last.jobs[0], outcome: "released" }];
    assert.throws(() => queue.settle("worker", results), NOT_LEADER);
  },
  "commits no outcome": ({ queue }) =>
    assert.rejects(
      queue.import([{ kind: "done", offset: 1, count: 1 }]),
      NOT_LEADER,
    ),
  "renews no lease": ({ queue }) =>
    assert.throws(() => queue.renew("worker"), NOT_LEADER),
  "accepts no worker": ({ queue }) => assert.rejects(join(queue), NOT_LEADER),
};

for (const [name, check] of Object.entries(REFUSALS)) {
  Deno.test(`leaderChanged() fences each queue at once, so that it ${name}`, async () => {
    await using f = await TopicFixture.create(2);
    const opened = await openQueues(f);
    opened.setLeading(false);
    assert.equal(f.queues.get(f.getRef(1)), undefined);
    await check(opened);
    assert.equal(opened.last.endCode, "not_leader");
  });
}

Deno.test("leaderChanged() ends the remaining queues when the node leads again", async () => {
  await using f = await TopicFixture.create(2);
  const { setLeading, queue, workers } = await openQueues(f);
  setLeading(false);
  setLeading(true);
  assert.equal(countEnded(workers), IDLE_QUEUE_COUNT + 1);
  const successor = f.open(1);
  await f.time.run(100);
  assert.notEqual(successor, queue);
  assert.ok(!successor.isEnded);
});

Deno.test("a limiter opens no queue after its leader has stepped down", async () => {
  await using f = await TopicFixture.create(2);
  await f.setLimits({ runningMax: 10 });
  const { setLeading, queue } = await openQueues(f);
  setLeading(false);
  queue.pump.admitsClaim(1);
  assert.equal(f.queues.get(f.getRef(1)), undefined);
});
