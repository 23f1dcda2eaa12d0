/** Tests the work on jobs that a leader must postpone until it has raised the feature level. */
import assert from "node:assert/strict";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import { countWaitingJobs } from "../../../../core/cluster/queues/store_state.ts";
import { QUEUES } from "../../../../core/cluster/section_tags.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { DAY_MS } from "../../../../core/timing/time.ts";
import { ScheduleTimer } from "../../../../net/service/schedules/schedule_timer.ts";
import { encodeValues } from "../../../core/replica/support/replica_world.ts";
import { MixedGroup, NEW } from "../../../core/replica/upgrade/mixed_group.ts";
import { AccessCluster } from "../access/cluster.ts";
import { TopicFixture } from "../topic_records/topic_fixture.ts";

const IDS = ["a", "b", "c"];
const KEYED = { log: "keyed", idempotencyKey: "k" };

function findQueue({ logs, queues }, topic) {
  return queues.get({ logId: logs.findId(topic), name: "workers" });
}

/** Leaves a schedule, a key, a delayed job, an unwritten letter and an unpublished write. */
async function leaveWork({ client, cluster }) {
  await client.queue("ticks").schedule("tick", { everyMs: 1_000, data: 0 });
  await client.produce("a", KEYED);
  await client.queue("delayed").add(0, { delayMs: DAY_MS });
  await client.queue("failing").add(0);
  const { group } = cluster.leader;
  const { replica } = group;
  group.consumers.queues.close();
  const { logId, name, epoch } = findQueue(replica, "failing");
  const outcomes = [{ kind: "dead", offset: 0, attempts: 1, reason: "no" }];
  const bytes = encodeQueueCommand({
    kind: "settle",
    logId,
    name,
    epoch,
    outcomes,
  });
  await replica.execute({ section: QUEUES, bytes });
  for (const id of IDS) {
    cluster.node(id).group.replica.atomicWriter.publish = () => false;
  }
  const records = encodeValues(["decided"]);
  await replica.atomicWriter.execute({
    kind: "write",
    producerId: 0n,
    sequence: 0,
    checksum: 0,
    appends: [{ position: 0, logId: DEFAULT_LOG_ID, count: 1, records }],
    commits: [],
    jobs: [],
  });
}

/** Returns which kinds of work a leader has done. */
function observe(replica) {
  const hasRecords = (log) =>
    (replica.logs.nextOffset(replica.logs.findId(log)) ?? 0) > 0;
  return {
    schedule: hasRecords("ticks"),
    letter: hasRecords("failing.dead"),
    publication: hasRecords("default"),
    move: countWaitingJobs(findQueue(replica, "delayed").store.summary) > 0,
  };
}

Deno.test("a leader starts its work on jobs when it raises the feature level within its term", async () => {
  const { group, world } = await MixedGroup.start(IDS, {
    segmentBytesMax: 1_000_000,
  });
  const before = new TopicFixture(AccessCluster.serve(world));
  await before.cluster.settled(leaveWork(before));
  await before.client.close();
  await before.cluster.stop();

  for (const id of IDS) await group.open(id, NEW);
  // The leader waits for as long as it does not know the releases of the others.
  const announced = [...group.announced];
  group.announced.clear();
  const { client, cluster } = new TopicFixture(AccessCluster.serve(world));
  await world.leader();
  const { replica } = cluster.leader.group;
  const { term } = replica;
  const timer = new ScheduleTimer(cluster.leader.group, assert.ifError);
  const worker = client.work({
    log: "delayed",
    queue: "workers",
    onWarning() {},
  });
  const working = worker.run(() => assert.fail("The job is not due"));
  const duplicate = client.produce("a", KEYED);
  try {
    await world.time.run(4_000);
    assert.equal(replica.upgrade.error.details.kind, "upgrade_pending");
    const all = (isDone) => ({
      schedule: isDone,
      letter: isDone,
      publication: isDone,
      move: isDone,
    });
    assert.deepEqual(observe(replica), all(false));
    assert.equal(
      (await cluster.settled(Array.fromAsync(client.queues.list()))).length,
      3,
    );

    for (const [id, member] of announced) group.announced.set(id, member);
    await world.time.run(7_000);
    assert.deepEqual(observe(replica), all(true));
    assert.equal((await cluster.settled(duplicate)).duplicate, true);
    assert.deepEqual([replica.isLeader, replica.term], [true, term]);
  } finally {
    timer.stop();
    await cluster.settled(Promise.all([worker.close(), working]));
    await client.close();
    await cluster.stop();
  }
});
