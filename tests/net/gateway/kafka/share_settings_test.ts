/**
 * Tests each setting of a share group against every way in which a delivery ends, and the
 * dead and waiting records that are in the group's store.
 */
import assert from "node:assert/strict";
import { withNotBefore } from "../../../../core/log/record/job_headers.ts";
import { encodeRecords } from "../../../../core/log/record/record.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { SHARE_FETCH } from "../../../../net/protocol/kafka/messages/share_records.ts";
import { encodeBatch } from "../../../../net/protocol/kafka/records/encode_batch.ts";
import { JobState } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { ConfigOperation } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { StoreSweeper } from "../../../../net/service/queues/store_sweeper.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { testBroker, valuesOf } from "./support/partition_world.ts";
import { format, Member, setUp } from "./support/share_member.ts";
import { testSingle } from "./support/single_broker.ts";
import { failOver } from "./support/transaction_helpers.ts";

const [ACCEPT, RELEASE, REJECT] = [1, 2, 3];
const LOCK_MS = 15_000;
const SHORT_LOCK = { "share.record.lock.duration.ms": `${LOCK_MS}` };
const QUEUE = { log: "a", queue: "kafka/g" };
const call = createTestCall();

/** The ways in which the delivery of the records 0 to `last` ends without a success. */
const ENDINGS = {
  "a release": async (member, last) => {
    assert.equal(await member.acknowledge([[0, last, RELEASE]]), 0);
  },
  "a close": async (member) => {
    assert.equal(await member.acknowledge([], { shareSessionEpoch: -1 }), 0);
  },
  "an expiry": ({ broker }) => broker.world.time.run(LOCK_MS + 1),
  "a change of leader": async ({ broker }) => (await failOver(broker)).broker,
};

/** Defines a test for each ending. `end` resolves to a new member on the current leader. */
function testEndings(name, test) {
  for (const [ending, act] of Object.entries(ENDINGS)) {
    const isCounted = ending !== "a change of leader";
    const end = async (member, last) =>
      new Member(await act(member, last) ?? member.broker, "z");
    (isCounted ? testSingle : testBroker)(
      `${name} after ${ending}`,
      (broker) => test(broker, { end, isCounted }),
    );
  }
}

function produce(broker, records) {
  const buffer = encodeRecords(records.map(({ key = "", ...record }) => ({
    ...record,
    key: new TextEncoder().encode(key),
    value: new Uint8Array(1),
  })));
  const batch = { baseOffset: 0, count: records.length, recordsStart: 0 };
  return broker.produce(
    "a",
    encodeBatch(
      { ...batch, buffer, appendTimeMs: 1 },
      { timestampType: "CreateTime" },
    ),
  );
}

/** Polls for up to `waitMs`, and returns the first delivery with the time that it took. */
async function poll(member, waitMs) {
  const { time } = member.broker.world;
  const startMs = time.monotonicMs();
  for (;;) {
    const response = await member.send(SHARE_FETCH, { maxWaitMs: 1_000 });
    const [ranges, elapsedMs] = [
      format(response),
      time.monotonicMs() - startMs,
    ];
    if (ranges.length > 0 || elapsedMs >= waitMs) {
      return { ranges, elapsedMs, response };
    }
  }
}

/** Deletes the records of topic "a" as retention does, which leaves stores alone. */
async function expireRecords(broker, offset) {
  const log = broker.node.replica.findLog("a");
  await broker.settled(log.trim(offset));
  assert.equal(log.lowestOffset, offset);
}

function getQueue({ group: { replica } }) {
  return replica.queues.get({
    logId: replica.logs.findId("a"),
    name: "kafka/g",
  });
}

testEndings("the backoff holds", async (broker, { end, isCounted }) => {
  const settings = { ...SHORT_LOCK, "proglog.retry.backoff.ms": "10000" };
  const [x] = await setUp(broker, 3, settings);
  assert.deepEqual((await poll(x, 0)).ranges, ["0-2/1"]);
  const { ranges, elapsedMs } = await poll(await end(x, 2), 20_000);
  // A new leader does not know of the delivery, so it does not count.
  assert.match(ranges[0], isCounted ? /\/2$/ : /^0-2\/1$/);
  assert.equal(elapsedMs >= 5_000, isCounted);
});

testEndings("the order of a key holds", async (broker, { end, isCounted }) => {
  const settings = { ...SHORT_LOCK, "proglog.order.by.key": "true" };
  const [x] = await setUp(broker, 0, settings);
  await produce(broker, [{ key: "k" }, { key: "k" }]);
  assert.deepEqual((await poll(x, 5_000)).ranges, ["0-0/1"]);
  const z = await end(x, 0);
  const { ranges, elapsedMs } = await poll(z, 60_000);
  assert.deepEqual(ranges, [isCounted ? "0-0/2" : "0-0/1"]);
  // The first member may work on the record until its lock expires.
  if (!isCounted) assert.ok(elapsedMs >= LOCK_MS - 2_000, `${elapsedMs}`);
  assert.equal(await z.acknowledge([[0, 0, ACCEPT]]), 0);
  assert.deepEqual((await poll(z, 5_000)).ranges, ["1-1/1"]);
});

testEndings("a delay holds", async (broker, { end, isCounted }) => {
  const settings = { ...SHORT_LOCK, "proglog.delays.enable": "true" };
  const [x] = await setUp(broker, 1, settings);
  const dueMs = broker.world.time.wallMs() + 70_000;
  await produce(broker, [{ headers: withNotBefore([], dueMs) }]);
  assert.deepEqual((await poll(x, 0)).ranges, ["0-0/1"]);
  const z = await end(x, 0);
  const again = isCounted ? "0-0/2" : "0-0/1";
  assert.deepEqual((await poll(z, 5_000)).ranges, [again]);
  assert.equal(await z.acknowledge([[0, 0, ACCEPT]]), 0);
  assert.deepEqual((await poll(z, 80_000)).ranges, ["1-1/1"]);
  assert.ok(broker.world.time.wallMs() >= dueMs);
});

testSingle(
  "turning delays off releases the records in the store",
  async (broker) => {
    const { time } = broker.world;
    const key = "proglog.delays.enable";
    const [x] = await setUp(broker, 1, { [key]: "true" });
    await produce(broker, [{
      headers: withNotBefore([], time.wallMs() + DAY_MS),
    }]);
    assert.deepEqual((await poll(x, 0)).ranges, ["0-0/1"]);
    assert.equal(await x.acknowledge([[0, 0, ACCEPT]]), 0);
    await time.until(() => getQueue(broker).store.summary.delayed === 1);
    const changes = [{ key, value: "false", operation: ConfigOperation.SET }];
    await broker.settled(
      broker.service.groupAdmin.configure(call, { name: "g", changes }),
    );
    assert.deepEqual((await poll(x, 5_000)).ranges, ["1-1/1"]);
  },
);

testSingle(
  "a group without delays releases the stored records of a queue that it adopts",
  async (broker) => {
    const { time } = broker.world;
    const [x] = await setUp(broker, 0, { "proglog.delays.enable": "false" });
    await produce(broker, [{
      headers: withNotBefore([], time.wallMs() + DAY_MS),
    }]);
    await broker.settled(broker.service.queues.takeJobs(call, {
      options: { ...QUEUE, offset: 0 },
      ...{ worker: "native", count: 1, waitMs: 0, leaseMs: 0, holding: [] },
    }));
    await time.until(() => getQueue(broker).store.summary.delayed === 1);
    assert.deepEqual((await poll(x, 5_000)).ranges, ["0-0/1"]);
  },
);

testSingle(
  "a share group was last active when it last made progress",
  async (broker) => {
    const { time } = broker.world;
    const [x] = await setUp(broker, 1);
    await poll(x, 0);
    await time.run(5_000);
    const beforeMs = Math.floor(time.wallMs());
    assert.equal(await x.acknowledge([[0, 0, ACCEPT]]), 0);
    const { activeMs } = await broker.settled(
      broker.service.groupAdmin.describe(call, { name: "g" }),
    );
    assert.ok(activeMs >= beforeMs, `${activeMs} < ${beforeMs}`);
  },
);

testEndings("the rate is reached but not exceeded", async (broker, { end }) => {
  const settings = { ...SHORT_LOCK, "proglog.rate.max": "50" };
  const [x] = await setUp(broker, 1_000, settings);
  const [first] = (await poll(x, 5_000)).ranges;
  const z = await end(x, Number(/-(\d+)/.exec(first)[1]));
  const { time } = broker.world;
  let count = 0;
  for (const endMs = time.monotonicMs() + 5_000; time.monotonicMs() < endMs;) {
    for (const range of await z.fetch({ maxWaitMs: 500 })) {
      const [from, last] = range.split(/\D/).map(Number);
      assert.equal(await z.acknowledge([[from, last, ACCEPT]]), 0);
      count += last - from + 1;
    }
    // The member works on each batch.
    await time.run(100);
  }
  assert.ok(count >= 200 && count <= 300, `${count} records in 5 s`);
});

testSingle("a waiting record outlives retention", async (broker) => {
  const [x] = await setUp(broker, 2, { "proglog.retry.backoff.ms": "200000" });
  await poll(x, 0);
  assert.equal(await x.acknowledge([[0, 1, ACCEPT, RELEASE]]), 0);
  await broker.world.time.until(() => getQueue(broker).finished.floor === 2);
  await expireRecords(broker, 2);
  const { ranges, response } = await poll(x, 400_000);
  assert.deepEqual(ranges, ["1-1/2"]);
  assert.deepEqual(valuesOf(response.responses[0].partitions[0].records), [
    "v1",
  ]);
  assert.equal(await x.acknowledge([[1, 1, ACCEPT]]), 0);
  assert.deepEqual((await poll(x, 2_000)).ranges, []);
});

testSingle(
  "the start offset does not pass a record that waits in the store",
  async (broker) => {
    const [x] = await setUp(broker, 3, {
      "proglog.retry.backoff.ms": "200000",
    });
    const describe = async () => {
      const request = { groupId: "g", topics: null };
      const [{ partitions: [{ startOffset, lag }] }] = await broker.settled(
        broker.service.shareOffsets.describe(call, request),
      );
      const { topics: [{ partitions }] } = await broker.settled(
        broker.service.groupAdmin.describe(call, { name: "g" }),
      );
      assert.equal(partitions[0].committedOffset, startOffset);
      return { startOffset, lag };
    };
    await poll(x, 0);
    assert.equal(await x.acknowledge([[0, 2, ACCEPT, RELEASE, ACCEPT]]), 0);
    await broker.world.time.until(() => getQueue(broker).finished.floor === 3);
    assert.deepEqual(await describe(), { startOffset: 1, lag: 1 });
    const cancel = {
      ...QUEUE,
      offsets: [1],
      ids: [],
      state: 0,
      reason: "",
      drop: true,
    };
    await broker.settled(broker.service.queues.discardJobs(call, cancel));
    assert.deepEqual(await describe(), { startOffset: 3, lag: 0 });
  },
);

testSingle(
  "a group reports the settings that its queue overrides, until they are set again",
  async (broker) => {
    const settings = {
      "proglog.order.by.key": "true",
      "proglog.rate.max": "10",
    };
    await setUp(broker, 1, settings).then(([x]) => poll(x, 0));
    const { queues, groupAdmin: groups } = broker.service;
    const listOverrides = async () => {
      const group = await broker.settled(groups.describe(call, { name: "g" }));
      return group.topics[0].overrides;
    };
    assert.deepEqual(await listOverrides(), {});
    await broker.settled(queues.put(call, {
      options: { ...QUEUE, byKey: false, attemptsMax: 36 },
      limits: { rateMax: 10, rateWindowMs: 20_000 },
      ...{ isTopic: true, finished: [], failed: [] },
    }));
    const attempts = { "share.delivery.count.limit": "36" };
    assert.deepEqual(await listOverrides(), {
      ...{ "proglog.order.by.key": "false", "proglog.rate.max": "0.5" },
      ...attempts,
    });
    const changes = Object.entries(settings).map(([key, value]) => ({
      key,
      value,
      operation: ConfigOperation.SET,
    }));
    await broker.settled(groups.configure(call, { name: "g", changes }));
    assert.deepEqual(await listOverrides(), attempts);
  },
);

testSingle(
  "a reset to the start does not drop a waiting record",
  async (broker) => {
    const [x] = await setUp(broker, 2, {
      "proglog.retry.backoff.ms": "200000",
    });
    await poll(x, 0);
    assert.equal(await x.acknowledge([[0, 1, RELEASE, ACCEPT]]), 0);
    await broker.world.time.until(() => getQueue(broker).finished.floor === 2);
    await expireRecords(broker, 1);
    // The session of the member that created the group expires.
    await broker.world.time.run(60_000);
    const reset = async (startOffset) => {
      const topics = [{
        name: "a",
        partitions: [{ partition: 0, startOffset }],
      }];
      const [{ partitions: [{ error }] }] = await broker.settled(
        broker.service.shareOffsets.alter(call, { groupId: "g", topics }),
      );
      return error;
    };
    assert.match((await reset(1)).message, /would drop 1 of its waiting jobs/);
    assert.equal(await reset(2), undefined);
  },
);

testSingle(
  "the dead records of a share group stay in its store",
  async (broker) => {
    const { service: { queues }, group, world: { time } } = broker;
    const send = (operation, request) =>
      broker.settled(
        queues[operation](call, { ...QUEUE, page: "", ...request }),
      );
    const change = (operation, offsets) =>
      send(operation, { offsets, ids: [], state: JobState.DEAD, reason: "" });
    const listDead = async () =>
      (await send("listJobs", { state: JobState.DEAD, limit: 0 })).jobs
        .map(({ offset }) => offset);
    const [x] = await setUp(broker, 5);
    const reject = async (first, last, deadCount) => {
      assert.equal(await x.acknowledge([[first, last, REJECT]]), 0);
      await time.until(() => getQueue(broker).store.summary.dead === deadCount);
    };
    await poll(x, 0);
    await reject(0, 4, 5);
    assert.deepEqual(await listDead(), [0, 1, 2, 3, 4]);
    const job = await send("getJob", { offset: 1, id: "", waitMs: 0 });
    assert.equal(job.state, JobState.DEAD);
    assert.match(job.reason, /rejected/);
    assert.equal(new TextDecoder().decode(job.record.value), "v1");

    await change("retryJobs", [1]);
    assert.deepEqual((await poll(x, 5_000)).ranges, ["1-1/1"]);
    assert.equal(await x.acknowledge([[1, 1, ACCEPT]]), 0);
    await change("discardJobs", [2]);
    assert.deepEqual(await listDead(), [0, 3, 4]);

    let page = "";
    do page = (await send("requeueLetters", { page })).nextPage; while (
      page !== ""
    );
    assert.deepEqual((await poll(x, 5_000)).ranges, ["0-0/1", "3-4/1"]);
    assert.deepEqual(await listDead(), []);
    await reject(0, 0, 1);
    await reject(3, 4, 3);

    // These jobs have died with a copy of their record, which outlasts the topic's.
    await expireRecords(broker, 4);
    const sweeper = new StoreSweeper(group, assert.ifError);
    await time.run(20_000);
    assert.deepEqual(await listDead(), [0, 3, 4]);
    const kept = await send("getJob", { offset: 3, id: "", waitMs: 0 });
    assert.equal(kept.state, JobState.DEAD);
    assert.equal(new TextDecoder().decode(kept.record.value), "v3");
    assert.equal((await change("retryJobs", [3])).changed.length, 1);
    time.stepWallClock(31 * DAY_MS);
    await time.run(20_000);
    assert.deepEqual(
      await listDead(),
      [0, 4],
      "a jump of the clock is ignored",
    );
    group.replica.expiryClock.nowMs = () => time.wallMs();
    await time.until(() => getQueue(broker).store.summary.dead === 1, 60_000);
    assert.deepEqual(await listDead(), [4]);
    sweeper.stop();
    assert.equal(group.replica.logs.findId("a.dead"), undefined);
    assert.equal(broker.node.replica.findLog("a").endOffset, 5);
  },
);

testSingle(
  "a job that succeeds at a later delivery keeps its attempts",
  async (broker) => {
    const [x] = await setUp(broker, 3);
    // A topic has a ledger once one of its jobs has an ID.
    const { ledgers, replica } = broker.group;
    await broker.settled(ledgers.create(replica.logs.findId("a")));
    for (const released of [[1, 2], [2, 2]]) {
      await poll(x, 5_000);
      const accepted = released[0] - 1;
      const acks = [[accepted, accepted, ACCEPT], [...released, RELEASE]];
      assert.equal(await x.acknowledge(acks), 0);
    }
    await poll(x, 5_000);
    assert.equal(await x.acknowledge([[2, 2, ACCEPT]]), 0);
    for (const offset of [0, 1, 2]) {
      const request = { ...QUEUE, offset, id: "", waitMs: 0 };
      const job = await broker.settled(
        broker.service.queues.getJob(call, request),
      );
      assert.deepEqual([job.state, job.attempts], [JobState.DONE, offset]);
    }
  },
);

testSingle(
  "a member counts as a worker between two of its fetches",
  async (broker) => {
    const [x] = await setUp(broker, 0);
    await poll(x, 0);
    const countWorkers = () =>
      broker.group.consumers.queues.get(getQueue(broker)).workerCount;
    assert.equal(countWorkers(), 1);
    await broker.world.time.run(5_000);
    assert.equal(countWorkers(), 0);
    await poll(x, 0);
    assert.equal(await x.acknowledge([], { shareSessionEpoch: -1 }), 0);
    assert.equal(countWorkers(), 0);
  },
);

testSingle(
  "a record with an unreadable due time is dead in a group with delays",
  async (broker) => {
    const [x] = await setUp(broker, 0, { "proglog.delays.enable": "true" });
    const value = new TextEncoder().encode("31.01.2099");
    const headers = [{ name: "proglog-not-before", value }];
    await produce(broker, [{ headers }, {}]);
    assert.deepEqual((await poll(x, 5_000)).ranges, ["1-1/1"]);
    await broker.world.time.until(() =>
      getQueue(broker).store.summary.dead === 1
    );
  },
);
