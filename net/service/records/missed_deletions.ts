/**
 * Detects that a reader without a cursor has missed the deletion of a key. A cursor keeps
 * the tombstones ahead of it, but the cluster does not know the position of other readers.
 *
 * Compaction first removes the values that a tombstone deletes, which advances the log's
 * `cleanOffset`. Much later it removes the tombstone, which advances `expiredOffset`.
 *
 * ```
 *   offset 3   anna=Berlin      removed first
 *   offset 9   anna=tombstone   removed later
 * ```
 *
 * A reader at offset 5 needs the tombstone only if it has read the value, and so started
 * while `cleanOffset` was at most 9. Each reader therefore carries the clean offset from
 * its start. Both offsets of the log are in the manifest, which all nodes share.
 */
import { ProglogError } from "../../../core/errors.ts";
import type { ServedLog } from "../replica.ts";

/** The fields of a request that describe the records which its reader has. */
export interface ReaderHistory {
  /** The offset at which the read starts. */
  readonly offset: number;
  /** Whether the reader has the records before `offset`. */
  readonly needsDeletions?: boolean | undefined;
  /** The reader's clean offset, if it has one. */
  readonly cleanOffset?: number | undefined;
}

/** Returns the offset below which a reader needs no tombstone. */
export function findCleanOffset(
  log: ServedLog,
  { offset, needsDeletions, cleanOffset }: ReaderHistory,
): number {
  const isNew = !needsDeletions || offset === 0 ||
    (cleanOffset === undefined && offset <= log.lowestOffset);
  // This node may still have values that the reader's previous node had removed.
  return isNew ? log.cleanOffset : Math.min(cleanOffset ?? 0, log.cleanOffset);
}

/** Throws `offset_out_of_range` if a tombstone that a reader may need has been removed. */
export function checkDeletionsKept(
  { expiredOffset }: ServedLog,
  { offset, cleanOffset }: {
    readonly offset: number;
    readonly cleanOffset: number;
  },
): void {
  if (expiredOffset <= Math.max(offset, cleanOffset)) return;
  throw new ProglogError(
    "offset_out_of_range",
    `Cannot continue at offset ${offset} without missing deleted keys: compaction has removed the tombstones below offset ${expiredOffset}. Read the topic again from its start; a cursor or a group keeps the tombstones that it needs`,
    {
      details: {
        kind: "missed_deletion",
        offset,
        expired_offset: expiredOffset,
      },
    },
  );
}
