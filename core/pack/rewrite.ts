/**
 * Copies the live records of some packs into new packs. That merges small
 * packs, removes deleted records, and moves packs to an archive.
 */
import type { LogId } from "../ids.ts";
import {
  type Extent,
  getLiveRange,
  isLost,
  type LogStarts,
  type Manifest,
  type Pack,
} from "./manifest.ts";
import type { PackReader } from "./pack_reader.ts";
import type { PackWriter } from "./pack_writer.ts";
import { type Pause, pausePeriodically } from "./run.ts";
import { estimateLiveBytes } from "./usage.ts";

/** The input and output of a job that reads and writes packs. */
export interface RewriteContext {
  readonly manifest: Manifest;
  readonly starts: LogStarts;
  readonly reader: PackReader;
  readonly writer: PackWriter;
  readonly pause: Pause;
}

/**
 * Rewrites packs, and returns the extents that the new packs replace. It omits
 * lost extents, and the `skipped` ones, which the job has replaced already.
 */
export async function rewritePacks(
  packs: ReadonlySet<Pack>,
  context: RewriteContext,
  skipped: ReadonlySet<Extent> = new Set(),
): Promise<Set<Extent>> {
  const { starts, reader, writer } = context;
  const replaced = new Set<Extent>();
  for (const log of await listInputs(packs, context, skipped)) {
    await writer.beginLog(log.logId, log.liveBytes);
    const startOffset = starts.startOffset(log.logId) ?? Infinity;
    for (const extent of reader.withPrefetch(log.extents, startOffset)) {
      replaced.add(extent);
      const range = getLiveRange(extent, starts);
      if (range === undefined) continue;
      for await (const runs of reader.scanStored(extent, range)) {
        await writer.write(runs);
        await context.pause();
      }
    }
  }
  return replaced;
}

/** The extents of one log that a job reads. */
export interface LogInput {
  readonly logId: LogId;
  readonly extents: readonly Extent[];
  readonly liveBytes: number;
}

/**
 * Returns the extents of the packs by log. Small logs come first, so that large
 * ones do not divide their pack.
 */
export async function listInputs(
  packs: Iterable<Pack>,
  { manifest, starts, writer, pause }: RewriteContext,
  skipped: ReadonlySet<Extent> = new Set(),
): Promise<LogInput[]> {
  const step = pausePeriodically(pause);
  const extentsByLog = new Map<LogId, Extent[]>();
  for (const pack of packs) {
    for (const extent of manifest.extentsOf(pack)) {
      await step();
      if (isLost(extent) || skipped.has(extent)) continue;
      const extents = extentsByLog.get(extent.logId);
      if (extents === undefined) extentsByLog.set(extent.logId, [extent]);
      else extents.push(extent);
    }
  }
  const [small, large]: [LogInput[], LogInput[]] = [[], []];
  for (const id of Uint32Array.from(extentsByLog.keys()).sort()) {
    await step();
    const logId = id as LogId;
    const extents = extentsByLog.get(logId)!
      .sort((a, b) => a.fromOffset - b.fromOffset);
    const liveBytes = extents.reduce(
      (sum, extent) => sum + estimateLiveBytes(extent, starts),
      0,
    );
    const isLarge = liveBytes >= writer.limits.dedicatedBytes;
    (isLarge ? large : small).push({ logId, extents, liveBytes });
  }
  return small.concat(large);
}
