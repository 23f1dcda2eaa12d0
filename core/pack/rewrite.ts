/**
 * Copies the live records of some packs into new packs. That merges small
 * packs, removes deleted records, and moves packs to an archive.
 */
import type { LogId } from "../ids.ts";
import {
  type Extent,
  getLiveRange,
  LOGS_PER_PAUSE,
  type LogStarts,
  type Manifest,
  type Pack,
} from "./manifest.ts";
import type { PackReader } from "./pack_reader.ts";
import type { PackWriter } from "./pack_writer.ts";
import type { Pause } from "./run.ts";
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
 * the `skipped` extents, which the job has replaced already.
 */
export async function rewritePacks(
  packs: ReadonlySet<Pack>,
  context: RewriteContext,
  skipped: ReadonlySet<Extent> = new Set(),
): Promise<Set<Extent>> {
  const { starts, reader, writer } = context;
  const replaced = new Set<Extent>();
  const isInput = (extent: Extent): boolean =>
    packs.has(extent.pack) && !skipped.has(extent);
  for (const log of await listInputs(isInput, context)) {
    await writer.beginLog(log.logId, log.liveBytes);
    for (const extent of log.extents) {
      replaced.add(extent);
      const range = getLiveRange(extent, starts);
      if (range === undefined) continue;
      for await (const runs of reader.scan(extent, range)) {
        await writer.write(runs);
      }
    }
  }
  return replaced;
}

/** The extents of one log that a job reads. */
interface LogInput {
  readonly logId: LogId;
  readonly extents: readonly Extent[];
  readonly liveBytes: number;
}

/**
 * Returns the selected extents by log. Small logs come first, so that large
 * ones do not divide their pack.
 */
async function listInputs(
  isInput: (extent: Extent) => boolean,
  { manifest, starts, writer, pause }: RewriteContext,
): Promise<LogInput[]> {
  const [small, large]: [LogInput[], LogInput[]] = [[], []];
  const logIds = Uint32Array.from(manifest.logs.keys()).sort();
  for (const [n, id] of logIds.entries()) {
    if (n % LOGS_PER_PAUSE === 0) await pause();
    const logId = id as LogId;
    const extents = manifest.logs.get(logId)!.extents
      .filter(isInput);
    if (extents.length === 0) continue;
    const liveBytes = extents.reduce(
      (sum, extent) => sum + estimateLiveBytes(extent, starts),
      0,
    );
    const isLarge = liveBytes >= writer.limits.dedicatedBytes;
    (isLarge ? large : small).push({ logId, extents, liveBytes });
  }
  return small.concat(large);
}
