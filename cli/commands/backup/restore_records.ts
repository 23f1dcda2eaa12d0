/** Appends the records of a backup to a restored log, each once and at its offset. */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import {
  type BackupBatch,
  batchEndOffset,
} from "../../../core/cluster/backup/backup_codec.ts";
import { skipRecords } from "../../../core/log/record/record_walk.ts";
import type { ConsumeBatch } from "../../../net/client/mod.ts";
import { type CopyTarget, halve } from "../copy/copy_target.ts";
import { findRecord, isCopyOf } from "../copy/same_offsets.ts";
import { checkNotShifted, foreignRecordError } from "./resume_checks.ts";

/** The size up to which the batches of a log are merged. */
const MERGED_BYTES_MAX = 256 * 1024;
/** The size of the records, and the number of batches, that are held for merging. */
const HELD_BYTES_MAX = 8 * 1024 * 1024;
const HELD_BATCHES_MAX = 50_000;

/**
 * Merges small batches, and keeps the order within each log. An archive has a batch for
 * each original append, and each append of a restore waits for a commit.
 */
export async function* mergeBatches(
  batches: AsyncIterable<BackupBatch>,
): AsyncGenerator<BackupBatch> {
  const held: BackupBatch[] = [];
  let sizeBytes = 0;
  for await (const batch of batches) {
    held.push(batch);
    sizeBytes += batch.records.length;
    if (sizeBytes < HELD_BYTES_MAX && held.length < HELD_BATCHES_MAX) continue;
    yield* mergeByLog(held.splice(0));
    sizeBytes = 0;
  }
  yield* mergeByLog(held);
}

function* mergeByLog(batches: readonly BackupBatch[]): Generator<BackupBatch> {
  for (const ofLog of Map.groupBy(batches, ({ logId }) => logId).values()) {
    const pending: BackupBatch[] = [];
    let sizeBytes = 0;
    for (const batch of ofLog) {
      sizeBytes += batch.records.length;
      if (pending.length > 0 && sizeBytes > MERGED_BYTES_MAX) {
        yield concatBatches(pending.splice(0));
        sizeBytes = batch.records.length;
      }
      pending.push(batch);
    }
    yield concatBatches(pending);
  }
}

/** Concatenates batches of one log that are in the order of their offsets. None may be empty. */
function concatBatches(batches: readonly BackupBatch[]): BackupBatch {
  const { logId, baseOffset } = batches[0]!;
  let endOffset = baseOffset;
  const appends = batches.flatMap((batch) => {
    const first = batch.appends[0]!;
    const skipCount = (first.skipCount ?? 0) + batch.baseOffset - endOffset;
    endOffset = batchEndOffset(batch);
    return batch.appends.with(0, { ...first, skipCount });
  });
  const records = concatBytes(batches.map((batch) => batch.records));
  return { logId, baseOffset, appends, records };
}

/** Appends the records of a batch that the target lacks. `parts` holds them all. */
export async function appendBatch(
  target: CopyTarget,
  batch: BackupBatch,
  parts: readonly ConsumeBatch[],
): Promise<void> {
  // An append may store only a part of the batch, and so may an earlier or concurrent run.
  for (;;) {
    await checkLastRecord(target, batch);
    checkNotShifted(target);
    if (batchEndOffset(batch) <= target.nextSourceOffset) return;
    let missing = omitBefore(parts, target.nextSourceOffset);
    while (await target.append(missing) === "too_large") {
      missing = halve(missing)[0]!;
    }
  }
}

/** Returns batches of consecutive records without the records before an offset. */
function omitBefore(
  parts: readonly ConsumeBatch[],
  offset: number,
): ConsumeBatch[] {
  return parts.filter(({ baseOffset, count }) => baseOffset + count > offset)
    .map((part) => {
      const omittedCount = offset - part.baseOffset;
      if (omittedCount <= 0) return part;
      const start = skipRecords(part.records, 0, omittedCount);
      return {
        ...part,
        baseOffset: offset,
        count: part.count - omittedCount,
        records: part.records.subarray(start),
      };
    });
}

/**
 * If a target keeps offsets and ends within a batch, verifies that its last
 * record is from that batch. A record of another writer would hide the backup's
 * record at the same offset.
 */
async function checkLastRecord(
  target: CopyTarget,
  batch: BackupBatch,
): Promise<void> {
  const offset = target.endOffset - 1;
  const isInBatch = offset >= batch.baseOffset &&
    offset < batchEndOffset(batch);
  if (!target.keepsOffsets || !isInBatch) return;
  const copy = await target.readLastRecord();
  if (copy === undefined) return;
  const original = splitByAppendTime(batch)
    .map((part) => findRecord(part, offset))
    .find((record) => record !== undefined);
  if (original !== undefined && isCopyOf(copy, original)) return;
  throw foreignRecordError(offset);
}

/** Splits a batch into batches of consecutive records that share an append time. */
export function splitByAppendTime(batch: BackupBatch): ConsumeBatch[] {
  const nextOffset = batchEndOffset(batch);
  let { baseOffset } = batch;
  let position = 0;
  return batch.appends.map(({ count, timeMs: appendTimeMs, skipCount }) => {
    baseOffset += skipCount ?? 0;
    const end = skipRecords(batch.records, position, count);
    const records = batch.records.subarray(position, end);
    const subBatch = { baseOffset, count, appendTimeMs, nextOffset, records };
    position = end;
    baseOffset += count;
    return subBatch;
  });
}
