/** Lists the offsets at which earlier leader epochs of Kafka partitions have ended. */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { OFFSET_FOR_LEADER_EPOCH } from "../protocol/kafka/messages/records.ts";
import { sendToLeaders, toRequestTopics } from "./leaders.ts";
import type * as kafka from "./types.ts";

/** Returns the end of one epoch in each partition, -1 if it is unknown, or an error. */
export async function listEpochEnds(
  client: kafka.KafkaClient,
  metadata: kafka.ClusterMetadata,
  partitions: readonly kafka.TopicPartition[],
  { leaderEpoch, signal }: {
    readonly leaderEpoch: number;
    readonly signal?: AbortSignal;
  },
): Promise<(number | ProglogError)[]> {
  const rows = await sendToLeaders(
    metadata,
    partitions,
    async (brokerId, led) => {
      const topics = toRequestTopics(metadata, led, { leaderEpoch });
      const options = { signal, brokerId };
      return (await client.send(OFFSET_FOR_LEADER_EPOCH, { topics }, options))
        .topics;
    },
  );
  return rows.map((row) => isProglogError(row) ? row : row.endOffset);
}
