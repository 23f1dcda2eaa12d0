/** Tests that a permission on a topic covers its partitions, and no other log. */
import assert from "node:assert/strict";
import { ACTIONS } from "../../../../core/actions.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Admin } from "../../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import { findLog } from "../../../../net/service/logs/log_lookup.ts";
import { hasPartitionName } from "../../../../net/service/access/topic_guard.ts";
import type { AccessCluster, AccessNode } from "./cluster.ts";
import {
  run,
  SECRET,
  startCluster,
  TEXT,
  withPartitionLogs,
  withTopic,
} from "./operation.ts";
import { createPolicy } from "./permissions.ts";
import { http, type Request, rpc } from "./requests.ts";

const TOPIC = "orders-topic";
const log = "orders-topic/1";
const url = `/v1/stream/${log}`;
const PRODUCE = rpc(Log.method.produce, {
  log,
  record: { value: btoa(SECRET) },
});
const CONSUME = rpc(Log.method.consume, { log });

/** The requests on partition 1, by the permission that each needs. */
const REQUESTS = {
  produce: [PRODUCE, http("POST", url, { ...TEXT, body: "new" })],
  consume: [
    CONSUME,
    http("GET", `${url}?offset=-1`),
    rpc(Consumers.method.putCursor, { log, name: "cursor" }),
    rpc(Queues.method.putQueue, { options: { log, queue: "queue" } }),
  ],
  admin: [
    rpc(Admin.method.trim, { log, beforeOffset: 0 }),
    rpc(Logs.method.alter, { name: log, settings: { labels: { a: "b" } } }),
  ],
};

/** Sends every form of every request as "alice", and checks which are permitted. */
async function assertPermitted(
  cluster: AccessCluster,
  isPermitted: (action: string) => boolean,
): Promise<void> {
  for (const [action, requests] of Object.entries(REQUESTS)) {
    for (const { route, forms } of requests) {
      for (const { name, isForFollower, send } of forms) {
        const node = isForFollower ? cluster.follower : cluster.leader;
        const { status } = await cluster.settled(send(node, "alice"));
        const expected = isPermitted(action) ? /^OK$/ : /DENIED|HTTP 403/;
        assert.match(status, expected, `${route} as ${name}: ${status}`);
      }
    }
  }
}

async function fill(cluster: AccessCluster): Promise<void> {
  await run(cluster, http("PUT", url, TEXT));
  await run(cluster, PRODUCE);
}

/** Sends a request to a follower that has not applied `change` when it arrives. */
async function sendToLaggingFollower(
  cluster: AccessCluster,
  request: Request,
  change: () => Promise<unknown>,
): Promise<string> {
  const follower: AccessNode = cluster.follower;
  cluster.world.isolate(follower.replica.nodeId);
  await change();
  assert.equal(follower.group.replica.logs.findId(log), undefined);
  const result = request.forms[0].send(follower, "alice");
  await cluster.world.time.run(5);
  cluster.world.heal();
  return (await cluster.settled(result)).status;
}

for (const name of [TOPIC, log]) {
  Deno.test(`TopicGuard applies each permission on "${name}" to partition 1`, async () => {
    const cluster = await startCluster(withTopic);
    await fill(cluster);
    for (const granted of ACTIONS) {
      cluster.setPolicy(await createPolicy([granted], [name]));
      await assertPermitted(cluster, (action) => action === granted);
    }
    await cluster.stop();
  });
}

Deno.test("TopicGuard does not cover a log that is only named like a partition", async () => {
  const cluster = await startCluster(withPartitionLogs);
  await fill(cluster);
  cluster.setPolicy(await createPolicy(ACTIONS, [TOPIC]));
  await assertPermitted(cluster, () => false);
  const [create] = rpc(Logs.method.create, { name: `${TOPIC}/2` }).forms;
  const [adopt] = rpc(Topics.method.adopt, { name: TOPIC, partitionCount: 2 })
    .forms;
  for (const { send } of [create, adopt]) {
    const { status } = await cluster.settled(send(cluster.leader, "alice"));
    assert.equal(status, "PERMISSION_DENIED");
  }
  await cluster.stop();
});

for (
  const [kind, setup, expected] of [
    ["a new partition", withTopic, "OK"],
    ["a new log outside the topic", withPartitionLogs, "PERMISSION_DENIED"],
  ] as const
) {
  Deno.test(`TopicGuard decides correctly on a follower that does not know ${kind} yet`, async () => {
    for (const request of [CONSUME, PRODUCE]) {
      const cluster = await startCluster();
      cluster.setPolicy(await createPolicy(ACTIONS, [TOPIC]));
      const status = await sendToLaggingFollower(cluster, request, async () => {
        await setup(cluster);
        await run(cluster, PRODUCE);
      });
      assert.equal(status, expected, request.route);
      await cluster.stop();
    }
  });
}

Deno.test("findLog() withdraws a provisional permission on a new log outside the topic", async () => {
  const cluster = await startCluster();
  cluster.setPolicy(await createPolicy(ACTIONS, [TOPIC]));
  const { group } = cluster.leader;
  const alice = { role: "client", subject: "alice", address: "test" } as const;
  group.guard.authorize(alice, log, "produce");
  await withPartitionLogs(cluster);
  assert.throws(() => findLog(group, { name: log, action: "produce" }, alice), {
    code: "permission_denied",
  });
  await cluster.stop();
});

Deno.test("hasPartitionName() accepts only the names that partitions can have", () => {
  const names = ["a/1", "a/10", "a/b/9", "1/2"];
  const others = ["", "1", "a1", "/1", "a/", "a/0", "a/01", "a/1x", "a/1.dead"];
  assert.deepEqual([...names, ...others].filter(hasPartitionName), names);
});
