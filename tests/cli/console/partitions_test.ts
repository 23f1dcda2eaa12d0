/** Tests how the console tells a partition from a topic with a similar name. */
import assert from "node:assert/strict";
import { PartitionResolver } from "../../../cli/console/ui/partitions.ts";

Deno.test("PartitionResolver takes a log for a partition only if its topic has that many", async () => {
  const counts = { orders: 3 };
  const calls: string[] = [];
  const resolver = new PartitionResolver((topic) => {
    calls.push(topic);
    return Promise.resolve(counts[topic] ?? 0);
  });
  const locate = async (...logs: string[]) =>
    (await resolver.addPartitions(logs.map((log) => ({ log }))))
      .map((it) => `${it.topic} ${it.partition} of ${it.partitionCount}`);
  assert.deepEqual(
    await locate("orders", "orders/2", "orders/7", "sessions/42"),
    ["orders 0 of 3", "orders 2 of 3", "orders/7 0 of 1", "sessions/42 0 of 1"],
  );
  await locate("orders/2", "sessions/42");
  assert.deepEqual(calls, ["orders", "sessions"]);

  counts.orders = 4;
  assert.deepEqual(await locate("orders/3"), ["orders 3 of 4"]);
});
