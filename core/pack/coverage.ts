/**
 * Checks that a new manifest holds every live record that a node is about to
 * delete. The node computes digests of the records in its own segments and
 * packs, reads the same ranges from the new packs, and compares them. The check
 * trusts nothing that the author of the manifest computed. If the digests of a
 * compacted log differ, compaction/verification.ts checks it record by record.
 */
import { crc32 } from "../crc32.ts";
import { isProglogError, ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import { checkCompaction } from "./compaction/verification.ts";
import {
  type Extent,
  getLiveRange,
  LOGS_PER_PAUSE,
  type LogStarts,
  type Manifest,
} from "./manifest.ts";
import type { PackReader } from "./pack_reader.ts";
import type { OffsetRange, Pause, Run } from "./run.ts";

/** The input of `checkCoverage`. */
export interface CoverageInput {
  /** The manifest that this node has. */
  readonly current: Manifest;
  /** The manifest that is to replace it. */
  readonly next: Manifest;
  /** Yields the live records of the local entries that only `next` covers. */
  readonly scanEntries: () => AsyncIterable<readonly Run[]>;
  readonly starts: LogStarts & {
    /** Reports whether a log is or was compacted. By default, none is. */
    mayHaveGaps?(id: LogId): boolean;
  };
  /** The approximate memory for the check of compacted logs. */
  readonly memoryBytes?: number;
  readonly reader: PackReader;
  readonly pause: Pause;
}

/**
 * A summary of the records in a range. It does not depend on how they are
 * divided into runs.
 */
interface Digest {
  readonly fromOffset: number;
  endOffset: number;
  count: number;
  /** The CRC-32 of the records. */
  checksum: number;
  /** A checksum of the gaps and the append times. */
  metadata: number;
}

/** The digests of each log. */
type Digests = Map<LogId, Digest[]>;

/**
 * Rejects with `corrupt` if `next` lacks or alters a live record that this node
 * has. Rejects with the reader's error if a new pack cannot be read.
 */
export async function checkCoverage(input: CoverageInput): Promise<void> {
  const digests: Digests = new Map();
  const { current, next, starts } = input;
  const replaced = new Map<LogId, Extent[]>();
  await digestReplacedExtents(input, digests);
  for await (const runs of input.scanEntries()) addRuns(digests, runs);
  // Read in the order of the packs, so that each block is loaded once.
  for (const id of Uint32Array.from(digests.keys()).sort()) {
    const logId = id as LogId;
    for (const expected of digests.get(logId)!) {
      const isCovered = next.findUncovered(logId, expected).length === 0;
      if (!isCovered) throw notCoveredError(next, logId, expected);
      if (replaced.has(logId) || await matches(input, logId, expected)) {
        continue;
      }
      if (!starts.mayHaveGaps?.(logId)) {
        throw notCoveredError(next, logId, expected);
      }
      const extents = current.logs.get(logId)?.extents ?? [];
      replaced.set(logId, extents.filter((extent) => !isKept(extent, next)));
    }
  }
  if (replaced.size > 0) await checkCompaction({ ...input, replaced });
}

/** Adds the digests of the live extents that `next` does not keep as they are. */
async function digestReplacedExtents(
  { current, next, starts, reader, pause }: CoverageInput,
  digests: Digests,
): Promise<void> {
  const logIds = Uint32Array.from(current.logs.keys()).sort();
  for (const [n, logId] of logIds.entries()) {
    if (n % LOGS_PER_PAUSE === 0) await pause();
    for (const extent of current.logs.get(logId as LogId)!.extents) {
      const range = getLiveRange(extent, starts);
      if (range === undefined || isKept(extent, next)) continue;
      if (next.findUncovered(extent.logId, range).length > 0) {
        throw notCoveredError(next, extent.logId, range);
      }
      try {
        for await (const runs of reader.scan(extent, range)) {
          addRuns(digests, runs);
          await pause();
        }
      } catch (error) {
        // Replacing a damaged pack loses nothing.
        if (!isProglogError(error, "corrupt")) throw error;
      }
    }
  }
}

/** Reports whether a manifest has the same extent in the same pack. */
function isKept(extent: Extent, manifest: Manifest): boolean {
  const other = manifest.findExtent(extent.logId, extent.fromOffset);
  if (other === undefined) return false;
  const fieldsMatch = <T extends object>(a: T, b: T): boolean =>
    (Object.keys(a) as (keyof T)[]).every((key) =>
      key === "pack" || a[key] === b[key]
    );
  return other === extent ||
    (fieldsMatch(extent, other) && fieldsMatch(extent.pack, other.pack));
}

function addRuns(digests: Digests, runs: readonly Run[]): void {
  for (const run of runs) {
    let ranges = digests.get(run.logId);
    if (ranges === undefined) digests.set(run.logId, ranges = []);
    if (ranges.at(-1)?.endOffset !== run.fromOffset) {
      ranges.push(createDigest(run.fromOffset));
    }
    addRun(ranges.at(-1)!, run);
  }
}

function createDigest(fromOffset: number): Digest {
  return {
    fromOffset,
    endOffset: fromOffset,
    count: 0,
    checksum: 0,
    metadata: 0,
  };
}

function addRun(digest: Digest, run: Run): void {
  const { baseOffset, count, appendTimeMs } = run;
  // Each record adds its time and the number of offsets skipped before it, so
  // the sum is the same however the records are grouped.
  const skippedCount = baseOffset - digest.fromOffset - digest.count;
  const perRecord = (appendTimeMs + Math.imul(skippedCount, 0x9e3779b1)) | 0;
  digest.metadata = (digest.metadata + Math.imul(perRecord, count)) | 0;
  digest.checksum = crc32(run.records, digest.checksum);
  digest.count += count;
  digest.endOffset = baseOffset + count;
}

/** Reports whether the records of `next` in a range have the expected digest. */
async function matches(
  { next, reader, pause }: CoverageInput,
  logId: LogId,
  expected: Digest,
): Promise<boolean> {
  const actual = createDigest(expected.fromOffset);
  for (const extent of next.extentsIn(logId, expected)) {
    for await (const runs of reader.scan(extent, expected)) {
      for (const run of runs) addRun(actual, run);
      await pause();
    }
  }
  return actual.endOffset === expected.endOffset &&
    actual.count === expected.count && actual.checksum === expected.checksum &&
    actual.metadata === expected.metadata;
}

function notCoveredError(
  manifest: Manifest,
  logId: LogId,
  { fromOffset, endOffset }: OffsetRange,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot use manifest ${manifest.name}: its packs lack or alter records of log ${logId} from offset ${fromOffset} to ${
      endOffset - 1
    }`,
    { details: { kind: "manifest_incomplete" } },
  );
}
