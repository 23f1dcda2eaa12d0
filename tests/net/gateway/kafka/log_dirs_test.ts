/** Tests DescribeLogDirs. */
import assert from "node:assert/strict";
import { DESCRIBE_LOG_DIRS } from "../../../../net/protocol/kafka/messages/topics.ts";
import { testAgent } from "./support/kafka_agent.ts";

testAgent(
  "DescribeLogDirs reports each selected partition once, with its size",
  async (kafka, client) => {
    await client.topics.create("orders", { partitionCount: 3 });
    await client.produce(["x".repeat(5_000)], { log: "orders/1" });
    const describe = async (version: number, topics) => {
      const { results } = await kafka.request(DESCRIBE_LOG_DIRS, version, {
        topics,
      });
      return results[0].topics.flatMap(({ name, partitions }) =>
        partitions.map((it) =>
          `${name}-${it.partitionIndex} ${Math.round(it.sizeBytes / 1_000)} kB`
        )
      ).sort();
    };
    for (const version of [0, 2, 4]) {
      assert.deepEqual(await describe(version, null), [
        "default-0 0 kB",
        "orders-0 0 kB",
        "orders-1 5 kB",
        "orders-2 0 kB",
      ]);
      assert.deepEqual(await describe(version, []), []);
      const selection = [
        { name: "orders", partitionIndexes: [1, 1, 3, -1] },
        { name: "missing", partitionIndexes: [0] },
        { name: "orders", partitionIndexes: [1, 2] },
      ];
      assert.deepEqual(await describe(version, selection), [
        "orders-1 5 kB",
        "orders-2 0 kB",
      ]);
    }
  },
);
