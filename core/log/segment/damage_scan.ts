/**
 * Scans a segment past any damage, yielding intact entries and damaged ranges
 * in order. It serves callers that can tolerate missing entries.
 */
import { byteWindow } from "../../bytes/bytes.ts";
import type { DiskFile } from "../../env.ts";
import type { LogId, LogIndex, LogPoint, Term } from "../../ids.ts";
import { readTolerant } from "../tolerant_read.ts";
import type { DamageAnchor, DamagedRange } from "../damage.ts";
import {
  ENTRY_HEADER_BYTES,
  ENTRY_MAGIC,
  type EntryFault,
  matchesLocation,
  readIntactHeader,
} from "../entry.ts";
import { EntryScanner, type ScanStep } from "./entry_scanner.ts";
import { describeFault } from "../log_errors.ts";
import { getFirstIndex, type SegmentInfo } from "./segment.ts";
import { SEGMENT_HEADER_BYTES } from "./segment_header.ts";

/** A segment to scan, with its open file and the location of its last entry. */
export interface SegmentToScan {
  readonly file: DiskFile;
  readonly segment: SegmentInfo;
  /** The file position at which the entries end. */
  readonly endPosition: number;
  /**
   * The index and term of the last entry, taken from the next segment's header.
   */
  readonly lastEntry: LogPoint;
}

/** The position at which a scan resumes, and the entry before it. */
export interface ScanStart {
  readonly position: number;
  readonly after: LogPoint;
}

/** An intact entry or a damaged range. */
export type SegmentStep =
  | Extract<ScanStep, { kind: "entry" }>
  | { readonly kind: "damaged"; readonly range: DamagedRange };

/**
 * Yields every entry and damaged range of a segment. An entry's bytes are valid
 * only until the next step. `start` resumes an earlier scan.
 */
export function* scanSegment(
  source: SegmentToScan,
  start?: ScanStart,
): Generator<SegmentStep, void> {
  const { file, segment, endPosition } = source;
  const scanner = new EntryScanner(file, {
    salt: segment.header.salt,
    from: start?.position ?? SEGMENT_HEADER_BYTES,
    end: endPosition,
    after: start?.after ?? segment.header.start,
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
      if (range.endPosition === endPosition) return;
    }
  }
}

/**
 * Returns the damaged range at which `scanner` stopped, and advances the
 * scanner past it.
 */
export function skipDamagedRange(
  scanner: EntryScanner,
  { file, segment, endPosition, lastEntry, reason }: SegmentToScan & {
    readonly reason: EntryFault;
  },
): DamagedRange {
  const { position, point } = scanner;
  const nextIntact = scanner.skipDamage();
  const lastDamaged = nextIntact === undefined ? lastEntry : {
    index: nextIntact.header.index - 1 as LogIndex,
    term: nextIntact.header.term,
  };
  const anchor: DamageAnchor = nextIntact === undefined
    ? { index: lastEntry.index, term: lastEntry.term, checksum: undefined }
    : {
      index: nextIntact.header.index,
      term: nextIntact.header.term,
      checksum: nextIntact.window.view.getUint32(4),
    };
  if (nextIntact === undefined) scanner.seek(endPosition, lastEntry);
  return {
    file: segment.path,
    segmentFirstIndex: getFirstIndex(segment),
    position,
    endPosition: nextIntact?.position ?? endPosition,
    firstIndex: point.index + 1 as LogIndex,
    lastIndex: lastDamaged.index,
    termMin: Math.max(point.term, segment.header.start.term) as Term,
    termMax: lastDamaged.term,
    checksum: readStoredChecksum(file, { salt: segment.header.salt, position }),
    anchor,
    ...summarizeRange(file, {
      salt: segment.header.salt,
      from: position,
      endPosition: nextIntact?.position ?? endPosition,
    }),
    reason: describeFault(reason),
  };
}

/**
 * Reads the entry headers of a damaged range to find the end offset for each
 * log ID and whether there is a control entry. If a header is damaged, both are
 * unknown.
 */
function summarizeRange(
  file: DiskFile,
  { salt, from, endPosition }: {
    readonly salt: number;
    readonly from: number;
    readonly endPosition: number;
  },
): Pick<DamagedRange, "ends" | "mayHoldCommand"> {
  const endOffsets = new Map<LogId, number>();
  let mayHoldCommand = false;
  const headerWindow = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  for (let position = from; position < endPosition;) {
    const { count } = readTolerant(file, headerWindow.bytes, position);
    const header = count === ENTRY_HEADER_BYTES
      ? readIntactHeader(headerWindow, 0, { salt, position })
      : undefined;
    if (header === undefined) {
      return { ends: undefined, mayHoldCommand: true };
    }
    mayHoldCommand ||= header.kind === "control";
    const { logId, baseOffset, recordCount } = header;
    const endOffset = baseOffset + recordCount;
    if (recordCount > 0) {
      endOffsets.set(logId, Math.max(endOffset, endOffsets.get(logId) ?? 0));
    }
    position += header.lengthBytes;
  }
  return { ends: endOffsets, mayHoldCommand };
}

/** Returns the stored checksum of a damaged entry, if its header is intact. */
function readStoredChecksum(
  file: DiskFile,
  location: { readonly salt: number; readonly position: number },
): number | undefined {
  const headerWindow = byteWindow(new Uint8Array(ENTRY_HEADER_BYTES));
  const { count } = readTolerant(file, headerWindow.bytes, location.position);
  const isIntact = count === ENTRY_HEADER_BYTES &&
    headerWindow.view.getUint32(0) === ENTRY_MAGIC &&
    matchesLocation(headerWindow, 0, location);
  return isIntact ? headerWindow.view.getUint32(4) : undefined;
}
