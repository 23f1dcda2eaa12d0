import assert from "node:assert/strict";
import { Log } from "../../../../net/rpc/gen/log/v1/log_pb.ts";
import { LogOrder, Logs } from "../../../../net/rpc/gen/proglog/v1/logs_pb.ts";
import { createTestCall } from "../../../support/test_service.ts";
import { toPeer } from "../access/cluster.ts";
import { run, startCluster, withTopic } from "../access/operation.ts";
import { rpc } from "../access/requests.ts";

Deno.test("listLogs() merges the partitions of a topic unless the prefix excludes it", async () => {
  const cluster = await startCluster(withTopic);
  const { logs } = cluster.follower.service;
  const call = createTestCall({ peer: toPeer("bob") });
  const list = async (fields: object) => {
    const request = {
      prefix: "orders-topic",
      page: "",
      limit: 0,
      order: LogOrder.NAME,
      mergePartitions: true,
      ...fields,
    };
    const page = await cluster.settled(logs.list(call, request));
    return page.logs.map(({ name, nextOffset }) => [name, nextOffset]);
  };
  for (const log of ["orders-topic", "orders-topic/1", "orders-topic/1"]) {
    const record = { value: "eA==" };
    await run(cluster, rpc(Log.method.produce, { log, record }));
  }
  assert.deepEqual(await list({ mergePartitions: false }), [
    ["orders-topic", 1],
    ["orders-topic/1", 2],
  ]);
  for (const order of [LogOrder.NAME, LogOrder.SIZE, LogOrder.APPENDED]) {
    assert.deepEqual(await list({ order }), [["orders-topic", 3]]);
  }
  assert.deepEqual(await list({ prefix: "orders-topic/" }), [[
    "orders-topic/1",
    2,
  ]]);
  const labels = { "proglog.compact": "on" };
  const alter = { name: "orders-topic/1", settings: { labels } };
  await run(cluster, rpc(Logs.method.alter, alter));
  const request = { prefix: "orders-topic", page: "", mergePartitions: true };
  const page = await cluster.settled(logs.list(call, request));
  assert.ok(page.logs[0].settings.compaction, "a later partition has gaps");
  await cluster.stop();
});
