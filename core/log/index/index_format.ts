/**
 * The layout of an index file. The body holds the samples. The trailer lets a
 * reader verify and search single blocks of the file. A stored file may lack it. This
 * module does no I/O.
 *
 * Body:
 *
 *    0  4  magic "pli", version 5; version 4, without log sizes, is also read
 *    4  4  crc: CRC-32 from byte 8 to the end of the file
 *    8  4  salt of the segment
 *   12  4  number of samples
 *   16  8  size in bytes of the indexed segment
 *   24     samples, 20 bytes each: index u64, latest append time of the
 *            segment's earlier entries u64, file position u32
 *          number of logs u32, 1 if their end offsets are known or else 0 u32
 *          logs by ascending ID, 20 bytes each: log ID u32, number of runs u32,
 *            end offset u64, size of its entries u32
 *          runs grouped by log, 24 bytes each: base offset u64, index u64,
 *            file position u32, size of the log's earlier entries u32
 *
 * Trailer:
 *
 *          for each log, the number of its first run u32
 *          for each 4,096 bytes of everything above, a checksum u32; see
 *            `computeBlockChecksum`
 *          the entry summaries, if any; see entry_summaries.ts.
 *          footer:
 *    0  4  magic "plx", version 1
 *    4  4  crc: CRC-32 of footer bytes 8..48
 *    8  4  salt of the segment
 *   12  4  number of samples
 *   16  8  size in bytes of the indexed segment
 *   24  4  number of logs
 *   28  4  number of runs
 *   32  4  1 if the end offsets are known or else 0
 *   36  4  lowest log ID
 *   40  4  highest log ID
 *   44  4  digest: CRC-32 from byte 8 to the end of the body
 *
 * The sizes of a log's entries count compressed batches as decoded.
 */
import {
  allocateWindow,
  type ByteWindow,
  byteWindow,
  readU64,
  writeU64,
} from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";

/** The magic number of the current version. */
export const INDEX_MAGIC = 0x706c6905;
/** The magic number of version 4, whose log sizes must be estimated. */
const MAGIC_WITHOUT_SIZES = 0x706c6904;
const FOOTER_MAGIC = 0x706c7801;

/** The sizes of the parts of the file. They are permanent. */
export const FILE_HEADER_BYTES = 24;
export const SAMPLE_BYTES = 20;
export const RUNS_HEADER_BYTES = 8;
export const LOG_ROW_BYTES = 20;
export const RUN_ROW_BYTES = 24;
export const BLOCK_BYTES = 4096;
export const FOOTER_BYTES = 48;

/** The position of the CRC, in both the header and the footer. */
export const CRC_AT = 4;
const CHECKSUMMED_FROM = 8;

/** Identifies the segment content that an index file describes. */
export interface SegmentIdentity {
  readonly salt: number;
  readonly segmentSizeBytes: number;
}

/** The content of the footer, apart from the segment's identity. */
export interface Footer {
  readonly sampleCount: number;
  readonly logCount: number;
  readonly runCount: number;
  readonly areEndOffsetsKnown: boolean;
  readonly logIdMin: number;
  readonly logIdMax: number;
  readonly digest: number;
}

/** The file positions of the tables. */
export interface Layout {
  readonly logsAt: number;
  readonly runsAt: number;
  readonly firstRunsAt: number;
  readonly checksumsAt: number;
  readonly summariesAt: number;
}

/** A body whose checksum has been verified. */
export interface IndexBody extends ByteWindow {
  /** Whether the body includes log sizes. Version 4 does not. */
  readonly hasSizes: boolean;
}

/** Returns the positions of the tables in a file of the current version. */
export function computeLayout(
  counts: Pick<Footer, "sampleCount" | "logCount" | "runCount">,
): Layout {
  const logsAt = FILE_HEADER_BYTES + counts.sampleCount * SAMPLE_BYTES +
    RUNS_HEADER_BYTES;
  const runsAt = logsAt + counts.logCount * LOG_ROW_BYTES;
  const firstRunsAt = runsAt + counts.runCount * RUN_ROW_BYTES;
  const checksumsAt = firstRunsAt + counts.logCount * 4;
  const summariesAt = checksumsAt + Math.ceil(checksumsAt / BLOCK_BYTES) * 4;
  return { logsAt, runsAt, firstRunsAt, checksumsAt, summariesAt };
}

/** Stores the checksum of a complete body in its header. */
export function sealBody({ bytes, view }: ByteWindow): IndexBody {
  view.setUint32(CRC_AT, crc32(bytes.subarray(CHECKSUMMED_FROM)));
  return { bytes, view, hasSizes: true };
}

/**
 * Returns the body of a file that was written without a trailer, or undefined
 * if it is damaged or does not match `identity`. Bytes after the body, which an
 * interrupted conversion may leave, are ignored.
 */
export function verifyBody(
  file: Uint8Array,
  identity: SegmentIdentity,
): IndexBody | undefined {
  if (file.length < FILE_HEADER_BYTES) return undefined;
  const { view } = byteWindow(file);
  const hasSizes = view.getUint32(0) === INDEX_MAGIC;
  if (!hasSizes && view.getUint32(0) !== MAGIC_WITHOUT_SIZES) return undefined;
  if (!matchesIdentity(view, identity)) return undefined;
  const missingBytes = hasSizes ? 0 : 4;
  let at = FILE_HEADER_BYTES + view.getUint32(12) * SAMPLE_BYTES +
    RUNS_HEADER_BYTES;
  if (at > file.length) return undefined;
  const logCount = view.getUint32(at - RUNS_HEADER_BYTES);
  const runsAt = at + logCount * (LOG_ROW_BYTES - missingBytes);
  if (runsAt > file.length) return undefined;
  let end = runsAt;
  for (; at < runsAt; at += LOG_ROW_BYTES - missingBytes) {
    end += view.getUint32(at + 4) * (RUN_ROW_BYTES - missingBytes);
  }
  const isIntact = end <= file.length &&
    view.getUint32(CRC_AT) === crc32(file.subarray(CHECKSUMMED_FROM, end));
  return isIntact
    ? { ...byteWindow(file.subarray(0, end)), hasSizes }
    : undefined;
}

/**
 * Returns the trailer for a body of the current version, and the CRC to store
 * in the header once the trailer has been appended.
 */
export function encodeTrailer(
  body: IndexBody,
  summaries: Uint8Array,
): { readonly trailer: Uint8Array; readonly crc: Uint8Array } {
  const footer = buildFooter(body);
  const { logsAt, firstRunsAt, checksumsAt, summariesAt } = computeLayout(
    footer,
  );
  const footerAt = summariesAt + summaries.length;
  const { bytes, view } = allocateWindow(footerAt + FOOTER_BYTES - firstRunsAt);
  for (let log = 0, firstRun = 0; log < footer.logCount; log++) {
    view.setUint32(log * 4, firstRun);
    firstRun += body.view.getUint32(logsAt + log * LOG_ROW_BYTES + 4);
  }
  const firstRuns = bytes.subarray(0, checksumsAt - firstRunsAt);
  for (let block = 0; block * BLOCK_BYTES < checksumsAt; block++) {
    const [start, end] = [block * BLOCK_BYTES, (block + 1) * BLOCK_BYTES];
    const bodyPart = body.bytes.subarray(start, end);
    let checksum = computeBlockChecksum(bodyPart, block, footer);
    if (end > firstRunsAt) {
      const from = Math.max(0, start - firstRunsAt);
      const rest = firstRuns.subarray(from, end - firstRunsAt);
      checksum = extendCrc(checksum, rest);
    }
    view.setUint32(firstRuns.length + block * 4, checksum);
  }
  bytes.set(summaries, summariesAt - firstRunsAt);
  bytes.set(encodeFooter(footer, body), footerAt - firstRunsAt);
  const crc = allocateWindow(4);
  crc.view.setUint32(0, extendCrc(footer.digest, bytes));
  return { trailer: bytes, crc: crc.bytes };
}

/**
 * Returns the checksum of a block: its CRC-32, seeded with the digest XOR the
 * block number. The seed detects a block and checksum that belong elsewhere or
 * remain from an earlier file. Block 0 excludes the file's magic number and
 * CRC.
 */
export function computeBlockChecksum(
  bytes: Uint8Array,
  blockNumber: number,
  { digest }: Footer,
): number {
  const checked = blockNumber === 0 ? bytes.subarray(CHECKSUMMED_FROM) : bytes;
  return extendCrc((digest ^ blockNumber) >>> 0, checked);
}

/** Decodes a footer. Returns undefined if it is damaged or does not match. */
export function decodeFooter(
  { bytes, view }: ByteWindow,
  identity: SegmentIdentity,
): Footer | undefined {
  const isValid = view.getUint32(0) === FOOTER_MAGIC &&
    view.getUint32(CRC_AT) === crc32(bytes.subarray(CHECKSUMMED_FROM)) &&
    matchesIdentity(view, identity);
  if (!isValid) return undefined;
  return {
    sampleCount: view.getUint32(12),
    logCount: view.getUint32(24),
    runCount: view.getUint32(28),
    areEndOffsetsKnown: view.getUint32(32) === 1,
    logIdMin: view.getUint32(36),
    logIdMax: view.getUint32(40),
    digest: view.getUint32(44),
  };
}

function encodeFooter(footer: Footer, body: IndexBody): Uint8Array {
  const { bytes, view } = allocateWindow(FOOTER_BYTES);
  view.setUint32(0, FOOTER_MAGIC);
  view.setUint32(8, body.view.getUint32(8));
  view.setUint32(12, footer.sampleCount);
  writeU64(view, 16, readU64(body.view, 16));
  view.setUint32(24, footer.logCount);
  view.setUint32(28, footer.runCount);
  view.setUint32(32, footer.areEndOffsetsKnown ? 1 : 0);
  view.setUint32(36, footer.logIdMin);
  view.setUint32(40, footer.logIdMax);
  view.setUint32(44, footer.digest);
  view.setUint32(CRC_AT, crc32(bytes.subarray(CHECKSUMMED_FROM)));
  return bytes;
}

function buildFooter({ bytes, view }: IndexBody): Footer {
  const sampleCount = view.getUint32(12);
  const at = FILE_HEADER_BYTES + sampleCount * SAMPLE_BYTES;
  const logCount = view.getUint32(at);
  const logsAt = at + RUNS_HEADER_BYTES;
  const runsAt = logsAt + logCount * LOG_ROW_BYTES;
  return {
    sampleCount,
    logCount,
    runCount: (bytes.length - runsAt) / RUN_ROW_BYTES,
    areEndOffsetsKnown: view.getUint32(at + 4) === 1,
    logIdMin: logCount === 0 ? 0 : view.getUint32(logsAt),
    logIdMax: logCount === 0 ? 0 : view.getUint32(runsAt - LOG_ROW_BYTES),
    digest: view.getUint32(CRC_AT),
  };
}

/** Compares the salt and segment size in a header or footer. */
function matchesIdentity(view: DataView, identity: SegmentIdentity): boolean {
  return view.getUint32(8) === identity.salt &&
    readU64(view, 16) === identity.segmentSizeBytes;
}

/** Continues a CRC-32. zlib may reset it when given an empty buffer. */
function extendCrc(crc: number, bytes: Uint8Array): number {
  return bytes.length === 0 ? crc : crc32(bytes, crc);
}
