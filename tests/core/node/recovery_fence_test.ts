/** Tests the fencing of producers by restores, `recover` and forks. */
import assert from "node:assert/strict";
import { createLabelCommand } from "../../../core/cluster/features/feature_state.ts";
import { encodeNodeIdentity } from "../../../core/cluster/node_identity.ts";
import { LOG_LABELS_MAX } from "../../../core/limits.ts";
import { forceNewCluster } from "../../../core/node/force_new_cluster.ts";
import { inspectNode } from "../../../core/node/inspect.ts";
import { TestBroker } from "../../net/gateway/kafka/support/partition_world.ts";
import { read } from "../../net/gateway/kafka/support/transaction_helpers.ts";
import { TransactionalProducer } from "../../net/gateway/kafka/support/transactional_producer.ts";
import { ArchiveWorld, CLUSTER } from "../archive/archive_world.ts";

/** Returns a producer that has committed one record, and its broker. */
async function startProducer(cluster: ArchiveWorld) {
  const broker = new TestBroker(cluster.world, await cluster.leader());
  await broker.create("a", "b");
  const producer = await TransactionalProducer.open(broker, { value: "kept" });
  assert.equal(await producer.end("commit"), 0);
  return { broker, producer };
}

/** The ways to start a new cluster from the stopped node "a". Each returns its node. */
const RECOVERIES: Record<string, (cluster: ArchiveWorld) => Promise<string>> = {
  "restoreFromArchive()": async (cluster) => {
    await cluster.restore("restored");
    return "restored";
  },
  "forceNewCluster()": async (cluster) => {
    const { world, time, random } = cluster;
    const { disk } = world.node("a");
    disk.put(
      "/data/node",
      encodeNodeIdentity({ nodeId: "a", clusterId: CLUSTER }),
    );
    const env = { disk, clock: time, scheduler: time, random };
    await time.settled(forceNewCluster(env, inspectNode(disk, "/data")));
    await cluster.open("a");
    return "a";
  },
};

for (const [name, recover] of Object.entries(RECOVERIES)) {
  Deno.test(`${name} fences producers if the default log has no free label`, async () => {
    await using cluster = await ArchiveWorld.create(["a"]);
    const { world } = cluster;
    const { broker, producer } = await startProducer(cluster);
    const open = await TransactionalProducer.open(broker, { id: "open" });
    for (let n = 0; n < LOG_LABELS_MAX; n++) {
      await broker.settled(
        broker.node.replica.execute(createLabelCommand(`label${n}`, "x")),
      );
    }
    await cluster.backUp();
    await world.stop("a");
    const next = new TestBroker(
      world,
      await world.leader([await recover(cluster)]),
    );
    for (const fenced of [producer, open]) {
      fenced.connection = next.connect();
      await fenced.assertFenced();
    }
    assert.equal(
      next.node.replica.sections.transactions.get("t")?.owner,
      "root",
    );
    const successor = await TransactionalProducer.open(next, { value: "new" });
    assert.equal(await successor.end("commit"), 0);
    assert.deepEqual(await read(next), ["0 kept", "2 new"]);
  });
}

Deno.test("Ownership.fork() fences producers after a rollback of the disks", async () => {
  await using cluster = await ArchiveWorld.create(["a"]);
  const { producer } = await startProducer(cluster);
  await cluster.backUp();
  cluster.copyDisk("a", "old", "device");
  await producer.add("a");
  assert.equal(await producer.produce("a", "lost"), 0);
  await cluster.backUp();
  await cluster.world.stop("a");
  const node = await cluster.openCopy("old");
  await cluster.untilProblem(node, "archive_foreign");
  await cluster.time.settled(node.replica.archiveOwnership.fork());
  producer.connection = new TestBroker(cluster.world, node).connect();
  await producer.assertFenced();
});
