/** Changes the settings of share groups, on proglog or on Kafka. */
import assert from "node:assert/strict";
import { INCREMENTAL_ALTER_CONFIGS } from "../../../net/protocol/kafka/messages/topics.ts";
import type { KafkaClient } from "../../support/kafka_client.ts";

const GROUP_RESOURCE = 32;

/** Makes groups that do not exist yet start at the first record of each partition. */
export async function startAtEarliest(
  kafka: KafkaClient,
  groupIds: readonly string[],
): Promise<void> {
  const { results } = await kafka.request(INCREMENTAL_ALTER_CONFIGS, 1, {
    resources: groupIds.map((resourceName) => ({
      resourceType: GROUP_RESOURCE,
      resourceName,
      configs: [{ name: "share.auto.offset.reset", value: "earliest" }],
    })),
  });
  for (const { errorCode, errorMessage } of results) {
    assert.equal(errorCode, 0, `${errorMessage}`);
  }
}
