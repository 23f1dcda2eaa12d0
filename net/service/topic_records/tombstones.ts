/**
 * Finds the partitions that need a copy of a tombstone. A key can be outside the
 * partition that its hash selects: Kafka clients use different hash functions, a
 * producer may choose any partition, and growth moves no records.
 */
import type { Topic } from "../../../core/cluster/topics/topics.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type { RaftGroup } from "../raft_group.ts";
import {
  findKeyPartitions,
  findWithheldKeys,
  isCompactedLog,
} from "../records/key_search.ts";
import type { Call } from "../types.ts";

/** A tombstone of a request, and the partition that it is assigned to. */
interface Tombstone {
  readonly partition: number;
  readonly key: Uint8Array;
  readonly encoded: Uint8Array;
  /** The partitions in which the key has a withheld value. */
  readonly withheldIn: number[];
}

/**
 * Returns, by partition, the encoded tombstones of `batches` whose key has a value
 * in that partition although they are assigned to another. Withheld values count.
 * Tombstones erase nothing unless the topic is compacted. Throws like
 * `findKeyPartitions`.
 */
export async function findTombstoneCopies(
  raftGroup: RaftGroup,
  call: Call,
  { topic, batches, placedKeys = [] }: {
    readonly topic: Topic;
    readonly batches: ReadonlyMap<number, Uint8Array>;
    /** The keys, in base64, whose records are already in all their partitions. */
    readonly placedKeys?: Iterable<string> | undefined;
  },
): Promise<Map<number, Uint8Array>> {
  const isCompacted = topic.logIds.some((id) => isCompactedLog(raftGroup, id));
  if (topic.logIds.length === 1 || !isCompacted) return new Map();
  const tombstones = selectTombstones(batches);
  for (const key of placedKeys) tombstones.delete(key);
  if (tombstones.size === 0) return new Map();
  // Withheld records are searched first. In the other order, both searches would
  // miss the records of a transaction that ends in between.
  for (const [partition, logId] of topic.logIds.entries()) {
    if (!isCompactedLog(raftGroup, logId)) continue;
    const search = { log: raftGroup.replica.logById(logId), keys: tombstones };
    for (const key of await findWithheldKeys(raftGroup, call, search)) {
      tombstones.get(key)!.withheldIn.push(partition);
    }
  }
  const copies = new Map<number, Uint8Array[]>();
  for (
    const { partition: home, key, encoded, withheldIn } of tombstones.values()
  ) {
    const readableIn = await findKeyPartitions(raftGroup, call, { topic, key });
    const holders = [...new Set([...readableIn, ...withheldIn])];
    for (const partition of holders.filter((holder) => holder !== home)) {
      if (!copies.get(partition)?.push(encoded)) {
        copies.set(partition, [encoded]);
      }
    }
  }
  return new Map(
    copies.entries().map(([partition, list]) => [partition, concatBytes(list)]),
  );
}

/** Returns one tombstone for each key that has any, by the key in base64. */
function selectTombstones(
  batches: ReadonlyMap<number, Uint8Array>,
): Map<string, Tombstone> {
  const tombstones = new Map<string, Tombstone>();
  for (const [partition, records] of batches) {
    for (const cursor = new RecordCursor(records); cursor.next();) {
      if (!cursor.isTombstone) continue;
      const key = records.subarray(cursor.keyStart, cursor.keyEnd);
      const encoded = records.subarray(cursor.start, cursor.end);
      tombstones.set(key.toBase64(), {
        partition,
        key,
        encoded,
        withheldIn: [],
      });
    }
  }
  return tombstones;
}
