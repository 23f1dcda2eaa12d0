/** Tests the report of a group whose committed offset is beyond the end of a partition. */
import assert from "node:assert/strict";
import { GroupClient } from "../../../net/gateway/kafka/support/group_client.ts";
import { KAFKA_LOOPBACK, KafkaClient } from "../../../support/kafka_client.ts";
import { TestCluster } from "../../support/cluster.ts";

Deno.test("groups describe says that a group beyond the end may skip records", async () => {
  await using cluster = await TestCluster.start({
    kafkaAddress: KAFKA_LOOPBACK,
  });
  await using kafka = await KafkaClient.connect(cluster.kafkaPort);
  await cluster.create("pay", "a", "b", "c");
  const describeAt = async (offset: number): Promise<string> => {
    assert.equal(await new GroupClient(kafka, "g").commit("pay", offset), 0);
    return (await cluster.run(["groups", "describe", "g"])).out;
  };
  assert.match(await describeAt(3), /^lag +0 records$/m);
  assert.match(await describeAt(8), /beyond the end of 1 partition/);
});
