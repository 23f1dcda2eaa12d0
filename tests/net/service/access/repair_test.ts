/** Tests that a repair returns only when the reachable nodes have caught up with it. */
import assert from "node:assert/strict";
import { createTestCall } from "../../../support/test_service.ts";
import { AccessCluster, toPeer } from "./cluster.ts";

Deno.test("dismissLoss() returns when every reachable node has applied what the leader has", async () => {
  const cluster = await AccessCluster.start();
  const { leader, world } = cluster;
  const [lagging, isolated] = world.getFollowers(
    world.node(leader.replica.nodeId),
  );
  const call = createTestCall({ peer: toPeer("bob") });
  world.isolate(lagging.id);
  await cluster.settled(leader.service.logs.create(call, { name: "marker" }));
  assert.equal(lagging.replica.sections.logs.findId("marker"), undefined);
  world.heal();
  world.isolate(isolated.id);

  await cluster.settled(
    leader.service.cluster.dismissLoss(call, { dryRun: false }),
  );
  assert.notEqual(lagging.replica.sections.logs.findId("marker"), undefined);
  await cluster.stop();
});
