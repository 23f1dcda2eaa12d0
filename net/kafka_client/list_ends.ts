/** Lists the offsets at which the partitions of a Kafka cluster start and end. */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { LIST_OFFSETS } from "../protocol/kafka/messages/records.ts";
import { toSourceError } from "./errors.ts";
import { formatPartition, requestFromLeaders } from "./leaders.ts";
import type {
  ClusterMetadata,
  KafkaClient,
  PartitionEnds,
  TopicPartition,
} from "./types.ts";

/** The ListOffsets queries. Offsets only grow, so this order keeps the results sorted. */
const QUERIES = [
  { field: "startOffset", timestamp: -2, isolationLevel: 0 },
  { field: "stableOffset", timestamp: -1, isolationLevel: 1 },
  { field: "endOffset", timestamp: -1, isolationLevel: 0 },
] as const;

/** Returns the ends of each partition, or its error, in the order of `partitions`. */
export function listEnds(
  client: KafkaClient,
  metadata: ClusterMetadata,
  partitions: readonly TopicPartition[],
  options: { readonly signal?: AbortSignal } = {},
): Promise<(PartitionEnds | ProglogError)[]> {
  return requestFromLeaders(metadata, partitions, async (brokerId, led) => {
    const byName = new Map(led.map((p) => [formatPartition(p), p]));
    const byTopic = [...Map.groupBy(led, (p) => p.topic)];
    let results = new Map<TopicPartition, PartitionEnds | ProglogError>(
      led.map((p) => [p, { startOffset: 0, stableOffset: 0, endOffset: 0 }]),
    );
    for (const { field, timestamp, isolationLevel } of QUERIES) {
      const { topics } = await client.send(LIST_OFFSETS, {
        isolationLevel,
        timeoutMs: 30_000,
        topics: byTopic.map(([name, list]) => ({
          name,
          partitions: list.map((p) => ({
            partitionIndex: p.partition,
            timestamp,
          })),
        })),
      }, { ...options, brokerId, versionMin: 2 });
      const earlier = results;
      results = new Map();
      for (const { name: topic, partitions } of topics) {
        for (const { partitionIndex, errorCode, offset } of partitions) {
          const name = formatPartition({ topic, partition: partitionIndex });
          const p = byName.get(name);
          const ends = p && earlier.get(p);
          if (!p || !ends) continue;
          if (isProglogError(ends)) results.set(p, ends);
          else if (errorCode !== 0) {
            results.set(p, toSourceError(errorCode, `list offsets of ${name}`));
          } else if (offset >= 0) results.set(p, { ...ends, [field]: offset });
        }
      }
    }
    return results;
  });
}
