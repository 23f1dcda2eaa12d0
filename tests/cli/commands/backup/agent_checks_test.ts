/** Tests that an agent refuses the requests from which a wrong backup would result. */
import assert from "node:assert/strict";
import { CURRENT_LEVEL } from "../../../../core/cluster/features/feature_levels.ts";
import { DEFAULT_LOG_ID } from "../../../../core/ids.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TransactionalProducer } from "../../../support/transactional_producer.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("readState() refuses a client below the level of the cluster", async () => {
  await using cluster = await TestCluster.start();
  const { level, version } = CURRENT_LEVEL;
  for (const clientLevel of [0, level - 1]) {
    const error = await cluster.client.backups.readState(clientLevel).catch((
      error,
    ) => error);
    assert.deepEqual(
      [error.code, error.details?.kind, error.details?.version],
      ["invalid_argument", "client_too_old", version],
    );
  }
  assert.ok((await cluster.client.backups.readState(level)).parts.length > 0);
});

Deno.test("readRecords() refuses a range with open or aborted records that lacks its transactions", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  const producer = await TransactionalProducer.start(kafka, "t");
  const range = { logId: DEFAULT_LOG_ID, from: 0, end: 1, acceptsGaps: true };
  const read = () =>
    Array.fromAsync(cluster.client.backups.readRecords([range]));
  await producer.send({ topic: "default" }, ["open"]);
  await assert.rejects(read(), { code: "invalid_argument" });
  await producer.abort();
  await assert.rejects(read(), { code: "invalid_argument" });
});
