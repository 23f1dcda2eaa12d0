/** Tests roles and reserved names. access/operations_test.ts covers grants on every route. */
import assert from "node:assert/strict";
import { MODEL_TEMPLATE } from "../../../../certs/acl_templates.ts";
import {
  REQUEUE_CURSOR,
  RESOLVED_QUEUE,
} from "../../../../core/cluster/queues/dead_letter_log.ts";
import { Authorizer } from "../../../../net/auth/authorizer.ts";
import {
  DESCRIBE_GROUPS,
  JOIN_GROUP,
} from "../../../../net/protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../../net/protocol/kafka/messages/offsets.ts";
import {
  CREATE_PARTITIONS,
  CREATE_TOPICS,
  DESCRIBE_CONFIGS,
} from "../../../../net/protocol/kafka/messages/topics.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Groups } from "../../../../net/rpc/gen/proglog/v1/groups_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { toCursorName } from "../../../../net/group_cursor_names.ts";
import type { AccessCluster } from "./cluster.ts";
import {
  run,
  startCluster,
  toJoin,
  withCursors,
  withGroups,
  withQueues,
  withTopic,
} from "./operation.ts";
import { kafka, type Request, rpc } from "./requests.ts";

const log = "orders";

/** Sets a policy in which "alice" has the role "shop", which reads "orders*". */
async function setRules(
  cluster: AccessCluster,
  ...rules: string[]
): Promise<void> {
  const policy = [
    "p, bob, *, *",
    "g, alice, shop",
    "p, shop, orders*, consume",
    ...rules,
  ].join("\n");
  const authorizer = await Authorizer.create({ model: MODEL_TEMPLATE, policy });
  cluster.setPolicy({ name: policy, grants: [], authorizer });
}

/** Checks that "alice" is denied every form of each request, and changes nothing. */
async function assertDenied(
  cluster: AccessCluster,
  ...requests: Request[]
): Promise<void> {
  const before = await cluster.observe();
  for (const { route, forms } of requests) {
    for (const { name, isForFollower, send } of forms) {
      const node = isForFollower ? cluster.follower : cluster.leader;
      const { status } = await cluster.settled(send(node, "alice"));
      assert.match(
        status,
        /DENIED|AUTHORIZATION/,
        `${route}, ${name}: ${status}`,
      );
    }
  }
  assert.deepEqual(await cluster.observe(), before);
}

function commitOffset(groupId: string): Request {
  const topics = [{ name: log, partitions: [{ committedOffset: 2 }] }];
  return kafka(OFFSET_COMMIT, { groupId, topics });
}

function commitCursor(log: string, name: string): Request {
  return rpc(Consumers.method.commit, { log, name, durable: true });
}

/** Returns the requests that open a queue, and create it if necessary. */
function openQueue(queue: string): Request[] {
  const options = { log, queue };
  return [
    rpc(Queues.method.putQueue, { options }),
    rpc(Queues.method.takeJobs, { options, worker: "w" }),
    rpc(Queues.method.work, { open: { options, worker: "w" } }),
  ];
}

/** Returns the requests that create a cursor. */
function createCursor(name: string): Request[] {
  return [
    rpc(Consumers.method.putCursor, { log, name }),
    rpc(Consumers.method.subscribe, {
      open: { log, cursor: name, clientId: "c" },
    }),
    ...openQueue(name),
  ];
}

Deno.test("authorizeResource() gives a role the group that an operator created, also on the next leader", async () => {
  const cluster = await startCluster(withGroups);
  await setRules(cluster);
  await assertDenied(cluster, commitOffset("foreign"));
  await setRules(cluster, "p, shop, group:foreign, consume");
  await run(cluster, commitOffset("foreign"), "alice");
  await cluster.withDeposedLeader(() => Promise.resolve());
  await run(cluster, commitOffset("foreign"), "alice");
  await cluster.stop();
});

Deno.test("commitOffsets() accepts the concurrent first commits of two subjects that share a group", async () => {
  const cluster = await startCluster();
  await setRules(cluster, "p, shop, group:new, consume");
  const [{ send }] = commitOffset("new").forms;
  const results = await cluster.settled(
    Promise.all([send(cluster.leader, "bob"), send(cluster.leader, "alice")]),
  );
  assert.deepEqual(results.map(({ status }) => status), ["OK", "OK"]);
  await cluster.stop();
});

Deno.test("authorizeResource() protects a reserved group and the name of its cursors", async () => {
  const cluster = await startCluster();
  const groupIds = ["pay-a", "pay-ü b", `pay-${"x/".repeat(100)}`];
  await setRules(cluster, "p, payments, group:pay-*, create");
  for (const name of groupIds) {
    await assertDenied(
      cluster,
      commitOffset(name),
      kafka(JOIN_GROUP, toJoin(name)),
      rpc(Groups.method.reset, {
        name,
        topics: [log],
        start: "START_EARLIEST",
      }),
      ...createCursor(toCursorName(name)),
    );
  }
  await run(cluster, commitOffset("other"), "alice");
  await setRules(cluster, "p, shop, group:pay-*, create");
  for (const name of groupIds) await run(cluster, commitOffset(name), "alice");
  await cluster.stop();
});

Deno.test("authorizeResource() takes a resource from its creator only if the name is reserved", async () => {
  const cluster = await startCluster(withGroups);
  await withCursors(cluster);
  const requests = [commitOffset("own"), commitCursor(log, "own")];
  await setRules(cluster, "p, ops, group:*, *", "p, ops, cursor:*, *");
  for (const request of requests) await run(cluster, request, "alice");
  await setRules(
    cluster,
    "p, ops, group:*, create",
    "p, ops, cursor:*, create",
  );
  await assertDenied(cluster, ...requests, ...createCursor("new"));
  await cluster.stop();
});

Deno.test("authorizeResource() keeps readers from creating or serving reserved queues", async () => {
  const cluster = await startCluster(withQueues);
  const reservation = "p, ops, queue:orders:*, create";
  await setRules(cluster, reservation);
  await run(cluster, createCursor("cursor")[0], "alice");
  await assertDenied(
    cluster,
    ...["new", "cursor"].flatMap(openQueue),
    ...openQueue("foreign").slice(1),
    rpc(Queues.method.settleJobs, { log, queue: "foreign", worker: "w" }),
  );
  await setRules(cluster, reservation, "p, shop, queue:*, consume");
  await assertDenied(cluster, ...openQueue("new"));
  for (const request of openQueue("foreign")) {
    await run(cluster, request, "alice");
  }
  await cluster.stop();
});

Deno.test("authorizeResource() keeps a reader from resolving dead jobs with a cursor or queue", async () => {
  const cluster = await startCluster(withQueues);
  const dead = "orders.dead";
  const putCursor = (name: string) =>
    rpc(Consumers.method.putCursor, { log: dead, name, start: "START_LATEST" });
  await setRules(cluster);
  await assertDenied(
    cluster,
    ...[REQUEUE_CURSOR, RESOLVED_QUEUE].flatMap((queue) => [
      putCursor(queue),
      rpc(Queues.method.takeJobs, {
        options: { log: dead, queue },
        worker: "w",
      }),
    ]),
  );
  await run(cluster, putCursor("audit"), "alice");
  await setRules(cluster, `p, shop, ${dead}, produce`);
  await run(cluster, putCursor(REQUEUE_CURSOR), "alice");
  await cluster.stop();
});

Deno.test("authorizeResource() gives a further partition of a queue to the queue's owner", async () => {
  const cluster = await startCluster(withTopic);
  const open = (log: string) =>
    rpc(Queues.method.putQueue, { options: { log, queue: "q" } });
  await setRules(cluster);
  await run(cluster, open("orders-topic"));
  await assertDenied(cluster, open("orders-topic/1"));
  await setRules(cluster, "p, shop, queue:orders-topic:q, consume");
  await run(cluster, open("orders-topic/1"), "alice");
  const { cursors, logs } = cluster.leader.group.replica;
  const logId = logs.findId("orders-topic/1");
  assert.equal(cursors.get({ logId, name: "q" }).createdBy, "bob");
  await cluster.stop();
});

Deno.test("authorizeResource() requires a grant for an imported group, which has no owner", async () => {
  const cluster = await startCluster();
  const importAt = (offset: number) =>
    rpc(Groups.method.importOffsets, {
      groups: [{ name: "copied", offsets: [{ topic: log, offset }] }],
    });
  await setRules(cluster, "p, shop, orders, admin");
  for (const offset of [0, 1]) await run(cluster, importAt(offset), "alice");
  await setRules(cluster);
  await assertDenied(
    cluster,
    commitOffset("copied"),
    kafka(JOIN_GROUP, toJoin("copied")),
    commitCursor(log, toCursorName("copied")),
    rpc(Groups.method.reset, {
      name: "copied",
      topics: [log],
      start: "START_EARLIEST",
    }),
  );
  await run(cluster, kafka(DESCRIBE_GROUPS, { groupIds: ["copied"] }), "alice");
  await setRules(cluster, "p, shop, group:copied, consume");
  await run(cluster, commitOffset("copied"), "alice");
  await cluster.stop();
});

Deno.test("authorizeResource() applies a grant to all partitions of a topic, and to the current name of a log", async () => {
  const cluster = await startCluster(withTopic);
  await setRules(
    cluster,
    "p, shop, cursor:orders-topic:c, consume",
    "p, shop, cursor:orders:c, consume",
  );
  for (const name of [log, "orders-topic/1"]) {
    await run(
      cluster,
      rpc(Consumers.method.putCursor, { log: name, name: "c" }),
    );
    await run(cluster, commitCursor(name, "c"), "alice");
  }
  await run(
    cluster,
    rpc(Logs.method.rename, { name: log, newName: "orders-new" }),
  );
  await assertDenied(cluster, commitCursor("orders-new", "c"));
  await cluster.stop();
});

Deno.test("authorizeResource() keeps partitions out of the log names of another team", async () => {
  const cluster = await startCluster();
  const name = "sales";
  const owner = "p, shop, sales, *";
  const other = "p, archive, sales/*, *";
  const grow = (partitionCount: number) =>
    rpc(Topics.method.grow, { name, partitionCount });
  await setRules(cluster, owner, other);
  await assertDenied(
    cluster,
    rpc(Topics.method.create, { name, partitionCount: 2 }),
    kafka(CREATE_TOPICS, { topics: [{ name, numPartitions: 2 }] }),
  );
  await run(
    cluster,
    rpc(Topics.method.create, { name, partitionCount: 1 }),
    "alice",
  );
  await assertDenied(
    cluster,
    grow(2),
    kafka(CREATE_PARTITIONS, { topics: [{ name, count: 2 }] }),
  );
  const harmless = [
    ["p, archive, sales/*, consume"],
    ["p, archive, sales/old-*, *"],
    [other, "p, archive, sales, consume"],
    [other, "p, shop, sales/*, create"],
  ];
  for (const [index, rules] of harmless.entries()) {
    await setRules(cluster, owner, ...rules);
    await run(cluster, grow(index + 2), "alice");
  }
  await cluster.stop();
});

Deno.test("DescribeGroups reports the operation DELETE only to a subject that may delete the group", async () => {
  const cluster = await startCluster(withGroups);
  await setRules(cluster, "p, shop, group:foreign, consume");
  const request = kafka(DESCRIBE_GROUPS, {
    groupIds: ["own", "foreign"],
    includeAuthorizedOperations: true,
  });
  const { groups } = JSON.parse(await run(cluster, request, "alice"));
  const [read, remove, describe, configure] = [8, 64, 256 + 1024, 2048];
  assert.deepEqual(groups.map((group) => group.authorizedOperations), [
    read + remove + describe + configure,
    read + describe,
  ]);
  await cluster.stop();
});

Deno.test("DescribeConfigs needs no grant for the group of another subject", async () => {
  const cluster = await startCluster(withGroups);
  await setRules(cluster, "p, shop, orders, consume");
  const resources = [{ resourceType: 32, resourceName: "foreign" }];
  const request = kafka(DESCRIBE_CONFIGS, { resources });
  const { results } = JSON.parse(await run(cluster, request, "alice"));
  assert.equal(results[0].errorCode, 0);
  assert.ok(results[0].configs.length > 0);
  await cluster.stop();
});
