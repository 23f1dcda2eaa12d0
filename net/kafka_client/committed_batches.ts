/** Selects the committed record batches in one partition of a Fetch response. */
import { byteWindow } from "../../core/bytes/bytes.ts";
import {
  ATTRIBUTES_AT,
  BASE_OFFSET_AT,
  BATCH_HEADER_BYTES,
  CONTROL_BIT,
  CRC_AT,
  LAST_OFFSET_DELTA_AT,
  LEADER_EPOCH_AT,
  LENGTH_AT,
  MAGIC,
  MAGIC_AT,
  PRODUCER_ID_AT,
  RECORD_COUNT_AT,
  TRANSACTIONAL_BIT,
} from "../../core/log/kafka/batch_format.ts";
import type { FETCH } from "../protocol/kafka/messages/records.ts";
import { crc32c } from "../protocol/kafka/records/crc32c.ts";
import type { ValueOf } from "../protocol/kafka/schema.ts";

/** One partition of a Fetch response. */
export type FetchedPartition = ValueOf<
  typeof FETCH.response
>["topics"][number]["partitions"][number];

/** The result of `selectCommitted`. */
export interface CommittedBatches {
  batches: Uint8Array[];
  /** The end of the last whole batch, whether or not it was selected. */
  nextOffset: number;
  /** The leader epoch of that batch, or -1. */
  epoch: number;
  /** The reason why the batch after `nextOffset` cannot be read, if there is one. */
  fault?: "old_format" | "corrupt";
}

/** Returns the whole, valid batches that have committed records from `fromOffset` on. */
export function selectCommitted(
  { records, abortedTransactions, lastStableOffset }: FetchedPartition,
  fromOffset: number,
): CommittedBatches {
  const { view } = byteWindow(records);
  const pending = (abortedTransactions ?? [])
    .toSorted((a, b) => b.firstOffset - a.firstOffset);
  const abortedProducers = new Set<bigint>();
  const result: CommittedBatches = {
    batches: [],
    nextOffset: fromOffset,
    epoch: -1,
  };
  for (let at = 0, end; at + MAGIC_AT < records.length; at = end) {
    const magic = records[at + MAGIC_AT]!;
    if (magic < MAGIC) return { ...result, fault: "old_format" };
    end = at + LEADER_EPOCH_AT + view.getInt32(at + LENGTH_AT);
    if (end > records.length) break;
    const batch = records.subarray(at, end);
    const isValid = magic === MAGIC && end - at >= BATCH_HEADER_BYTES &&
      crc32c(batch.subarray(ATTRIBUTES_AT)) === view.getInt32(at + CRC_AT);
    if (!isValid) return { ...result, fault: "corrupt" };
    // Compaction removes records, but keeps the last offset of their batch.
    const lastOffset = Number(view.getBigInt64(at + BASE_OFFSET_AT)) +
      view.getInt32(at + LAST_OFFSET_DELTA_AT);
    if (lastStableOffset >= 0 && lastOffset >= lastStableOffset) break;
    // A transaction that began before `fromOffset` is in the list too.
    while (pending.length > 0 && pending.at(-1)!.firstOffset <= lastOffset) {
      abortedProducers.add(pending.pop()!.producerId);
    }
    const attributes = view.getUint16(at + ATTRIBUTES_AT);
    const producerId = view.getBigInt64(at + PRODUCER_ID_AT);
    const isControl = (attributes & CONTROL_BIT) !== 0;
    if (isControl && isAbortMarker(batch)) abortedProducers.delete(producerId);
    if (lastOffset < result.nextOffset) continue;
    result.nextOffset = lastOffset + 1;
    result.epoch = view.getInt32(at + LEADER_EPOCH_AT);
    const isAborted = (attributes & TRANSACTIONAL_BIT) !== 0 &&
      abortedProducers.has(producerId);
    const isEmpty = view.getInt32(at + RECORD_COUNT_AT) === 0;
    if (!isControl && !isAborted && !isEmpty) result.batches.push(batch);
  }
  return result;
}

/** Reports whether the key of a control batch, a version and a type, has type 0. */
function isAbortMarker(batch: Uint8Array): boolean {
  let at = BATCH_HEADER_BYTES;
  // The length, attributes, two deltas and key length precede the key.
  for (let field = 0; field < 5; field++, at++) {
    while ((batch[at] ?? 0) >= 0x80) at++;
  }
  return batch[at + 2] === 0 && batch[at + 3] === 0;
}
