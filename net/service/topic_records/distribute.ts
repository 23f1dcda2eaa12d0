/** Splits the records of a request into one batch for each partition. */
import {
  KEYLESS_RUN_BYTES,
  partitionForKey,
} from "../../../core/log/record/partitioner.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import { concatBytes } from "../../../core/bytes/bytes.ts";

/** The parameters that determine the partition of each record. */
export interface DistributionRule {
  /** The partition of all records, or undefined if their keys decide. */
  readonly partition: number | undefined;
  readonly partitionCount: number;
  /** A non-negative integer that selects the first partition of records without a key. */
  readonly keylessSeed: number;
  /**
   * The partitions that replace the hash of some keys, by the key in base64. A record
   * goes to the first, and each other one gets a copy.
   */
  readonly placements?: ReadonlyMap<string, readonly number[]> | undefined;
}

/** The records of a request, by partition. */
export interface Distribution {
  /** The encoded records of each partition that gets any, in their original order. */
  readonly batches: ReadonlyMap<number, Uint8Array>;
  /** The partition of each record, and its offset relative to its batch. */
  readonly offsets: { readonly partition: number; offset: number }[];
}

/** Assigns valid, encoded records to partitions. The result is deterministic. */
export function distribute(
  records: Uint8Array,
  rule: DistributionRule,
): Distribution {
  const { partitionCount, keylessSeed } = rule;
  const parts = new Map<number, Uint8Array[]>();
  const offsets: Distribution["offsets"] = [];
  let keylessBytes = 0;
  for (const cursor = new RecordCursor(records); cursor.next();) {
    const { start, end, keyStart, keyEnd, hasKey } = cursor;
    const keylessRun = Math.floor(keylessBytes / KEYLESS_RUN_BYTES);
    const placement = rule.placements?.get(
      records.subarray(keyStart, keyEnd).toBase64(),
    );
    const partition = rule.partition ?? placement?.[0] ??
      (hasKey
        ? partitionForKey(records.subarray(keyStart, keyEnd), partitionCount)
        : (keylessSeed + keylessRun) % partitionCount);
    if (!hasKey) keylessBytes += Math.min(end - start, KEYLESS_RUN_BYTES);
    const list = parts.get(partition) ?? [];
    if (list.length === 0) parts.set(partition, list);
    offsets.push({ partition, offset: list.length });
    list.push(records.subarray(start, end));
    if (placement === undefined) continue;
    for (const other of placement.slice(1)) {
      const copy = records.subarray(start, end);
      if (!parts.get(other)?.push(copy)) parts.set(other, [copy]);
    }
  }
  const batches = new Map<number, Uint8Array>();
  for (const [partition, list] of parts) {
    batches.set(partition, parts.size === 1 ? records : concatBytes(list));
  }
  return { batches, offsets };
}
