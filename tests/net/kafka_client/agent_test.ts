/** Tests the Kafka client against an agent. */
import assert from "node:assert/strict";
import { connectKafka } from "../../../net/kafka_client/client.ts";
import { CREATE_TOPICS } from "../../../net/protocol/kafka/messages/topics.ts";
import { agentOptions, withAgent } from "../../support/agent_in_process.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../support/kafka_client.ts";

Deno.test("connectKafka() reads the metadata of an agent", async () => {
  const directory = await Deno.makeTempDir();
  const options = agentOptions(directory, { kind: "insecure" });
  await withAgent(
    { ...options, kafkaAddress: KAFKA_LOOPBACK },
    async ({ agent }) => {
      await using admin = await KafkaClient.connect(agent.kafkaPort);
      const topics = [{ name: "orders", numPartitions: 2 }];
      await admin.request(CREATE_TOPICS, 7, { topics, timeoutMs: 30_000 });
      const address = { host: "127.0.0.1", port: agent.kafkaPort! };
      const client = await connectKafka({
        addrs: [address],
        timeoutMs: 30_000,
      });
      const metadata = await client.fetchMetadata();
      const [[id, advertised]] = metadata.brokers;
      assert.deepEqual(advertised, address);
      assert.deepEqual(metadata.topics.get("orders")?.leaderIds, [id, id]);
      await client.close();
    },
  ).finally(() => Deno.remove(directory, { recursive: true }));
});
