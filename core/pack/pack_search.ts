/**
 * Searches the packed records of a log by time and by size. The manifest and
 * the indexes rule out most blocks, so a search reads few or none.
 */
import { type Cold, isCold, whenWarm } from "../cold_read.ts";
import { MINUTE_MS } from "../timing/time.ts";
import { type Extent, type ExtentGroup, isLost } from "./manifest.ts";
import type { PackReader } from "./pack_reader.ts";
import type { OffsetRange } from "./run.ts";
import { getRunSize } from "./run_sizes.ts";

/** Maximum number of blocks with times in the future that are read per extent. */
const FUTURE_BLOCKS_MAX = 2;

/** A search for the first record appended from `fromMs` to `nowMs`, inclusive. */
export interface PackTimeQuery {
  readonly fromMs: number;
  readonly nowMs: number;
  /** The start of the log. Earlier records are ignored. */
  readonly startOffset: number;
}

/**
 * The state of a search by time. A record that is stamped in the future is as
 * recent as the next record with a plausible time. Until that is found, the
 * first such record is a candidate, and `isFinal` is false.
 */
export interface TimeMatch {
  readonly offset: number | undefined;
  readonly isFinal: boolean;
}

const NO_MATCH: TimeMatch = { offset: undefined, isFinal: false };

/** Searches extents and groups, which must be in offset order, by time. */
export function findPackedOffsetAtTime(
  reader: PackReader,
  spans: Iterable<Extent | ExtentGroup>,
  query: PackTimeQuery,
  match = NO_MATCH,
): TimeMatch | Cold {
  for (const span of spans) {
    const fromOffset = Math.max(span.fromOffset, query.startOffset);
    const next = span.timeMaxMs < query.fromMs
      ? NO_MATCH
      : span.timeMinMs >= query.fromMs && span.timeMaxMs <= query.nowMs
      ? { offset: match.offset ?? fromOffset, isFinal: true }
      : "pack" in span
      ? searchBlocks(reader, span, { ...query, fromOffset, match })
      : findPackedOffsetAtTime(reader, span.extents, query, match);
    if (isCold(next) || next.isFinal) return next;
    match = next;
  }
  return match;
}

function searchBlocks(
  reader: PackReader,
  extent: Extent,
  query: PackTimeQuery & {
    readonly fromOffset: number;
    readonly match: TimeMatch;
  },
): TimeMatch | Cold {
  const { fromMs, nowMs, fromOffset } = query;
  const range = { fromOffset, endOffset: extent.endOffset };
  let { offset } = query.match;
  // The extent cannot decide the search, and reading it all could exceed the cache.
  if (extent.timeMinMs > nowMs) {
    return { offset: offset ?? fromOffset, isFinal: false };
  }
  // Any lost record may be the match, so the search must not pass the first one.
  if (isLost(extent)) {
    return { offset: offset ?? fromOffset, isFinal: extent.timeMaxMs <= nowMs };
  }
  const blocks = reader.findBlocks(extent, fromOffset);
  if (isCold(blocks)) return blocks;
  let readCount = 0;
  for (let first = blocks.first; first <= blocks.last; first++) {
    const info = blocks.index[first]!;
    if (info.timeMaxMs < fromMs) {
      offset = undefined;
      continue;
    }
    // A repeated search needs all its blocks in the cache at once. Beyond a few,
    // a block with a time in the future stays a candidate as a whole.
    if (info.timeMaxMs > nowMs && readCount++ >= FUTURE_BLOCKS_MAX) {
      offset ??= info.baseOffset;
      continue;
    }
    const block = { ...blocks, first, last: first };
    const runs = reader.readBlock(extent, range, block);
    if (isCold(runs)) return runs;
    for (const { searchTimeMs, baseOffset } of runs) {
      offset = searchTimeMs < fromMs ? undefined : offset ?? baseOffset;
      if (offset !== undefined && searchTimeMs <= nowMs) {
        return { offset, isFinal: true };
      }
    }
  }
  return { offset, isFinal: false };
}

/** A search for the newest records that have at least `bytesMin` bytes. */
export interface PackSizeQuery {
  /** The start of the log. Earlier records are ignored. */
  readonly fromOffset: number;
  readonly bytesMin: number;
}

/** The result of `findNewestPacked`. */
export interface PackedSuffix {
  /** The size of the records that were counted. */
  readonly bytes: number;
  /** The first offset of the suffix, or undefined if the range is too small. */
  readonly offset: number | undefined;
}

/**
 * Finds the shortest suffix of a span's live records that has the given size. Lost
 * records count as empty.
 */
export async function findNewestPacked(
  reader: PackReader,
  span: Extent | ExtentGroup,
  query: PackSizeQuery,
): Promise<PackedSuffix> {
  const { fromOffset, bytesMin } = query;
  if (fromOffset <= span.fromOffset && span.sourceBytes < bytesMin) {
    return { bytes: span.sourceBytes, offset: undefined };
  }
  if ("pack" in span) return await findNewestInExtent(reader, span, query);
  let bytes = 0;
  for (const extent of span.extents.toReversed()) {
    const rest = { fromOffset, bytesMin: bytesMin - bytes };
    const suffix = await findNewestPacked(reader, extent, rest);
    bytes += suffix.bytes;
    if (suffix.offset !== undefined) return { bytes, offset: suffix.offset };
  }
  return { bytes, offset: undefined };
}

async function findNewestInExtent(
  reader: PackReader,
  extent: Extent,
  { fromOffset, bytesMin }: PackSizeQuery,
): Promise<PackedSuffix> {
  if (isLost(extent)) return { bytes: 0, offset: undefined };
  const range: OffsetRange = {
    fromOffset: Math.max(fromOffset, extent.fromOffset),
    endOffset: extent.endOffset,
  };
  const blocks = await whenWarm(() =>
    reader.findBlocks(extent, range.fromOffset)
  );
  let bytes = 0;
  for (let first = blocks.last; first >= blocks.first; first--) {
    const { sourceBytes } = blocks.index[first]!;
    // The outer blocks may also hold other records.
    const isInner = first > blocks.first && first < blocks.last;
    if (isInner && bytes + sourceBytes < bytesMin) {
      bytes += sourceBytes;
      continue;
    }
    const block = { ...blocks, first, last: first };
    const sizes = await whenWarm(() => reader.cache.getRunSizes(block));
    const runs = sizes.list(extent.logId, range) ??
      (await whenWarm(() => reader.readBlock(extent, range, block))).map(
        getRunSize,
      );
    for (const run of runs.reverse()) {
      bytes += run.sourceBytes;
      if (bytes >= bytesMin) return { bytes, offset: run.baseOffset };
    }
  }
  return { bytes, offset: undefined };
}

/**
 * Estimates the append time of a record from its extent, without any read. If a wrong
 * clock has put the end of the extent more than a minute after `nowMs`, it returns the
 * earliest time in the extent, so that an old record does not look new.
 */
export function estimateAppendTimeMs(
  extent: Pick<Extent, "fromOffset" | "endOffset" | "timeMinMs" | "timeMaxMs">,
  offset: number,
  nowMs: number = Infinity,
): number {
  const { fromOffset, endOffset, timeMinMs, timeMaxMs } = extent;
  if (timeMaxMs > nowMs + MINUTE_MS) return timeMinMs;
  const fraction = (offset - fromOffset) /
    Math.max(1, endOffset - 1 - fromOffset);
  return Math.round(timeMinMs + fraction * (timeMaxMs - timeMinMs));
}
