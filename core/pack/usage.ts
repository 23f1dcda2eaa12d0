/** Measures how much of each pack is still live, from the manifest alone. */
import type { LogStarts, Manifest, Pack, Span } from "./manifest.ts";
import { type Pause, pausePeriodically } from "./run.ts";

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
  /** The lowest and the highest ID of the logs with live records, or 0. */
  firstLogId: number;
  lastLogId: number;
}

/** Returns the usage of each pack of a manifest. */
export async function measureUsage(
  manifest: Manifest,
  { starts, pause }: { readonly starts: LogStarts; readonly pause: Pause },
): Promise<PackUsage[]> {
  const context = { manifest, starts, step: pausePeriodically(pause) };
  const usages: PackUsage[] = [];
  for (const pack of manifest.packs.values()) {
    usages.push(await measurePack(pack, context));
  }
  return usages;
}

/** Returns the usage of one pack. It calls `step` for each of its extents. */
export async function measurePack(
  pack: Pack,
  { manifest, starts, step }: {
    readonly manifest: Manifest;
    readonly starts: LogStarts;
    readonly step: Pause;
  },
): Promise<PackUsage> {
  const usage = {
    pack,
    extentCount: 0,
    liveBytes: 0,
    firstLogId: 0,
    lastLogId: 0,
  };
  for (const extent of manifest.extentsOf(pack)) {
    await step();
    const { logId, endOffset } = extent;
    if ((starts.startOffset(logId) ?? Infinity) >= endOffset) continue;
    usage.extentCount += 1;
    usage.liveBytes += estimateLiveBytes(extent, starts);
    usage.firstLogId ||= logId;
    usage.lastLogId = logId;
  }
  return usage;
}

/**
 * Estimates the source size of a span's live records. It is 0 if there are none,
 * and less than the span's size if any offset was trimmed.
 */
export function estimateLiveBytes(span: Span, starts: LogStarts): number {
  const { logId, fromOffset, endOffset, sourceBytes } = span;
  const startOffset = starts.startOffset(logId) ?? Infinity;
  if (startOffset <= fromOffset) return sourceBytes;
  if (startOffset >= endOffset || sourceBytes === 0) return 0;
  const fraction = (endOffset - startOffset) / (endOffset - fromOffset);
  return Math.min(sourceBytes - 1, Math.ceil(sourceBytes * fraction));
}

/** Estimates the stored size of the records in a pack that are no longer needed. */
export function estimateDeadBytes(usage: PackUsage): number {
  return Math.ceil(usage.pack.sizeBytes * getDeadFraction(usage));
}

/** Returns the fraction of a pack's records that are no longer needed, by size. */
export function getDeadFraction({ pack, liveBytes }: PackUsage): number {
  return liveBytes < pack.sourceBytes ? 1 - liveBytes / pack.sourceBytes : 0;
}
