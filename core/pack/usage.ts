/** Measures how much of each pack is still live, from the manifest alone. */
import {
  type Extent,
  LOGS_PER_PAUSE,
  type LogStarts,
  type Manifest,
  type Pack,
} from "./manifest.ts";
import type { Pause } from "./run.ts";

/** The live contents of one pack. */
export interface PackUsage {
  readonly pack: Pack;
  /** The number of extents that have live records. The pack is dead if it is 0. */
  extentCount: number;
  /**
   * The estimated source size of the live records. It is less than the pack's
   * source size exactly if the pack holds records that are no longer needed.
   */
  liveBytes: number;
  /** The lowest and the highest ID of the logs with live records. */
  firstLogId: number;
  lastLogId: number;
}

/** Returns the usage of each pack of a manifest. */
export async function measureUsage(
  manifest: Manifest,
  { starts, pause }: { readonly starts: LogStarts; readonly pause: Pause },
): Promise<PackUsage[]> {
  const usages = new Map<Pack, PackUsage>();
  for (const pack of manifest.packs.values()) {
    usages.set(pack, {
      pack,
      extentCount: 0,
      liveBytes: 0,
      firstLogId: Infinity,
      lastLogId: 0,
    });
  }
  let count = 0;
  for (const [logId, { extents }] of manifest.logs) {
    if (++count % LOGS_PER_PAUSE === 0) await pause();
    for (const extent of extents) {
      const liveBytes = estimateLiveBytes(extent, starts);
      if (liveBytes === 0) continue;
      const usage = usages.get(extent.pack)!;
      usage.extentCount += 1;
      usage.liveBytes += liveBytes;
      usage.firstLogId = Math.min(usage.firstLogId, logId);
      usage.lastLogId = Math.max(usage.lastLogId, logId);
    }
  }
  return [...usages.values()];
}

/**
 * Estimates the source size of an extent's live records. It is 0 exactly if
 * there are none, and less than the extent's size if any offset was trimmed.
 */
export function estimateLiveBytes(extent: Extent, starts: LogStarts): number {
  const { logId, fromOffset, endOffset, sourceBytes } = extent;
  const startOffset = starts.startOffset(logId) ?? Infinity;
  if (startOffset <= fromOffset) return sourceBytes;
  if (startOffset >= endOffset) return 0;
  const fraction = (endOffset - startOffset) / (endOffset - fromOffset);
  return Math.min(sourceBytes - 1, Math.ceil(sourceBytes * fraction));
}

/** Estimates the stored size of the records in a pack that are no longer needed. */
export function estimateDeadBytes({ pack, liveBytes }: PackUsage): number {
  return pack.sizeBytes * (1 - liveBytes / pack.sourceBytes);
}
