/** Sends requests about partitions to the brokers that lead them. */
import { isProglogError, type ProglogError } from "../../core/errors.ts";
import { describeKafkaPartition } from "../../core/text/vocabulary.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import { toReadError } from "./errors.ts";
import type { ClusterMetadata, TopicPartition } from "./types.ts";

/** Returns the key of a partition in maps, such as `orders/3`. */
export function toPartitionKey({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/** Returns the epoch with which a deposed leader rejects a request, or -1. */
export function getLeaderEpoch(
  { topics }: ClusterMetadata,
  { topic, partition }: TopicPartition,
): number {
  return topics.get(topic)?.leaderEpochs[partition] ?? -1;
}

/** Returns the topics of a request, in which each partition has its leader's epoch and `fields`. */
export function toRequestTopics<F extends object>(
  metadata: ClusterMetadata,
  partitions: readonly TopicPartition[],
  fields: F,
): {
  name: string;
  partitions: (F & { partitionIndex: number; currentLeaderEpoch: number })[];
}[] {
  const byTopic = [...Map.groupBy(partitions, ({ topic }) => topic)];
  return byTopic.map(([name, items]) => ({
    name,
    partitions: items.map((item) => ({
      ...fields,
      partitionIndex: item.partition,
      currentLeaderEpoch: getLeaderEpoch(metadata, item),
    })),
  }));
}

/**
 * Calls `send` for each leader, in parallel, and returns the response or the error of
 * each partition, in order. A failed request fails only the partitions in it. A partition
 * with a `replicaId` goes to that broker instead.
 */
export async function sendToLeaders<
  P extends TopicPartition & { readonly replicaId?: number | undefined },
  R extends { readonly partitionIndex: number; readonly errorCode: number },
>(
  { topics }: ClusterMetadata,
  partitions: readonly P[],
  send: (brokerId: number, led: P[], leaderCount: number) => Topics<R>,
): Promise<(R | ProglogError)[]> {
  const results = new Map<string, R | ProglogError>();
  const getLeader = (p: P) =>
    p.replicaId ?? topics.get(p.topic)?.leaderIds[p.partition] ?? -1;
  const byLeader = Map.groupBy(partitions, getLeader);
  byLeader.delete(-1);
  await Promise.all([...byLeader].map(async ([brokerId, led]) => {
    try {
      for (const topic of await send(brokerId, led, byLeader.size)) {
        for (const row of topic.partitions) {
          results.set(`${topic.name}/${row.partitionIndex}`, row);
        }
      }
    } catch (error) {
      if (!isProglogError(error) || error.code === "cancelled") throw error;
      for (const p of led) results.set(toPartitionKey(p), error);
    }
  }));
  return partitions.map((p) => {
    const row = results.get(toPartitionKey(p));
    if (isProglogError(row) || row?.errorCode === 0) return row;
    const code = row?.errorCode || topics.get(p.topic)?.errorCode ||
      KAFKA_ERROR.LEADER_NOT_AVAILABLE;
    return toReadError(code, `read ${describeKafkaPartition(p)}`);
  });
}

/** The topics of a response. */
type Topics<R> = Promise<readonly { name: string; partitions: readonly R[] }[]>;
