/**
 * Checks that a new manifest holds every live record that a node is about to
 * delete. The node computes digests of the records in its own segments and
 * packs, reads the same ranges from the new packs, and compares them. The check
 * trusts nothing that the author of the manifest computed. If the digests of a
 * compacted log differ, compaction/verification.ts checks it record by record.
 *
 * Kafka batches are compared without being decoded. If the author has decoded one that
 * this node would have kept, the check is repeated with all batches decoded.
 */
import { crc32 } from "../bytes/crc32.ts";
import { ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import { isAbortMarker } from "./abort_marker.ts";
import type { ScratchSpace } from "./compaction/spill_file.ts";
import { checkCompaction } from "./compaction/verification.ts";
import {
  type Extent,
  getLiveRange,
  isLost,
  isSameExtent,
  type LogStarts,
  type Manifest,
  NO_EXTENTS,
} from "./manifest.ts";
import type { PackReader } from "./pack_reader.ts";
import {
  type BatchPolicy,
  isBatch,
  type OffsetRange,
  type Pause,
  pausePeriodically,
  type Run,
  toPackedForm,
} from "./run.ts";
import { notLostError, scanReadable } from "./salvage.ts";

/** The input of `checkCoverage`. */
export interface CoverageInput extends BatchPolicy {
  /** The manifest that this node has. */
  readonly current: Manifest;
  /** The manifest that is to replace it. */
  readonly next: Manifest;
  /**
   * Yields the live records of the local entries that only `next` covers. They are
   * valid only until the next iteration.
   */
  readonly scanEntries: () => AsyncIterable<readonly Run[]>;
  readonly starts: LogStarts & {
    /** Reports whether a log is or was compacted. By default, none is. */
    mayHaveGaps?(id: LogId): boolean;
  };
  /** The approximate memory for the check of compacted logs. */
  readonly memoryBytes?: number;
  /** The location of the keys that exceed that memory. */
  readonly scratch: ScratchSpace;
  readonly reader: PackReader;
  readonly pause: Pause;
}

/**
 * A summary of the records in a range. It does not depend on how they are
 * divided into runs, nor on abort markers.
 */
interface Digest {
  readonly fromOffset: number;
  endOffset: number;
  /** The offset of the last record, or -1. */
  lastOffset: number;
  count: number;
  /** The CRC-32 of the records. */
  checksum: number;
  /** A checksum of the gaps and the append times. */
  metadata: number;
  /** Whether the checksums cover batches, and so depend on the form of the records. */
  hasBatches: boolean;
}

/** The digests of each log. */
type Digests = Map<LogId, Digest[]>;

/**
 * Rejects with `corrupt` if `next` lacks or alters a live record that this node
 * has, or lists it as lost. Rejects with the reader's error if a new pack cannot
 * be read.
 */
export async function checkCoverage(input: CoverageInput): Promise<void> {
  const { next, starts } = input;
  const step = pausePeriodically(input.pause);
  const digests: Digests = new Map();
  const replaced = await listReplacedExtents(input);
  for (const extents of replaced.values()) {
    for (const extent of extents) await digestExtent(input, extent, digests);
  }
  for await (const runs of input.scanEntries()) addRuns(digests, runs, input);
  const compacted = new Map<LogId, readonly Extent[]>();
  // Read in the order of the packs, so that each block is loaded once.
  for (const id of Uint32Array.from(digests.keys()).sort()) {
    const logId = id as LogId;
    for (const expected of digests.get(logId)!) {
      await step();
      if (!next.covers(logId, expected)) {
        throw notCoveredError(next, logId, expected);
      }
      if (compacted.has(logId) || await matches(input, logId, expected)) {
        continue;
      }
      if (expected.hasBatches) {
        return await checkCoverage({ ...input, keepsBatch: undefined });
      }
      if (!starts.mayHaveGaps?.(logId)) {
        throw notCoveredError(next, logId, expected);
      }
      compacted.set(logId, replaced.get(logId) ?? []);
    }
  }
  if (compacted.size === 0) return;
  await checkCompaction({ ...input, replaced: compacted });
}

/** Returns the live extents that `next` does not keep as they are, by log. */
export async function listReplacedExtents(
  { current, next, starts, pause }: Pick<
    CoverageInput,
    "current" | "next" | "starts" | "pause"
  >,
): Promise<Map<LogId, Extent[]>> {
  const step = pausePeriodically(pause);
  const replaced = new Map<LogId, Extent[]>();
  for (const log of current.tables.logs.diff(next.tables.logs)) {
    await step();
    if (log.before === undefined) continue;
    const { logId, extents } = log.before;
    if (starts.startOffset(logId) === undefined) continue;
    const nextExtents = log.after?.extents ?? NO_EXTENTS;
    for (const { before, after } of extents.diff(nextExtents)) {
      await step();
      if (before === undefined || !getLiveRange(before, starts)) continue;
      if (after !== undefined && isSameExtent(before, after)) continue;
      if (!replaced.has(logId)) replaced.set(logId, []);
      replaced.get(logId)!.push(before);
    }
  }
  return replaced;
}

/** Adds the digests of the live records of an extent that this node can read. */
async function digestExtent(
  { next, starts, reader, pause, keepsBatch }: CoverageInput,
  extent: Extent,
  digests: Digests,
): Promise<void> {
  await pause();
  const range = getLiveRange(extent, starts);
  if (range === undefined) return;
  if (!next.covers(extent.logId, range)) {
    throw notCoveredError(next, extent.logId, range);
  }
  for await (const runs of scanReadable([reader], extent, range)) {
    // Replacing the damaged blocks of a pack loses nothing.
    if (Array.isArray(runs)) addRuns(digests, runs, { keepsBatch });
    await pause();
  }
}

function addRuns(
  digests: Digests,
  runs: readonly Run[],
  policy: BatchPolicy,
): void {
  for (const run of runs) {
    let ranges = digests.get(run.logId);
    if (ranges === undefined) digests.set(run.logId, ranges = []);
    if (ranges.at(-1)?.endOffset !== run.fromOffset) {
      ranges.push(createDigest(run.fromOffset));
    }
    addRun(ranges.at(-1)!, toPackedForm(run, policy));
  }
}

function createDigest(fromOffset: number): Digest {
  return {
    fromOffset,
    endOffset: fromOffset,
    lastOffset: -1,
    count: 0,
    checksum: 0,
    metadata: 0,
    hasBatches: false,
  };
}

function addRun(digest: Digest, run: Run): void {
  const { baseOffset, count, appendTimeMs } = run;
  digest.endOffset = baseOffset + count;
  if (isAbortMarker(run)) return;
  // Each record adds its time and the number of offsets skipped before it, so
  // the sum is the same however the records are grouped.
  const skippedCount = baseOffset - digest.fromOffset - digest.count;
  const perRecord = (appendTimeMs + Math.imul(skippedCount, 0x9e3779b1)) | 0;
  digest.metadata = (digest.metadata + Math.imul(perRecord, count)) | 0;
  if (isBatch(run)) {
    // The bytes of a batch do not tell at which offset it is served.
    digest.metadata = (Math.imul(digest.metadata, 31) + digest.count) | 0;
    digest.hasBatches = true;
  }
  digest.checksum = crc32(run.records, digest.checksum);
  digest.count += count;
  digest.lastOffset = digest.endOffset - 1;
}

/** Reports whether the records of `next` in a range have the expected digest. */
async function matches(
  { next, reader, pause, keepsBatch }: CoverageInput,
  logId: LogId,
  expected: Digest,
): Promise<boolean> {
  const actual = createDigest(expected.fromOffset);
  const policy = expected.hasBatches ? { keepsBatch } : {};
  const extents = [...next.extentsIn(logId, expected)];
  for (const extent of reader.withPrefetch(extents, expected.fromOffset)) {
    if (isLost(extent)) return false;
    for await (const runs of reader.scanStored(extent, expected)) {
      for (const run of runs) addRun(actual, toPackedForm(run, policy));
      await pause();
    }
  }
  return actual.lastOffset === expected.lastOffset &&
    actual.count === expected.count && actual.checksum === expected.checksum &&
    actual.metadata === expected.metadata;
}

function notCoveredError(
  manifest: Manifest,
  logId: LogId,
  range: OffsetRange,
): ProglogError {
  const { fromOffset, endOffset } = range;
  const lost = manifest.extentsIn(logId, range).find(isLost);
  if (lost !== undefined) {
    return notLostError(manifest, logId, Math.max(fromOffset, lost.fromOffset));
  }
  return new ProglogError(
    "corrupt",
    `Cannot use manifest ${manifest.name}: its packs lack or alter records of log ${logId} from offset ${fromOffset} to ${
      endOffset - 1
    }`,
    { details: { kind: "manifest_incomplete" } },
  );
}
