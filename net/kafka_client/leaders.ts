/** Sends requests about partitions to the brokers that lead them. */
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { KAFKA_ERROR } from "../protocol/kafka/error_codes.ts";
import { toSourceError } from "./errors.ts";
import type { ClusterMetadata, TopicPartition } from "./types.ts";

/** Returns the name of a partition in messages, such as `orders/3`. */
export function formatPartition({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}

/**
 * Calls `request` for each leader of `partitions`, in parallel, and returns the results
 * in the order of `partitions`. A failed request fails only the partitions in it.
 */
export async function requestFromLeaders<P extends TopicPartition, R>(
  metadata: ClusterMetadata,
  partitions: readonly P[],
  request: (
    brokerId: number,
    partitions: readonly P[],
    leaderCount: number,
  ) => Promise<ReadonlyMap<P, R | ProglogError>>,
): Promise<(R | ProglogError)[]> {
  const results = new Map<P, R | ProglogError>();
  const byLeader = Map.groupBy(
    partitions,
    (p) => metadata.topics.get(p.topic)?.leaderIds[p.partition] ?? -1,
  );
  byLeader.delete(-1);
  await Promise.all([...byLeader].map(async ([brokerId, led]) => {
    try {
      const responses = await request(brokerId, led, byLeader.size);
      for (const [p, result] of responses) results.set(p, result);
    } catch (error) {
      if (!isProglogError(error) || error.code === "cancelled") throw error;
      for (const p of led) results.set(p, error);
    }
  }));
  return partitions.map((p) =>
    results.get(p) ?? toSourceError(
      metadata.topics.get(p.topic)?.errorCode ||
        KAFKA_ERROR.LEADER_NOT_AVAILABLE,
      `read ${formatPartition(p)}`,
    )
  );
}

/** Returns the error for a partition that the source cannot provide. */
export function partitionError(
  code: ProglogError["code"],
  partition: TopicPartition,
  reason: string,
): ProglogError {
  const name = formatPartition(partition);
  return new ProglogError(code, `Cannot read ${name} of the source: ${reason}`);
}
