/**
 * Measures and truncates a torn tail: the end of a log from the first damage on,
 * if nothing proves that the damaged entry was durable. That is no proof of the
 * opposite, because the last entries may have been damaged after their sync.
 */
import type { Disk } from "../../env.ts";
import { findPaddingStart } from "../segment/padding.ts";
import type { RecoveryScan } from "./recovery_scan.ts";
import {
  type FoundSegment,
  readSegmentHeader,
  removeSegment,
} from "../segment/segment_files.ts";
import { SEGMENT_HEADER_BYTES } from "../segment/segment_header.ts";
import { replaceWithEmptySegment } from "./segment_repair.ts";
import { isUnfinishedWrite } from "../segment/unfinished_write.ts";

/** The part of a log that recovery truncates. */
export interface TornTail {
  /** The segment in which it begins. */
  readonly file: string;
  readonly position: number;
  /** The description of the damage at that position. */
  readonly reason: string;
  /** Its size, excluding padding. */
  readonly sizeBytes: number;
  /**
   * Whether it may hold entries that were synced, and so acknowledged. It cannot
   * if it is empty or begins with an unfinished write.
   */
  readonly mayHaveBeenDurable: boolean;
}

/** The directory of a log, and the observer of its recovery. */
export interface TornTailContext {
  readonly disk: Disk;
  readonly directory: string;
  /** See `LogOptions.beforeTruncate`. */
  readonly beforeTruncate?: ((tail: TornTail) => Promise<void>) | undefined;
}

/**
 * Truncates the log at the damage that `scan` found, removing later segments
 * newest first. Resolves to the torn tail, or to undefined if there was nothing
 * but padding.
 */
export async function truncateTornTail(
  { disk, directory, beforeTruncate }: TornTailContext,
  segments: readonly FoundSegment[],
  scan: RecoveryScan,
): Promise<TornTail | undefined> {
  const { damage, active } = scan;
  if (damage === undefined) return undefined;
  const { position, reason, segmentNumber } = damage;
  const { path, sizeBytes: end } = segments[segmentNumber]!;
  const keptFile = position > 0 ? active?.file : undefined;
  const removed = segments.slice(segmentNumber + (keptFile ? 1 : 0));
  const sizeBytes = removed.reduce(
    (sum, segment) => sum + segment.sizeBytes,
    keptFile
      ? findPaddingStart(keptFile, { from: position, end }) - position
      : 0,
  );
  const mayHaveBeenDurable = sizeBytes > 0 &&
    !(keptFile && isUnfinishedWrite(keptFile, position));
  const tail = sizeBytes > 0 || removed.length > 0
    ? { file: path, position, reason, sizeBytes, mayHaveBeenDurable }
    : undefined;
  if (tail !== undefined) await beforeTruncate?.(tail);
  // The only readable copy of the header may be in a segment that is about to go.
  const isReplaced = active !== undefined &&
    position === SEGMENT_HEADER_BYTES &&
    readSegmentHeader(active.file) === undefined;
  if (isReplaced) {
    scan.replaceActive(
      await replaceWithEmptySegment(disk, directory, active.info),
    );
  }
  for (const { firstIndex } of removed.toReversed()) {
    await removeSegment(disk, directory, firstIndex);
  }
  if (!isReplaced) keptFile?.truncate(position);
  return tail;
}
