/**
 * Finds the partitions that need a copy of a tombstone. A key can be outside the
 * partition that its hash selects: Kafka clients use different hash functions, a
 * producer may choose any partition, and growth moves no records.
 */
import { toBase64 } from "../../../core/bytes/base64.ts";
import type { Topic } from "../../../core/cluster/topics.ts";
import { RecordCursor } from "../../../core/log/record_walk.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import type { RaftGroup } from "../raft_group.ts";
import { findKeyPartitions, isCompactedLog } from "../records/key_search.ts";
import type { Call } from "../types.ts";

/** A tombstone of a request, and the partition that it is assigned to. */
interface Tombstone {
  readonly partition: number;
  readonly key: Uint8Array;
  readonly encoded: Uint8Array;
}

/**
 * Returns, by partition, the encoded tombstones of `batches` whose key has a value
 * in that partition although they are assigned to another. Tombstones erase
 * nothing unless the topic is compacted. Throws like `findKeyPartitions`.
 */
export async function findTombstoneCopies(
  group: RaftGroup,
  call: Call,
  { topic, batches }: {
    readonly topic: Topic;
    readonly batches: ReadonlyMap<number, Uint8Array>;
  },
): Promise<Map<number, Uint8Array>> {
  const isCompacted = topic.logIds.some((id) => isCompactedLog(group, id));
  if (topic.logIds.length === 1 || !isCompacted) return new Map();
  const copies = new Map<number, Uint8Array[]>();
  for (const { partition: home, key, encoded } of selectTombstones(batches)) {
    const holders = await findKeyPartitions(group, call, { topic, key });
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

/** Returns one tombstone for each key that has any. */
function selectTombstones(
  batches: ReadonlyMap<number, Uint8Array>,
): Iterable<Tombstone> {
  const tombstones = new Map<string, Tombstone>();
  for (const [partition, records] of batches) {
    for (const cursor = new RecordCursor(records); cursor.next();) {
      if (!cursor.isTombstone) continue;
      const key = records.subarray(cursor.keyStart, cursor.keyEnd);
      const encoded = records.subarray(cursor.start, cursor.end);
      tombstones.set(toBase64(key), { partition, key, encoded });
    }
  }
  return tombstones.values();
}
