/** Splits a batch of encoded records without copying them. */
import { sliceOffsets } from "../../../core/log/record/batch_offsets.ts";
import { RecordCursor } from "../../../core/log/record/record_walk.ts";
import type { PrintableBatch } from "./record_printer.ts";

/**
 * Splits the first `batch.count` records into batches of at most `countMax`
 * records. Each starts at the offset of its first record.
 */
export function* splitBatch(
  batch: PrintableBatch,
  countMax: number,
): Generator<PrintableBatch, void, undefined> {
  const { topic, timestampMaxMs, partition, appendTimeMs } = batch;
  const cursor = new RecordCursor(batch.records);
  for (let index = 0; index < batch.count;) {
    const count = Math.min(countMax, batch.count - index);
    const start = cursor.end;
    for (let n = 0; n < count; n++) cursor.next();
    const records = batch.records.subarray(start, cursor.end);
    const offsets = sliceOffsets(batch, { start: index, end: index + count });
    yield {
      ...offsets,
      topic,
      timestampMaxMs,
      partition,
      appendTimeMs,
      records,
    };
    index += count;
  }
}
