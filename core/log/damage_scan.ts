/**
 * Scans a segment past any damage, yielding intact entries and damaged ranges
 * in order. It serves callers that can tolerate missing entries.
 */
import { byteWindow } from "../bytes.ts";
import type { DiskFile } from "../env.ts";
import type { LogId, LogIndex, LogPoint, Term } from "../ids.ts";
import { readTolerant } from "./tolerant_read.ts";
import type { DamageAnchor, DamagedRange } from "./damage.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  type EntryFault,
  matchesLocation,
  readIntactHeader,
} from "./entry.ts";
import { EntryScanner, type ScanStep } from "./entry_scanner.ts";
import { describeFault } from "./log_errors.ts";
import { firstIndexOf, type SegmentInfo } from "./segment.ts";
import { SEGMENT_HEADER_BYTES } from "./segment_header.ts";

/** A segment to scan, with its open file and its known end. */
export interface SegmentToScan {
  readonly file: DiskFile;
  readonly segment: SegmentInfo;
  /** The file position at which the entries end. */
  readonly end: number;
  /**
   * The index and term of the last entry, taken from the next segment's header.
   */
  readonly endPoint: LogPoint;
}

/** An intact entry or a damaged range. */
export type SegmentStep =
  | Extract<ScanStep, { kind: "entry" }>
  | { readonly kind: "damaged"; readonly range: DamagedRange };

/**
 * Yields every entry and damaged range of a segment. An entry's bytes are valid
 * only until the next step.
 */
export function* scanSegment(
  source: SegmentToScan,
): Generator<SegmentStep, void> {
  const { file, segment, end } = source;
  const scanner = new EntryScanner(file, {
    salt: segment.header.salt,
    from: SEGMENT_HEADER_BYTES,
    end,
    after: segment.header.start,
  });
  while (true) {
    const step = scanner.next();
    if (step.kind === "end") return;
    if (step.kind === "entry") yield step;
    else {
      const range = skipDamagedRange(scanner, {
        ...source,
        reason: step.reason,
      });
      yield { kind: "damaged", range };
      if (range.endPosition === end) return;
    }
  }
}

/**
 * Returns the damaged range at which `scanner` stopped, and advances the
 * scanner past it.
 */
export function skipDamagedRange(
  scanner: EntryScanner,
  { file, segment, end, endPoint, reason }: SegmentToScan & {
    readonly reason: EntryFault;
  },
): DamagedRange {
  const { position, point } = scanner;
  const next = scanner.skipDamage();
  const last = next === undefined ? endPoint : {
    index: next.header.index - 1 as LogIndex,
    term: next.header.term,
  };
  const anchor: DamageAnchor = next === undefined
    ? { index: endPoint.index, term: endPoint.term, checksum: undefined }
    : {
      index: next.header.index,
      term: next.header.term,
      checksum: next.window.view.getUint32(4),
    };
  if (next === undefined) scanner.seek(end, endPoint);
  return {
    file: segment.path,
    segmentFirstIndex: firstIndexOf(segment),
    position,
    endPosition: next?.position ?? end,
    firstIndex: point.index + 1 as LogIndex,
    lastIndex: last.index,
    termMin: Math.max(point.term, segment.header.start.term) as Term,
    termMax: last.term,
    checksum: readStoredChecksum(file, { salt: segment.header.salt, position }),
    anchor,
    ...summarizeRange(file, {
      salt: segment.header.salt,
      from: position,
      end: next?.position ?? end,
    }),
    reason: describeFault(reason),
  };
}

/**
 * Summarizes a damaged range from its entry headers, if they are all intact.
 */
function summarizeRange(
  file: DiskFile,
  { salt, from, end }: {
    readonly salt: number;
    readonly from: number;
    readonly end: number;
  },
): Pick<DamagedRange, "ends" | "mayHoldCommand"> {
  const ends = new Map<LogId, number>();
  let mayHoldCommand = false;
  const head = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  for (let position = from; position < end;) {
    const { count } = readTolerant(file, head.bytes, position);
    const header = count === ENTRY_HEADER_BYTES
      ? readIntactHeader(head, 0, { salt, position })
      : undefined;
    if (header === undefined) return { ends: undefined, mayHoldCommand: true };
    mayHoldCommand ||= header.kind === "control";
    const { logId, baseOffset, recordCount } = header;
    const last = baseOffset + recordCount;
    if (recordCount > 0) ends.set(logId, Math.max(last, ends.get(logId) ?? 0));
    position += header.lengthBytes;
  }
  return { ends, mayHoldCommand };
}

/** Returns the stored checksum of a damaged entry, if its header is intact. */
function readStoredChecksum(
  file: DiskFile,
  location: { readonly salt: number; readonly position: number },
): number | undefined {
  const head = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  const { count } = readTolerant(file, head.bytes, location.position);
  const isIntact = count === ENTRY_HEADER_BYTES &&
    head.view.getUint32(0) === ENTRY_MAGIC &&
    matchesLocation(head, 0, location);
  return isIntact ? head.view.getUint32(4) : undefined;
}
