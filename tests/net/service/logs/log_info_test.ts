import assert from "node:assert/strict";
import { createTestCall } from "../../../support/test_service.ts";
import { toPeer } from "../access/cluster.ts";
import { startCluster, withTopic } from "../access/operation.ts";

Deno.test("describeLog() names the topic only of a log that is one of several partitions", async () => {
  const cluster = await startCluster(withTopic);
  const { logs } = cluster.follower.service;
  const call = createTestCall({ peer: toPeer("bob") });
  const toPlace = (log) => [log.topic, log.partition, log.partitionCount];
  const expected = {
    "orders": [undefined, undefined, undefined],
    "orders-topic": ["orders-topic", 0, 2],
    "orders-topic/1": ["orders-topic", 1, 2],
  };
  for (const [name, place] of Object.entries(expected)) {
    const log = await cluster.settled(logs.describe(call, { name }));
    assert.deepEqual(toPlace(log), place, name);
  }
  const page = await cluster.settled(
    logs.list(call, { prefix: "orders", page: "", limit: 0, order: 0 }),
  );
  assert.deepEqual(page.logs.map(toPlace), Object.values(expected));
  const deleted = await cluster.settled(
    logs.delete(call, { name: "orders-topic", wholeTopic: true }),
  );
  assert.deepEqual(toPlace(deleted.log), expected["orders-topic"]);
  await cluster.stop();
});
