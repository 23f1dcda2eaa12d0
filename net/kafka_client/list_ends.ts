/** Lists the offsets at which the partitions of a Kafka cluster start and end. */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { LIST_OFFSETS } from "../protocol/kafka/messages/records.ts";
import { sendToLeaders } from "./leaders.ts";
import type * as kafka from "./types.ts";

/** The timestamps with which ListOffsets selects the start and the end. */
const EARLIEST = -2;
const LATEST = -1;
const READ_UNCOMMITTED = 0;
/** The isolation level that hides open and aborted transactions. */
export const READ_COMMITTED = 1;

/** Returns the ends of each partition, or its error, in the order of `partitions`. */
export async function listEnds(
  client: kafka.KafkaClient,
  metadata: kafka.ClusterMetadata,
  partitions: readonly kafka.TopicPartition[],
  options: { readonly signal?: AbortSignal } = {},
): Promise<(kafka.PartitionEnds | ProglogError)[]> {
  const list = (timestamp: number, isolationLevel: number) =>
    sendToLeaders(metadata, partitions, async (brokerId, led) => {
      const byTopic = [...Map.groupBy(led, (p) => p.topic)];
      const topics = byTopic.map(([name, ps]) => ({
        name,
        partitions: ps.map((p) => ({ partitionIndex: p.partition, timestamp })),
      }));
      const request = { isolationLevel, timeoutMs: 30_000, topics };
      const target = { ...options, brokerId, versionMin: 2 };
      return (await client.send(LIST_OFFSETS, request, target)).topics;
    });
  // Offsets only grow, so this order keeps the three results sorted.
  const starts = await list(EARLIEST, READ_UNCOMMITTED);
  const stables = await list(LATEST, READ_COMMITTED);
  const ends = await list(LATEST, READ_UNCOMMITTED);
  return ends.map((end, n) => {
    const start = starts[n]!;
    const stable = stables[n]!;
    if (isProglogError(start)) return start;
    if (isProglogError(stable)) return stable;
    if (isProglogError(end)) return end;
    return {
      startOffset: start.offset,
      stableOffset: stable.offset,
      endOffset: end.offset,
    };
  });
}
