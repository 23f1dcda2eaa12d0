// Tests of `proglog groups set`, and of a share group as a work queue.

import assert from "node:assert/strict";
import { SHARE_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/share_groups.ts";
import {
  SHARE_ACKNOWLEDGE,
  SHARE_FETCH,
} from "../../../../net/protocol/kafka/messages/share_records.ts";
import { until } from "../../../e2e/support/process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

const [ACCEPT, RELEASE, REJECT] = [1, 2, 3];
const HOUR_MS = 3_600_000;

/** Joins the group that has the name of a topic with one partition. */
async function join(kafka, groupId) {
  const member = { groupId, memberId: "m" };
  const { assignment } = await kafka.request(SHARE_GROUP_HEARTBEAT, 1, {
    ...member,
    subscribedTopicNames: [groupId],
  });
  const [{ topicId }] = assignment.topicPartitions;
  let epoch = 0;
  const send = async (api, fields, acknowledgementBatches = []) => {
    const response = await kafka.request(api, 2, {
      ...{ ...member, ...fields, shareSessionEpoch: epoch++ },
      topics: [{ topicId, partitions: [{ acknowledgementBatches }] }],
    });
    const partition = response.responses[0]?.partitions[0];
    assert.equal(response.errorCode || partition?.errorCode || 0, 0);
    return partition;
  };
  return {
    /** Waits for records, and returns their offsets. */
    async fetch(maxWaitMs = 30_000) {
      const limits = { minBytes: 1, maxBytes: 1e6, maxRecords: 10 };
      const fields = { ...limits, maxWaitMs, batchSize: 10 };
      const { acquiredRecords = [] } = await send(SHARE_FETCH, fields) ?? {};
      return acquiredRecords.flatMap(({ firstOffset, lastOffset }) =>
        Array.from(
          { length: lastOffset - firstOffset + 1 },
          (_, index) => firstOffset + index,
        )
      );
    },
    acknowledge: (offset, type) =>
      send(SHARE_ACKNOWLEDGE, {}, [
        { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [type] },
      ]),
  };
}

Deno.test("a share group is a work queue", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
    httpAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const { client } = cluster;
  const run = async (line) => {
    const result = await cluster.run(line.split(" "));
    assert.equal(result.code, 0, result.err);
    return result;
  };
  /** Returns a member of a new group, and a native producer for its queue. */
  const start = async (name, setting) => {
    await client.topics.create(name);
    if (setting) await run(`groups set ${name} ${setting}`);
    const member = await join(kafka, name);
    assert.deepEqual(await member.fetch(0), []);
    return { member, jobs: client.queue(name, { queue: `kafka/${name}` }) };
  };

  await t.step("groups set changes, shows and restores settings", async () => {
    await start("shown");
    const set = "groups set shown proglog.rate.max";
    assert.match((await run(`${set}=5 --dry-run`)).out, /would change/);
    assert.equal((await client.groups.describe("shown")).configs, undefined);
    assert.match((await run(`${set}=5`)).out, /proglog.rate.max +5\n/);
    const { out } = await run("groups describe shown");
    assert.match(out, /proglog.rate.max +5\n/);
    assert.deepEqual(JSON.parse((await run(`${set}= --json`)).out).configs, {});
    await assert.rejects(
      client.groups.set("shown", { "proglog.rate.max": "-1" }),
      /expected a whole number/,
    );
  });

  await t.step("groups describe lists what the queue overrides", async () => {
    await start("changed");
    await run("queues set changed --queue kafka/changed --max-attempts 9");
    assert.match(
      (await run("groups describe changed")).out,
      /OVERRIDDEN BY ITS QUEUE.*\nchanged +share.delivery.count.limit +9\n/,
    );
  });

  await t.step("an operator sees it and retries its dead record", async () => {
    const { member, jobs } = await start("mail");
    await jobs.addBulk([{ data: 1 }, { data: 2 }]);
    assert.deepEqual(await member.fetch(), [0, 1]);
    await member.acknowledge(0, REJECT);
    await until(
      "the dead record is listed",
      async () => /rejected/.test((await run("queues failures mail")).out),
    );
    const listed = JSON.parse((await run("queues --topic mail --json")).out);
    const [{ queue, running }] = listed.queues;
    assert.deepEqual([queue, running], ["kafka/mail", 1]);
    assert.match((await run("queues jobs mail")).out, /\n1 .* running /);
    const url = `http://127.0.0.1:${cluster.httpPort}/metrics`;
    const metrics = await (await fetch(url)).text();
    assert.match(metrics, /queue_running_jobs\{.*kafka\/mail.*\} 1\n/);
    assert.match(metrics, /queue_dead_jobs_total\{.*kafka\/mail.*\} 1\n/);
    await run("queues retry mail 0");
    assert.deepEqual(await member.fetch(), [0]);
  });

  await t.step("a queue of a native client keeps its settings", async () => {
    const jobs = client.queue("native", { queue: "kafka/native" });
    await jobs.add("later", { delayMs: HOUR_MS });
    const id = await jobs.add("now", { id: "order-42" });
    const member = await join(kafka, "native");
    assert.deepEqual(await member.fetch(), [1]);
    assert.equal((await jobs.get(id)).state, "running");
    await member.acknowledge(1, ACCEPT);
    assert.equal((await jobs.get(id)).state, "done");
  });

  await t.step(
    "a queue of a native client takes earlier settings",
    async () => {
      await run("groups set early proglog.order.by.key=true");
      const jobs = client.queue("early", { queue: "kafka/early" });
      await jobs.addBulk(["a", "b", "a"].map((key) => ({ key, data: key })));
      await jobs.add("later", { delayMs: HOUR_MS });
      const member = await join(kafka, "early");
      assert.deepEqual(await member.fetch(), [0, 1]);
    },
  );

  await t.step("proglog.retry.backoff.ms delays a released job", async () => {
    const { member, jobs } = await start("backoff");
    await jobs.add(1);
    await member.fetch();
    await member.acknowledge(0, RELEASE);
    assert.deepEqual(await member.fetch(), [0]);
    await run(`groups set backoff proglog.retry.backoff.ms=${HOUR_MS}`);
    await member.acknowledge(0, RELEASE);
    await jobs.add(2);
    assert.deepEqual(await member.fetch(), [1]);
  });

  await t.step("proglog.delays.enable holds back a delayed job", async () => {
    const { member, jobs } = await start("late", "proglog.delays.enable=true");
    await jobs.addBulk([{ data: 1, delayMs: HOUR_MS }, { data: 2 }]);
    assert.deepEqual(await member.fetch(), [1]);
    await member.acknowledge(1, ACCEPT);
    await run("groups set late proglog.delays.enable=");
    assert.deepEqual(await member.fetch(), [0]);
  });

  await t.step("a delay is refused if no queue would apply it", async () => {
    const { jobs } = await start("prompt");
    await assert.rejects(jobs.add(1, { delayMs: HOUR_MS }), /ignores delays/);
    const delayed = { log: "prompt", delayMs: HOUR_MS };
    await assert.rejects(client.produce("x", delayed), /ignores delays/);
    const line = "produce --topic prompt --delay 1h x";
    const { code, err } = await cluster.run(line.split(" "));
    assert.equal(code, 1);
    assert.match(err, /share group "prompt" ignores delays/);
    assert.deepEqual(await cluster.values("prompt"), []);
    await client.queue("prompt").open();
    assert.match((await run(line)).err, /gets the records at once/);
  });

  await t.step("proglog.order.by.key locks one job of a key", async () => {
    const { member, jobs } = await start("keys", "proglog.order.by.key=true");
    await jobs.addBulk(["a", "b", "a"].map((key) => ({ key, data: key })));
    assert.deepEqual(await member.fetch(), [0, 1]);
    assert.deepEqual(await member.fetch(0), []);
    await member.acknowledge(0, ACCEPT);
    assert.deepEqual(await member.fetch(), [2]);
  });

  await t.step("proglog.rate.max spreads the deliveries", async () => {
    const { member, jobs } = await start("rate", "proglog.rate.max=1");
    await jobs.addBulk([1, 2, 3].map((data) => ({ data })));
    assert.deepEqual(await member.fetch(), [0]);
    assert.deepEqual(await member.fetch(), [1]);
    await run("groups set rate proglog.rate.max=");
    assert.deepEqual(await member.fetch(), [2]);
  });
});

Deno.test("a share group still ignores delays after the restore of its topic", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("topics create pay");
  {
    await using kafka = await KafkaClient.connect(cluster.kafkaPort);
    assert.deepEqual(await (await join(kafka, "pay")).fetch(0), []);
  }
  const delayed = { log: "pay", delayMs: HOUR_MS, expectNextOffset: 0 };
  await cluster.client.produce("a", delayed);
  await run(`backup take ${cluster.directory}/f`);
  await run("topics delete pay --yes");
  await run(`backup restore ${cluster.directory}/f --topic pay`);
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  assert.deepEqual(await (await join(kafka, "pay")).fetch(5_000), [0]);
  assert.doesNotMatch(await run("groups describe pay"), /OVERRIDDEN/);
});

Deno.test("the plan of a deletion counts the dead jobs of a share group", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("topics create pay");
  await run("produce --topic pay a");
  await run("groups set pay share.auto.offset.reset=earliest");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const member = await join(kafka, "pay");
  assert.deepEqual(await member.fetch(), [0]);
  await member.acknowledge(0, REJECT);
  await until(
    "the dead record is listed",
    async () => /rejected/.test(await run("queues failures pay")),
  );
  const leave = { groupId: "pay", memberId: "m", memberEpoch: -1 };
  await kafka.request(SHARE_GROUP_HEARTBEAT, 1, leave);
  const deletions = [
    "topics delete pay",
    "groups delete kafka/pay --kind queue --topic pay",
  ];
  for (const line of deletions) {
    assert.match(await run(`${line} --dry-run`), /this deletes 1 dead job,/);
  }
});

Deno.test("the commands of groups treat a share group as its queues", async (t) => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  const run = async (line: string): Promise<string> => {
    const { code, out, err } = await cluster.run(line.split(" "));
    assert.equal(code, 0, err);
    return out;
  };
  await run("topics create pay");
  await run("produce --topic pay a b c d");
  await run("groups set pay share.auto.offset.reset=earliest");
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const member = await join(kafka, "pay");
  assert.deepEqual(await member.fetch(), [0, 1, 2, 3]);
  await member.acknowledge(0, REJECT);
  await member.acknowledge(2, ACCEPT);
  await until(
    "the dead record is listed",
    async () => /rejected/.test(await run("queues failures pay")),
  );
  assert.doesNotMatch(await run("groups delete --prefix p --dry-run"), /job/);
  const leave = { groupId: "pay", memberId: "m", memberEpoch: -1 };
  await kafka.request(SHARE_GROUP_HEARTBEAT, 1, leave);

  await t.step("groups delete counts the open and dead jobs", async () => {
    const out = await run("groups delete pay --dry-run");
    assert.match(out, /this drops 2 open jobs,/);
    assert.match(out, /this deletes 1 dead job,/);
    const json = JSON.parse(await run("groups delete pay --dry-run --json"));
    assert.deepEqual([json.open_count, json.dead_count], [2, 1]);
  });

  await t.step("groups shows that the queue is paused", async () => {
    await run("queues pause pay");
    assert.match(await run("groups"), /pay +share group +pay +Paused /);
    assert.match(await run("groups --prefix p"), / Paused /);
    assert.match(await run("groups describe pay"), /state +Paused/);
    const [group] = JSON.parse(await run("groups --json")).groups;
    assert.deepEqual([group.state, group.pause_state], ["Empty", "Paused"]);
    await run("queues resume pay");
    assert.doesNotMatch(await run("groups"), /Paused/);
  });

  await t.step("a rejected reset names a command that works", async () => {
    for (const scope of ["", " --topic pay"]) {
      const line = `groups reset pay --to earliest --yes${scope}`;
      const { code, err } = await cluster.run(line.split(" "));
      assert.notEqual(code, 0);
      const [, remedy] = /`proglog (groups reset .*)`/.exec(err)!;
      await run(
        `${remedy} --yes`.replace("TOPIC", "pay")
          .replace("POSITION", "earliest"),
      );
    }
    assert.equal((await cluster.client.groups.describe("pay")).lag.records, 4);
  });
});
