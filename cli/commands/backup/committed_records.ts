/**
 * Applies the transactions in a backup's state to its records. A complete restore
 * installs that state instead, so only a restore of single logs needs this.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  type BackupBatch,
  type BackupHead,
  batchEndOffset,
} from "../../../core/cluster/backup/backup_codec.ts";
import type { LogState } from "../../../core/cluster/logs/logs.ts";
import type { Sections } from "../../../core/cluster/sections.ts";
import type { Transactions } from "../../../core/cluster/transactions/transactions.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";

/**
 * Yields the batches of a backup without their aborted records, and then the
 * records of native transactions that were committed but not yet appended.
 */
export async function* selectCommitted(
  batches: AsyncIterable<BackupBatch>,
  { head, sections, logs }: {
    readonly head: BackupHead;
    readonly sections: Sections;
    readonly logs: readonly LogState[];
  },
): AsyncGenerator<BackupBatch> {
  for await (const batch of batches) {
    const committed = omitAborted(batch, sections.transactions);
    if (committed.appends.length > 0) yield committed;
  }
  for (const { id: logId, nextOffset } of logs) {
    let baseOffset = nextOffset;
    for (const { records, count } of sections.atomicWrites.listParts(logId)) {
      const appends = [{ count, timeMs: head.createdMs }];
      yield { logId, baseOffset, appends, records };
      baseOffset += count;
    }
  }
}

/** Returns a batch with gaps in place of its aborted records. */
export function omitAborted(
  batch: BackupBatch,
  transactions: Transactions,
): BackupBatch {
  const { logId, baseOffset, records } = batch;
  const first = transactions.findVisible(logId, baseOffset);
  if (first.from === baseOffset && first.end >= batchEndOffset(batch)) {
    return batch;
  }
  const appends: BackupBatch["appends"][number][] = [];
  const parts: Uint8Array[] = [];
  let [offset, keptEndOffset, position] = [baseOffset, baseOffset, 0];
  for (const { count, timeMs, skipCount = 0 } of batch.appends) {
    offset += skipCount;
    for (const endOffset = offset + count; offset < endOffset;) {
      const visible = transactions.findVisible(logId, offset);
      const from = Math.min(visible.from, endOffset);
      const start = skipRecords(records, position, from - offset);
      offset = Math.min(visible.end, endOffset);
      position = skipRecords(records, start, offset - from);
      if (from === offset) continue;
      appends.push({
        count: offset - from,
        timeMs,
        skipCount: from - keptEndOffset,
      });
      parts.push(records.subarray(start, position));
      keptEndOffset = offset;
    }
  }
  return { logId, baseOffset, appends, records: concatBytes(parts) };
}
