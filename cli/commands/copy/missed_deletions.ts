/** Stops a copy whose source no longer has the tombstones that its target needs. */
import { ProglogError } from "../../../core/errors.ts";
import { offsetAfter } from "../../../core/log/record/batch_offsets.ts";
import type { DescribedSide } from "./copy_side.ts";

/** Returns the error for a copy that cannot continue at `offset`. */
export function missedDeletionError(
  source: string,
  offset: number,
  cause?: ProglogError,
): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot continue the copy of "${source}" at offset ${offset}: compaction may have removed tombstones that were not copied, so the target could keep deleted keys`,
    { details: { kind: "copy_missed_deletion" }, cause },
  );
}

/**
 * Throws if a compacted source that was restored has a gap at or after `offset`. A backup
 * file does not say whether a gap held a tombstone.
 */
export async function checkRestoredGaps(
  { client, log, info }: DescribedSide,
  offset: number,
): Promise<void> {
  if (!info.compact || offset === 0) return;
  let next = Math.max(offset, info.lowestOffset);
  for await (
    const batch of client.consume({
      log,
      offset: next,
      allowMissedDeletions: true,
    })
  ) {
    if (offsetAfter(batch) - next > batch.count) {
      throw missedDeletionError(log, offset);
    }
    next = offsetAfter(batch);
  }
}
