/** Tests that `health` names waiting Kafka clients, which takes 10 s of real time. */
import assert from "node:assert/strict";
import { METADATA } from "../../net/protocol/kafka/messages/cluster.ts";
import { FETCH } from "../../net/protocol/kafka/messages/records.ts";
import { TestCluster } from "../cli/support/cluster.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../support/kafka_client.ts";
import { TransactionalProducer } from "../support/transactional_producer.ts";

Deno.test("health names waiting Kafka clients and --kafka-defaults, and still succeeds", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("orders");
  const producer = await TransactionalProducer.start(kafka, "billing");
  await producer.send({ topic: "orders" }, ["open"]);
  for (let round = 0; round < 3; round++) {
    await kafka.request(METADATA, 9, {
      topics: [{ name: "missing" }],
      allowAutoTopicCreation: true,
    });
    await kafka.request(FETCH, 12, {
      topics: [{ name: "orders", partitions: [{ partitionMaxBytes: 1e6 }] }],
      minBytes: 1,
      maxBytes: 1e6,
      maxWaitMs: round < 2 ? 5_100 : 0,
    });
  }
  const { code, out } = await cluster.run(["status", "--check"]);
  assert.equal(code, 0, out);
  assert.match(
    out,
    /Kafka client ".+" .* missing topic "missing".* --kafka-defaults to create/,
  );
  assert.match(
    out,
    /transaction "billing" in topic "orders".* --kafka-defaults to serve/,
  );
  assert.match(
    (await cluster.run(["doctor"])).out,
    /^clients wait for a topic or a transaction; read the notices below\n/,
  );
  await producer.abort();
  await cluster.create("missing");
  assert.doesNotMatch((await cluster.run(["status", "--check"])).out, /Kafka/);
});
