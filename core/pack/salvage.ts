/**
 * Saves what can still be read of damaged packs. Each block has its own checksum,
 * so the damage of one block costs only its records. A range that no copy of the
 * pack can supply becomes a lost extent, which is an error to read.
 */
import { whenWarm } from "../cold_read.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import {
  type Extent,
  getLiveRange,
  type Manifest,
  type Pack,
} from "./manifest.ts";
import { LOST } from "./names.ts";
import type { PackReader } from "./pack_reader.ts";
import { listInputs, type RewriteContext } from "./rewrite.ts";
import type { OffsetRange, Run } from "./run.ts";

/** A range of an extent that cannot be read. */
export interface UnreadableRange extends OffsetRange {
  /** An estimate of the maximum `Run.searchTimeMs` of its records. */
  readonly timeMaxMs: number;
}

/** A range of records that no node can read. */
export interface LostRange extends OffsetRange {
  readonly logId: LogId;
  /** The name of the pack that held them. */
  readonly pack: string;
}

/**
 * Yields the runs of an extent that are in `range`, like `PackReader.scanStored`, and
 * the ranges between them that cannot be read. It takes each block from the first
 * reader that has an intact copy. It rejects if a reader fails for another reason
 * than damage.
 */
export async function* scanReadable(
  readers: readonly PackReader[],
  extent: Extent,
  { fromOffset, endOffset }: OffsetRange,
): AsyncGenerator<Run[] | UnreadableRange> {
  const blocks = await readAny(
    readers,
    (reader) => whenWarm(() => reader.findBlocks(extent, fromOffset)),
  );
  const hasGaps = extent.count < extent.endOffset - extent.fromOffset;
  let mayBeGap = hasGaps;
  for (
    let first = blocks?.first ?? 0;
    blocks && first <= blocks.last;
    first++
  ) {
    const block = { ...blocks, first };
    const range = { fromOffset, endOffset };
    const runs = await readAny(
      readers,
      (reader) => whenWarm(() => reader.readBlock(extent, range, block)),
    );
    if (runs === undefined) mayBeGap = false;
    if (runs?.[0] === undefined) continue;
    const { baseOffset, searchTimeMs: timeMaxMs } = runs[0];
    if (!mayBeGap && fromOffset < baseOffset) {
      yield { fromOffset, endOffset: baseOffset, timeMaxMs };
      fromOffset = baseOffset;
    }
    mayBeGap = hasGaps;
    yield runs.map((run) => {
      const result = hasGaps ? { ...run, fromOffset } : run;
      fromOffset = run.baseOffset + run.count;
      return result;
    });
  }
  if (fromOffset >= endOffset) return;
  yield { fromOffset, endOffset, timeMaxMs: extent.timeMaxMs };
}

/** Returns the first result that is not damaged, if there is one. */
async function readAny<T>(
  readers: readonly PackReader[],
  read: (reader: PackReader) => Promise<T>,
): Promise<T | undefined> {
  for (const reader of readers) {
    try {
      return await read(reader);
    } catch (error) {
      if (!isProglogError(error, "corrupt")) throw error;
    }
  }
  return undefined;
}

/** The options of `salvagePacks`. */
export interface SalvageOptions {
  readonly packs: ReadonlySet<Pack>;
  /** The only log whose extents are replaced. By default, all are. */
  readonly logId?: LogId | undefined;
  /** Returns the readers of all copies of a pack. */
  readonly getReaders: (pack: Pack) => readonly PackReader[];
  /** Returns a new name, for a pack that stands for lost records. */
  readonly nextName: () => string;
}

/** The change that `salvagePacks` makes, apart from its new extents. */
export interface SalvageResult {
  readonly removed: ReadonlySet<Extent>;
  readonly lost: readonly LostRange[];
}

/** Copies the readable records of damaged packs, and lists the others as lost. */
export async function salvagePacks(
  { packs, logId: onlyLogId, getReaders, nextName }: SalvageOptions,
  context: RewriteContext,
): Promise<SalvageResult> {
  const { starts, writer, pause } = context;
  const removed = new Set<Extent>();
  const lost: LostRange[] = [];
  let placeholder: Pack | undefined;
  for (
    const { logId, extents, liveBytes } of await listInputs(packs, context)
  ) {
    if (onlyLogId !== undefined && logId !== onlyLogId) continue;
    await writer.beginLog(logId, liveBytes);
    for (const extent of extents) {
      removed.add(extent);
      const range = getLiveRange(extent, starts);
      if (range === undefined) continue;
      const readers = getReaders(extent.pack);
      for await (const item of scanReadable(readers, extent, range)) {
        await pause();
        if (Array.isArray(item)) {
          await writer.write(item);
          continue;
        }
        placeholder ??= createPlaceholder(nextName(), extent.pack);
        writer.addLost(toLostExtent(extent, item, placeholder));
        lost.push(toLostRange(extent, item));
      }
    }
  }
  return { removed, lost };
}

/** Describes an unreadable range of an extent for an operator. */
export function toLostRange(
  { logId, pack }: Extent,
  { fromOffset, endOffset }: OffsetRange,
): LostRange {
  return { logId, fromOffset, endOffset, pack: pack.name };
}

function createPlaceholder(name: string, { writtenAtIndex }: Pack): Pack {
  return {
    name,
    home: LOST,
    sizeBytes: 0,
    checksum: 0,
    indexBytes: 0,
    indexChecksum: 0,
    sourceBytes: 0,
    level: 0,
    writtenAtIndex,
  };
}

function toLostExtent(
  { logId, count, timeMinMs }: Extent,
  { fromOffset, endOffset, timeMaxMs }: UnreadableRange,
  pack: Pack,
): Extent {
  return {
    logId,
    pack,
    fromOffset,
    endOffset,
    count: Math.min(count, endOffset - fromOffset),
    sourceBytes: 0,
    timeMinMs,
    timeMaxMs,
  };
}

/** Returns the error for a manifest that lists a readable record as lost. */
export function notLostError(
  { name }: Manifest,
  logId: LogId,
  offset: number,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot use manifest ${name}: it lists offset ${offset} of log ${logId} as lost, and this node can read it`,
    { details: { kind: "manifest_not_lost" } },
  );
}
