/** Lists the offsets at which the partitions of a Kafka cluster start and end. */
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { describeKafkaPartition } from "../../core/text/vocabulary.ts";
import { LIST_OFFSETS } from "../protocol/kafka/messages/records.ts";
import { sendToLeaders, toRequestTopics } from "./leaders.ts";
import type * as kafka from "./types.ts";

/** The timestamps with which ListOffsets selects the start and the end. */
const EARLIEST = -2;
const LATEST = -1;
const READ_UNCOMMITTED = 0;
/** The isolation level that hides open and aborted transactions. */
export const READ_COMMITTED = 1;
/** The replica ID of a consumer, for which a log ends at its high watermark. */
const CONSUMER_ID = -1;
/** The replica ID of a debugging tool, which also sees the unreplicated end of a log. */
const DEBUGGING_ID = -2;

/** A search for the first offset with at least a timestamp. */
export interface OffsetQuery {
  readonly timestamp: number;
  readonly isolationLevel?: number;
  readonly replicaId?: number;
  readonly signal?: AbortSignal;
}

/** Returns the ends of each partition, or its error, in the order of `partitions`. */
export async function listEnds(
  client: kafka.KafkaClient,
  metadata: kafka.ClusterMetadata,
  partitions: readonly kafka.TopicPartition[],
  options: { readonly signal?: AbortSignal } = {},
): Promise<(kafka.PartitionEnds | ProglogError)[]> {
  const list = (query: OffsetQuery) =>
    listOffsets(client, metadata, partitions, { ...options, ...query });
  // Offsets only grow, so the start is not above the others.
  const starts = await list({ timestamp: EARLIEST });
  const ends = await list({ timestamp: LATEST });
  // Read last, the stable offset is below the end only if a transaction is open.
  const stables = await list({
    timestamp: LATEST,
    isolationLevel: READ_COMMITTED,
  });
  return ends.map((endOffset, n) => {
    const startOffset = starts[n]!;
    const stableOffset = stables[n]!;
    if (isProglogError(startOffset)) return startOffset;
    if (isProglogError(stableOffset)) return stableOffset;
    if (isProglogError(endOffset)) return endOffset;
    return {
      startOffset,
      stableOffset: Math.min(stableOffset, endOffset),
      endOffset,
    };
  });
}

/**
 * Like `listEnds`, but returns the end of each leader's log. That includes the records which
 * it has acknowledged with acks=1, and which consumers cannot read before they are replicated.
 */
export function listLeaderEnds(
  client: kafka.KafkaClient,
  metadata: kafka.ClusterMetadata,
  partitions: readonly kafka.TopicPartition[],
): Promise<(number | ProglogError)[]> {
  const query = { timestamp: LATEST, replicaId: DEBUGGING_ID };
  return listOffsets(client, metadata, partitions, query);
}

/** Returns the offset that a query selects in each partition, -1 if none, or an error. */
export async function listOffsets(
  client: kafka.KafkaClient,
  metadata: kafka.ClusterMetadata,
  partitions: readonly kafka.TopicPartition[],
  {
    timestamp,
    isolationLevel = READ_UNCOMMITTED,
    replicaId = CONSUMER_ID,
    signal,
  }: OffsetQuery,
): Promise<(number | ProglogError)[]> {
  // Only a leader responds, so a follower that a partition prefers does not apply.
  const wanted = partitions.map(({ topic, partition }) => (
    { topic, partition }
  ));
  const rows = await sendToLeaders(metadata, wanted, async (brokerId, led) => {
    const topics = toRequestTopics(metadata, led, { timestamp });
    const request = { replicaId, isolationLevel, timeoutMs: 30_000, topics };
    const options = { signal, brokerId, versionMin: 2 };
    return (await client.send(LIST_OFFSETS, request, options)).topics;
  });
  return rows.map((row, n) => {
    if (isProglogError(row)) return row;
    if (Number.isSafeInteger(row.offset)) return row.offset;
    const name = describeKafkaPartition(wanted[n]!);
    const message = `Cannot read ${name}: its offsets exceed 2^53`;
    return new ProglogError("invalid_argument", message);
  });
}
