/** Tests that no operation gives more than a grant, or a way around a denial. */
import assert from "node:assert/strict";
import { SUPPORTED_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { Backups } from "../../../../net/rpc/gen/proglog/v1/backups_pb.ts";
import { Groups } from "../../../../net/rpc/gen/proglog/v1/groups_pb.ts";
import { Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { Storage } from "../../../../net/rpc/gen/proglog/v1/storage_pb.ts";
import { Topics } from "../../../../net/rpc/gen/proglog/v1/topics_pb.ts";
import type { AccessCluster } from "./cluster.ts";
import { setGrants } from "./grants.ts";
import {
  run,
  SECRET,
  startCluster,
  withQueues,
  withTopic,
} from "./operation.ts";
import { POLICIES } from "./permissions.ts";
import { type Request, rpc } from "./requests.ts";

const name = "orders";

async function assertDenied(cluster: AccessCluster, ...requests: Request[]) {
  for (const { route, forms: [form] } of requests) {
    const { status } = await cluster.settled(
      form.send(cluster.leader, "alice"),
    );
    assert.equal(status, "PERMISSION_DENIED", route);
  }
}

Deno.test("a rename cannot free a log from a denial", async () => {
  const cluster = await startCluster(withQueues);
  const rename = rpc(Logs.method.rename, { name, newName: "open" });
  for (
    const rule of [
      "alice produce:open",
      "alice all:queue:orders:own",
      "carol consume:ord*",
      "alice consume:orders",
    ]
  ) {
    await setGrants(cluster, `deny ${rule}`);
    await assertDenied(cluster, rename);
  }
  await assertDenied(
    cluster,
    rpc(Logs.method.rename, { name: "orders.dead", newName: "open" }),
  );
  await setGrants(
    cluster,
    "deny carol consume:orders consume:open",
    "deny alice consume:orders.dead",
  );
  await run(cluster, rename, "alice");
  assert.equal(
    cluster.leader.group.replica.logs.findId("open.dead"),
    undefined,
  );
  await cluster.stop();
});

Deno.test("a denial of the dead letters hides only the dead jobs", async () => {
  const cluster = await startCluster(withQueues);
  const queue = { log: name, queue: "own" };
  const getJob = (offset: number) =>
    rpc(Queues.method.getJob, { ...queue, offset });
  const results = [{ offset: 1, outcome: "OUTCOME_DONE" }];
  await run(
    cluster,
    rpc(Queues.method.settleJobs, { ...queue, results }),
    "alice",
  );
  await run(cluster, getJob(0), "alice");
  await setGrants(cluster, "deny alice consume:orders.dead");
  await run(cluster, getJob(1), "alice");
  await assertDenied(
    cluster,
    getJob(0),
    rpc(Queues.method.listJobs, { ...queue, state: "JOB_STATE_DEAD" }),
    rpc(Queues.method.retryJobs, { ...queue, offsets: [0] }),
  );
  await cluster.stop();
});

Deno.test("a backup needs access to the records", async () => {
  const cluster = await startCluster();
  const logId = cluster.leader.group.replica.logs.findId(name);
  const read = rpc(Backups.method.readRecords, {
    ranges: [{ logId, endOffset: 3 }],
  });
  const archive = rpc(Storage.method.enableArchive, {});
  await setGrants(cluster, "deny alice consume,produce:orders");
  await assertDenied(
    cluster,
    read,
    archive,
    rpc(Backups.method.beginRestore, {}),
  );
  cluster.setPolicy(POLICIES[0]);
  await setGrants(cluster, "allow alice all:cluster");
  await assertDenied(cluster, read, archive);
  await setGrants(cluster, "allow alice admin:cluster consume:*");
  assert.ok((await run(cluster, read, "alice")).includes(SECRET));
  await cluster.stop();
});

Deno.test("a denial for everyone binds only the backup of an administrator who cannot lift it", async () => {
  const cluster = await startCluster();
  const logId = cluster.leader.group.replica.logs.findId(name);
  const state = rpc(Backups.method.readState, {
    featureLevel: SUPPORTED_LEVEL,
  });
  const read = rpc(Backups.method.readRecords, {
    ranges: [{ logId, endOffset: 3 }],
  });
  await setGrants(cluster, "deny * all:orders all:group:old");
  await run(cluster, state, "alice");
  assert.ok((await run(cluster, read, "alice")).includes(SECRET));
  await assertDenied(cluster, rpc(Log.method.consume, { log: name }));
  cluster.setPolicy(POLICIES[0]);
  const operator = "allow alice admin:cluster consume:*";
  await setGrants(cluster, operator, "deny * consume:orders produce:orders");
  assert.ok((await run(cluster, read, "alice")).includes(SECRET));
  await setGrants(cluster, operator, "deny * all:orders");
  await assertDenied(
    cluster,
    state,
    read,
    rpc(Storage.method.enableArchive, {}),
  );
  await cluster.stop();
});

Deno.test("a denial of a partition covers requests for its topic", async () => {
  const cluster = await startCluster(withTopic);
  const request = rpc(Topics.method.delete, {
    name: "orders-topic",
    dryRun: true,
  });
  await setGrants(cluster, "deny alice delete:orders-topic/1");
  await assertDenied(cluster, request);
  await setGrants(cluster, "deny alice delete:orders-topic/2");
  await run(cluster, request, "alice");
  await cluster.stop();
});

Deno.test("the parts of admin permit only their own operations", async () => {
  const cluster = await startCluster();
  const name = "plain";
  await run(cluster, rpc(Logs.method.create, { name }));
  cluster.setPolicy(POLICIES[0]);
  const label = (labels: object) =>
    rpc(Logs.method.alter, { name, settings: { labels } });
  const requests = {
    "alter-configs": label({ note: SECRET }),
    "alter": rpc(Topics.method.grow, { name, partitionCount: 2, dryRun: true }),
    "delete": rpc(Logs.method.delete, { name, dryRun: true }),
  };
  for (const [action, own] of Object.entries(requests)) {
    await setGrants(cluster, `allow alice describe,${action}:${name} create:*`);
    for (
      const request of [
        own,
        rpc(Logs.method.list, {}),
        rpc(Logs.method.describe, { name }),
      ]
    ) {
      const body = await run(cluster, request, "alice");
      assert.equal(body.includes(SECRET), action === "alter-configs");
    }
    await assertDenied(
      cluster,
      ...Object.values(requests).filter((request) => request !== own),
      label({ "stream.ttl": "1" }),
      rpc(Logs.method.rename, { name, newName: "open" }),
      rpc(Log.method.consume, { log: name }),
    );
  }
  await cluster.stop();
});

Deno.test("the base of a stream needs the permission to consume", async () => {
  const cluster = await startCluster();
  cluster.setPolicy(POLICIES[0]);
  const request = rpc(Logs.method.describe, { name, includeStreamBase: true });
  const emptyBase = /\{\}$/;
  await setGrants(cluster, `allow alice describe,produce:${name}`);
  const body = await run(cluster, rpc(Logs.method.describe, { name }), "alice");
  assert.doesNotMatch(body, emptyBase);
  await assertDenied(cluster, request);
  await setGrants(cluster, `allow alice consume:${name}`);
  assert.match(await run(cluster, request, "alice"), emptyBase);
  await cluster.stop();
});

Deno.test("a group setting does not change the queue of another subject", async () => {
  const cluster = await startCluster(withQueues);
  const options = { log: name, queue: "kafka/g" };
  await run(cluster, rpc(Queues.method.putQueue, { options }), "bob");
  const { logs, queues } = cluster.leader.group.replica;
  const queue = queues.get({ logId: logs.findId(name), name: "kafka/g" });
  const changes = [{ key: "share.delivery.count.limit", value: "2" }];
  const configure = rpc(Groups.method.configure, { name: "g", changes });
  cluster.setPolicy(POLICIES[0]);
  await setGrants(cluster, `allow alice consume:${name}`);
  await run(cluster, configure, "alice");
  assert.equal(queue.attemptsMax, 5);
  await run(cluster, configure, "bob");
  assert.equal(queue.attemptsMax, 2);
  await cluster.stop();
});
