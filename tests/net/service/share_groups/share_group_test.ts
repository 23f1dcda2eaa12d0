/** Tests the members, offsets and access rules of share groups on a simulated cluster. */
import assert from "node:assert/strict";
import { getFreeBytes } from "../../../../core/node_budget.ts";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../../core/errors.ts";
import { CONSUMER_GROUP_HEARTBEAT } from "../../../../net/protocol/kafka/messages/consumer_groups.ts";
import * as groups from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import * as share from "../../../../net/protocol/kafka/messages/share_groups.ts";
import * as topicApis from "../../../../net/protocol/kafka/messages/topics.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { expireGroups } from "../../../../net/service/kafka/consumer_groups/deletions.ts";
import {
  readGroupSettings,
} from "../../../../net/service/kafka/consumer_groups/group_settings.ts";
import { saveGeneration } from "../../../../net/service/kafka/consumer_groups/group_store.ts";
import { callAs, put } from "../access/changes.ts";
import { setGrants } from "../access/grants.ts";
import { run, startCluster, toJoin, withTopic } from "../access/operation.ts";
import { createPolicy, POLICIES } from "../access/permissions.ts";
import { kafka, rpc } from "../access/requests.ts";

const groupId = "g";
const QUEUE = { log: "orders", queue: "kafka/g" };
const PUT_QUEUE = rpc(Queues.method.putQueue, { options: QUEUE });
const DELETE_GROUP = kafka(groups.DELETE_GROUPS, { groupIds: [groupId] });
const COMMIT = kafka(OFFSET_COMMIT, {
  groupId,
  topics: [{ name: "orders", partitions: [{ committedOffset: 1 }] }],
});

function heartbeat(fields = {}) {
  return kafka(share.SHARE_GROUP_HEARTBEAT, {
    groupId,
    memberId: "a",
    subscribedTopicNames: "memberEpoch" in fields ? null : ["orders"],
    ...fields,
  });
}

function alter(startOffset, name = "orders", partition = 0) {
  return kafka(share.ALTER_SHARE_GROUP_OFFSETS, {
    groupId,
    topics: [{ name, partitions: [{ partition, startOffset }] }],
  });
}

/** Sends a request as "alice", and returns its status. */
async function send(cluster, { forms: [form] }) {
  return (await cluster.settled(form.send(cluster.leader, "alice"))).status;
}

async function call(cluster, request) {
  const body = await run(cluster, request, "alice");
  return request.route.startsWith("Kafka") ? JSON.parse(body) : undefined;
}

/** Returns the start offset and the lag of each partition, by topic. */
async function readOffsets(cluster) {
  const { groups: [{ topics }] } = await call(
    cluster,
    kafka(share.DESCRIBE_SHARE_GROUP_OFFSETS, {
      groups: [{ groupId, topics: null }],
    }),
  );
  return Object.fromEntries(topics.map(({ name, partitions }) => [
    name,
    partitions.map(({ startOffset, lag }) => [startOffset, lag]),
  ]));
}

function countMembers(cluster) {
  return cluster.leader.group.coordinator.describe(groupId).members.length;
}

Deno.test("a share member's assignment follows topics and permissions", async () => {
  const cluster = await startCluster();
  let memberEpoch = 0;
  const beat = async (fields = {}) => {
    const response = await call(cluster, heartbeat({ memberEpoch, ...fields }));
    ({ memberEpoch } = response);
    return response.assignment?.topicPartitions.map((it) => it.partitions);
  };
  const subscribedTopicNames = ["orders-topic", "orders", "orders"];
  assert.deepEqual(await beat({ subscribedTopicNames }), [[0]]);
  assert.equal(await beat(), undefined);
  const previous = { memberEpoch };
  await withTopic(cluster);
  assert.deepEqual(await beat(), [[0], [0, 1]]);
  // The response was lost, and so was the next one.
  const topics = [{ name: "orders-topic", count: 3 }];
  await run(cluster, kafka(topicApis.CREATE_PARTITIONS, { topics }));
  assert.deepEqual(await beat(previous), [[0], [0, 1, 2]]);
  assert.deepEqual(await beat(previous), [[0], [0, 1, 2]]);
  const future = heartbeat({ memberEpoch: memberEpoch + 1 });
  assert.equal(await send(cluster, future), "FENCED_MEMBER_EPOCH");
  cluster.setPolicy(await createPolicy(["consume"], ["orders-topic"]));
  assert.deepEqual(await beat(), [[0, 1, 2]]);
  assert.equal(await send(cluster, heartbeat()), "TOPIC_AUTHORIZATION_FAILED");
  await run(cluster, kafka(topicApis.DELETE_TOPICS, { topics }));
  assert.deepEqual(await beat(), []);
  await cluster.stop();
});

Deno.test("share members end with their session or the term, and their group stays", async () => {
  const cluster = await startCluster();
  const joins = ["a", "b"].map((memberId) =>
    heartbeat({ memberId }).forms[0].send(cluster.leader, "alice")
  );
  const results = await cluster.settled(Promise.all(joins));
  assert.deepEqual(results.map(({ status }) => status), ["OK", "OK"]);
  const { group: former } = cluster.leader;
  await cluster.withDeposedLeader(() => Promise.resolve());
  const { nodeBudget: budget } = former;
  assert.equal(
    getFreeBytes(budget, "fetch_sessions"),
    budget.limits.fetch_sessions,
  );
  const stale = heartbeat({ memberEpoch: 2 });
  assert.equal(await send(cluster, stale), "UNKNOWN_MEMBER_ID");
  assert.ok((await call(cluster, heartbeat())).assignment);
  await cluster.world.time.run(44_000);
  assert.equal(countMembers(cluster), 1);
  await cluster.world.time.run(2_000);
  assert.equal(countMembers(cluster), 0);
  const { group } = cluster.leader;
  group.replica.expiryClock.nowMs = () => group.clock.wallMs() + 1e11;
  assert.deepEqual(await cluster.settled(expireGroups(group)), []);
  await cluster.stop();
});

Deno.test("share members are refused when their memory pool is full", async () => {
  const cluster = await startCluster();
  const { nodeBudget } = cluster.leader.group;
  const { memberEpoch } = await call(cluster, heartbeat());
  nodeBudget.track("fetch_sessions", () => nodeBudget.limits.fetch_sessions);
  const second = heartbeat({ memberId: "b" });
  assert.equal(await send(cluster, second), "GROUP_MAX_SIZE_REACHED");
  assert.equal(await send(cluster, heartbeat({ memberEpoch })), "OK");
  await cluster.stop();
});

for (
  const [name, request] of Object.entries({
    "a commit": COMMIT,
    "a classic join": kafka(groups.JOIN_GROUP, toJoin(groupId), {
      versionMax: 3,
    }),
    "a consumer's join": kafka(CONSUMER_GROUP_HEARTBEAT, {
      groupId,
      memberId: "m",
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: ["orders"],
      topicPartitions: [],
    }),
  })
) {
  Deno.test(`of a share member and ${name} that race for an ID, exactly one succeeds`, async () => {
    for (const racers of [[heartbeat(), request], [request, heartbeat()]]) {
      const cluster = await startCluster();
      const results = await cluster.settled(Promise.all(
        racers.map(({ forms }) => forms[0].send(cluster.leader, "alice")),
      ));
      const loser = results.findIndex(({ status }) => status !== "OK");
      assert.equal(results[1 - loser].status, "OK");
      assert.match(
        await send(cluster, racers[loser]),
        /GROUP_ID_NOT_FOUND|INCONSISTENT_GROUP_PROTOCOL/,
      );
      await cluster.stop();
    }
  });
}

Deno.test("the replicated state keeps the type of a share group, also in a restore", async () => {
  const cluster = await startCluster();
  await call(cluster, heartbeat());
  const { group } = cluster.leader;
  const { consumerGroups } = group.replica;
  const stored = consumerGroups.get(groupId);
  const generation = { ...stored.generation, leaderId: "" };
  await assert.rejects(
    cluster.settled(saveGeneration(group, { groupId, owner: "", generation })),
    /another type/,
  );
  const commits = [{ group: stored, offsets: [] }];
  assert.equal(consumerGroups.checkCommits(commits), "group_taken");
  consumerGroups.prepareRestore();
  assert.ok(group.coordinator.isShareGroup(groupId));
  await cluster.stop();
});

Deno.test("the offsets of a share group change only while it has no members", async () => {
  const cluster = await startCluster(withTopic);
  await call(cluster, alter(1));
  await call(cluster, alter(0, "orders-topic", 1));
  await call(
    cluster,
    rpc(Queues.method.discardJobs, { ...QUEUE, offsets: [2] }),
  );
  await cluster.world.time.run(1_000);
  const offsets = { orders: [[1, 1]], "orders-topic": [[-1, -1], [0, 0]] };
  assert.deepEqual(await readOffsets(cluster), offsets);
  await call(cluster, heartbeat());
  const deletion = kafka(share.DELETE_SHARE_GROUP_OFFSETS, {
    groupId,
    topics: [{ name: "orders-topic" }],
  });
  for (const request of [alter(0), deletion, DELETE_GROUP]) {
    assert.equal(await send(cluster, request), "NON_EMPTY_GROUP");
  }
  const cursor = { log: "orders", name: "kafka/g" };
  for (
    const method of [Consumers.method.reset, Consumers.method.deleteCursor]
  ) {
    assert.notEqual(await send(cluster, rpc(method, cursor)), "OK");
  }
  assert.deepEqual(await readOffsets(cluster), offsets);
  await call(cluster, heartbeat({ memberEpoch: -1 }));
  assert.equal(await send(cluster, alter(4)), "OFFSET_OUT_OF_RANGE");
  await call(cluster, alter(0));
  await call(cluster, deletion);
  assert.deepEqual(await readOffsets(cluster), { orders: [[0, 3]] });
  await call(cluster, alter(-1));
  assert.deepEqual(await readOffsets(cluster), {});
  await cluster.stop();
});

Deno.test("the deletion of a share group excludes joins, and a repeat completes it", async () => {
  const cluster = await startCluster();
  await call(cluster, alter(1));
  const configs = [{ name: "share.delivery.count.limit", value: "3" }];
  const resources = [{ resourceType: 32, resourceName: groupId, configs }];
  await call(
    cluster,
    kafka(topicApis.INCREMENTAL_ALTER_CONFIGS, { resources }),
  );
  const { replica, coordinator } = cluster.leader.group;
  const execute = replica.execute;
  replica.execute = function (...args) {
    assert.throws(() => coordinator.shareMembers.checkUnlocked(groupId));
    if (replica.queues.size > 0) return execute.apply(this, args);
    return Promise.reject(new ProglogError("unavailable", "The leader failed"));
  };
  assert.equal(await send(cluster, DELETE_GROUP), "NOT_COORDINATOR");
  replica.execute = execute;
  await call(cluster, DELETE_GROUP);
  assert.equal(replica.consumerGroups.size + replica.queues.size, 0);
  assert.equal(readGroupSettings(replica, groupId).deliveryMax, 3);
  await call(cluster, COMMIT);
  await cluster.stop();
});

Deno.test("a share group adopts the queue of another subject only with a grant", async () => {
  const cluster = await startCluster();
  cluster.setPolicy(POLICIES[0]);
  const reader = "allow alice consume:orders";
  await setGrants(cluster, reader);
  await call(cluster, PUT_QUEUE);
  // The creator of the queue could not use the group, and its owner could delete the queue.
  const { service } = cluster.leader;
  await setGrants(cluster, reader, "allow carol consume:orders");
  const join = () =>
    cluster.settled(service.membership.shareHeartbeat(callAs("carol"), {
      ...{ groupId, memberId: "c", memberEpoch: 0, clientId: "" },
      topicNames: ["orders"],
    }));
  await assert.rejects(join(), /another user has created a queue/);
  await setGrants(
    cluster,
    `${reader} consume:group:g`,
    "allow carol consume:orders",
  );
  assert.equal((await join()).ok, true);
  assert.equal(await send(cluster, PUT_QUEUE), "OK");
  await setGrants(cluster, reader);
  assert.equal(await send(cluster, PUT_QUEUE), "PERMISSION_DENIED");
  await cluster.stop();
});

Deno.test('with "grants-only", the grant on a share group covers its queue before and after the first join', async () => {
  const cluster = await startCluster();
  cluster.setPolicy(POLICIES[0]);
  await setGrants(
    cluster,
    "allow bob all:cluster",
    "allow alice consume:orders",
  );
  await cluster.settled(cluster.leader.service.access.change(callAs("bob"), {
    changes: [put(GRANTS_ONLY)],
  }));
  assert.equal(await send(cluster, PUT_QUEUE), "PERMISSION_DENIED");
  await setGrants(cluster, "allow alice consume:orders consume:group:g");
  for (const request of [PUT_QUEUE, PUT_QUEUE, heartbeat(), PUT_QUEUE]) {
    assert.equal(await send(cluster, request), "OK");
  }
  await cluster.stop();
});
