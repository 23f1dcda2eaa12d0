/** Tests the setting "grants-only" on a cluster. "alice" owns "own", and "bob" owns "foreign". */
import assert from "node:assert/strict";
import { GRANTS_ONLY } from "../../../../core/cluster/access/types.ts";
import { INIT_PRODUCER_ID } from "../../../../net/protocol/kafka/messages/records.ts";
import {
  OFFSET_COMMIT,
  OFFSET_FETCH,
} from "../../../../net/protocol/kafka/messages/offsets.ts";
import { Consumers } from "../../../../net/rpc/gen/proglog/v1/consumers_pb.ts";
import { Queues } from "../../../../net/rpc/gen/proglog/v1/queues_pb.ts";
import { openTranscript } from "../../../support/texts.ts";
import { callAs, grant, put, remove, withChanges } from "./changes.ts";
import { setGrants } from "./grants.ts";
import {
  run,
  startCluster,
  withCursors,
  withQueues,
  withTransactionalIds,
} from "./operation.ts";
import { POLICIES } from "./permissions.ts";
import { kafka, rpc } from "./requests.ts";

const assertText = openTranscript(import.meta.url);

const READER = "allow alice consume,produce:orders*";
const log = "orders";
const topics = [{ name: log, partitions: [{ committedOffset: 1 }] }];
const commit = (groupId) => kafka(OFFSET_COMMIT, { groupId, topics });
const initProducer = (transactionalId) =>
  kafka(INIT_PRODUCER_ID, { transactionalId, transactionTimeoutMs: 60_000 });
const putQueue = (queue) =>
  rpc(Queues.method.putQueue, { options: { log, queue } });

function change(cluster, changes, options = {}) {
  return cluster.settled(
    cluster.follower.service.access.change(callAs("bob"), {
      changes,
      ...options,
    }),
  );
}

async function isAllowed(cluster, { forms: [form] }): Promise<boolean> {
  const { status } = await cluster.settled(form.send(cluster.leader, "alice"));
  assert.match(status, /^OK$|DENIED|AUTHORIZATION/);
  return status === "OK";
}

/** The requests that alice may send without the setting, each with the grant that it then needs. */
const CASES = [
  [withTransactionalIds, [
    [commit("own"), "consume:group:own"],
    [
      kafka(OFFSET_FETCH, { groups: [{ groupId: "unused", topics: null }] }),
      "consume:group:unused",
    ],
    [commit("new"), "consume:group:new"],
    [initProducer("own-id"), "produce:transaction:own-id"],
    [initProducer("new-id"), "produce:transaction:new-id"],
  ]],
  [withCursors, [
    [
      rpc(Consumers.method.commit, { log, name: "own" }),
      "consume:cursor:orders:own",
    ],
    [
      rpc(Consumers.method.reset, { log, name: "own" }),
      "admin:cursor:orders:own",
    ],
    [
      rpc(Consumers.method.putCursor, { log, name: "new" }),
      "consume:cursor:orders:new",
    ],
    [
      rpc(Consumers.method.putCursor, { log, name: "kafka/app" }),
      "consume:group:app",
    ],
  ]],
  [withQueues, [
    [putQueue("own"), "consume:queue:orders:own"],
    [putQueue("foreign"), "consume:queue:orders:foreign"],
    [
      rpc(Consumers.method.getCursor, { log, name: "foreign" }),
      "describe:queue:orders:foreign",
    ],
    [rpc(Queues.method.requeueLetters, { log }), "consume:queue:orders:*"],
    [putQueue("new"), "consume:queue:orders:new"],
  ]],
];

for (const [setup, cases] of CASES) {
  Deno.test(`grants-only requires a grant for each resource: ${setup.name}`, async () => {
    const cluster = await startCluster(setup);
    cluster.setPolicy(POLICIES[0]);
    await change(cluster, [put(GRANTS_ONLY)]);
    for (const [request, permission] of cases) {
      await setGrants(cluster, READER);
      assert.equal(await isAllowed(cluster, request), false, permission);
      await setGrants(cluster, `${READER} ${permission}`);
      assert.equal(await isAllowed(cluster, request), true, permission);
    }
    await setGrants(cluster, READER);
    await change(cluster, [remove(GRANTS_ONLY)]);
    for (const [request, permission] of cases) {
      assert.equal(await isAllowed(cluster, request), true, permission);
    }
    await cluster.stop();
  });
}

Deno.test("grants-only opens neither a reserved queue nor the cursor of another subject", async () => {
  const cluster = await startCluster(withCursors);
  cluster.setPolicy(POLICIES[0]);
  await change(cluster, [put(GRANTS_ONLY)]);
  await setGrants(
    cluster,
    `${READER} consume:queue:orders:*`,
    "allow carol create:queue:orders:new",
  );
  assert.equal(await isAllowed(cluster, putQueue("new")), false);
  assert.equal(await isAllowed(cluster, putQueue("foreign")), false);
  assert.doesNotMatch(
    await run(cluster, rpc(Consumers.method.listCursors, {}), "alice"),
    /own|foreign/,
  );
  await cluster.stop();
});

Deno.test("the dry run of grants-only names who would lose what", async () => {
  const cluster = await startCluster(async (cluster) => {
    await withTransactionalIds(cluster);
    await withQueues(cluster);
  });
  cluster.setPolicy(POLICIES[0]);
  await setGrants(
    cluster,
    `${READER} consume:group:own`,
    "allow carol consume:* consume:queue:orders:own",
  );
  const { notes } = await change(cluster, [put(GRANTS_ONLY)], { dryRun: true });
  assertText("the losses of grants-only", notes.toSorted());
  assert.equal(cluster.leader.replica.access.isGrantsOnly, false);
  await cluster.stop();
});

Deno.test("only an administrator sets grants-only, and only one with all resources removes it", () =>
  withChanges(async (change, cluster) => {
    cluster.setPolicy(POLICIES[0]);
    await change([
      put(grant("allow manager alter:cluster")),
      put(grant("allow operator admin:cluster")),
    ]);
    await assert.rejects(
      change([put(GRANTS_ONLY)], { as: "manager" }),
      /only an administrator/,
    );
    await change([put(GRANTS_ONLY)], { as: "operator" });
    await assert.rejects(
      change([remove(GRANTS_ONLY)], { as: "operator" }),
      /does not have all:group:\*/,
    );
    await change([remove(GRANTS_ONLY)]);
  }));
