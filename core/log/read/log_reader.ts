/**
 * Reads entries by Raft index; record_reader.ts reads records by offset. Every
 * entry is verified before it is returned. Requesting a damaged entry throws
 * `corrupt` with the file and position, but the entries around it remain
 * readable. One positional read serves many consecutive entries.
 */
import type { BufferSource } from "../../bytes/buffer_pool.ts";
import type { LogIndex, LogPoint, Term } from "../../ids.ts";
import {
  INDEX_INTERVAL_BYTES,
  READ_CURSORS_MAX,
  TERMS_CACHED_MAX,
} from "../../limits.ts";
import { ENTRY_HEADER_BYTES } from "../entry.ts";
import type { EntryScanner, ScanStep } from "../segment/entry_scanner.ts";
import {
  corruptEntryError,
  corruptFileError,
  damagedRangeError,
} from "../log_errors.ts";
import { LruCache } from "../lru_cache.ts";
import {
  createScanner,
  findReadStart,
  type ReadCursor,
  type ReadStart,
  resolveCursor,
} from "./read_cursor.ts";
import { RecordReader } from "./record_reader.ts";
import { getFirstIndex, type SegmentInfo } from "../segment/segment.ts";
import type { SegmentSet } from "../segment/segment_set.ts";

/** The margin that is added to the estimated size of a range of entries. */
const ESTIMATE_MARGIN_BYTES = 64 * 1024;

/** The range of entries to read. */
export interface EntriesRequest {
  readonly from: LogIndex;
  /** Maximum total size. At least one entry is returned, whatever its size. */
  readonly bytesMax: number;
  readonly countMax: number;
  /** The index at which to stop, exclusive. */
  readonly limitIndex?: LogIndex;
  /** The source of the buffer for the result. By default, a new one is allocated. */
  readonly buffers?: BufferSource;
}

/** Consecutive encoded entries. */
export interface EntryRange {
  readonly firstIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly count: number;
  /**
   * The entries as stored on disk, suitable for `appendRaw` and
   * `decodeEntries`.
   */
  readonly bytes: Uint8Array<ArrayBuffer>;
}

/** The read path of a `Log`. */
export class LogReader {
  /** Reads records by log ID and offset. */
  readonly records: RecordReader;
  readonly #segments: SegmentSet;
  /** The positions at which earlier reads ended, keyed by the next index. */
  readonly #cursors = new LruCache<LogIndex, ReadCursor>(READ_CURSORS_MAX);
  /** The position at which the latest batch of appends began. */
  #batchStart: ReadCursor | undefined;
  readonly #terms = new TermCache();

  constructor(segments: SegmentSet) {
    this.#segments = segments;
    this.records = new RecordReader(segments);
  }

  /**
   * Discards cached positions. Call it after truncating, dropping or replacing
   * segments.
   */
  clearCursors(): void {
    this.records.clearCursors();
    this.#cursors.clear();
    this.#batchStart = undefined;
    this.#terms.clear();
  }

  /** Implements `Log.markBatchStart`. */
  markBatchStart(): void {
    const { info, endPosition: position, point } = this.#segments.active;
    const segmentFirstIndex = getFirstIndex(info);
    this.#batchStart = { segmentFirstIndex, position, after: point };
  }

  /**
   * Returns encoded entries starting at `request.from`, or undefined if there
   * is no such entry.
   */
  entriesFrom(request: EntriesRequest): EntryRange | undefined {
    const { from } = request;
    const endIndex = Math.min(
      this.#segments.active.point.index + 1,
      request.limitIndex ?? Infinity,
    );
    if (from < getFirstIndex(this.#segments.first) || from >= endIndex) {
      return undefined;
    }
    const found = this.#scanToEntry(
      from,
      this.#getReadBytes(request),
      request.buffers,
    );
    const { scanner, segment, step: firstStep } = found;
    let lastHeader = firstStep.header;
    let endAt = firstStep.at + lastHeader.lengthBytes;
    while (lastHeader.index - from + 1 < request.countMax) {
      const step = scanner.nextInWindow();
      if (step === undefined || step.kind !== "entry") break;
      const nextEndAt = step.at + step.header.lengthBytes;
      if (step.header.index >= endIndex) break;
      if (nextEndAt - firstStep.at > request.bytesMax) break;
      lastHeader = step.header;
      endAt = nextEndAt;
    }
    this.#terms.add(firstStep.header);
    this.#terms.add(lastHeader);
    this.#cursors.set(lastHeader.index + 1 as LogIndex, {
      segmentFirstIndex: getFirstIndex(segment),
      position: firstStep.position + endAt - firstStep.at,
      after: lastHeader,
    });
    return {
      firstIndex: from,
      lastIndex: lastHeader.index,
      count: lastHeader.index - from + 1,
      bytes: firstStep.window.bytes.subarray(firstStep.at, endAt),
    };
  }

  /**
   * Returns the number of bytes to read for a request. In a sealed segment of small
   * entries, `countMax` may end the result long before `bytesMax` does.
   */
  #getReadBytes({ from, bytesMax, countMax }: EntriesRequest): number {
    const segments = this.#segments;
    if (from >= getFirstIndex(segments.active.info)) return bytesMax;
    const segment = segments.findByIndex(from);
    const count = segments.getEndPoint(segment).index -
      segment.header.start.index;
    const bytes = countMax * segments.getEndPosition(segment) / count;
    return Math.min(bytesMax, Math.ceil(bytes) + ESTIMATE_MARGIN_BYTES);
  }

  /**
   * Returns the term of the entry at `index`, which may be the one before the
   * first. Returns undefined for any other index outside the log.
   */
  termAt(index: LogIndex): Term | undefined {
    const { active, first } = this.#segments;
    if (index === first.header.start.index) return first.header.start.term;
    if (index < first.header.start.index || index > active.point.index) {
      return undefined;
    }
    if (index >= getFirstIndex(active.info)) return active.termAt(index);
    const segment = this.#segments.findByIndex(index);
    const endPoint = this.#segments.getEndPoint(segment);
    // Terms never decrease, so in these cases the segment headers determine the
    // term and no entry needs to be read.
    if (
      index === endPoint.index || segment.header.start.term === endPoint.term
    ) {
      return endPoint.term;
    }
    return this.#terms.get(index) ?? this.#readTerm(index);
  }

  /**
   * Reads the term of an entry from disk. For a damaged entry, it infers the
   * term from the surrounding entries or throws `corrupt`.
   */
  #readTerm(index: LogIndex): Term {
    const { damage } = this.#segments;
    try {
      if (damage.find(index) === undefined) {
        const { header } = this.#scanToEntry(index, ENTRY_HEADER_BYTES).step;
        this.#terms.add(header);
        return header.term;
      }
    } catch (error) {
      if (damage.find(index) === undefined) throw error;
    }
    const range = damage.find(index);
    if (range !== undefined && range.termMin === range.termMax) {
      return range.termMin;
    }
    throw corruptFileError(
      this.#segments.findByIndex(index).path,
      range?.position ?? 0,
      `the term of entry ${index} is unknown`,
    );
  }

  /**
   * Returns the nearest known position before an entry: a sample of the sparse
   * index, or the start of the latest batch.
   */
  #findStart(index: LogIndex): ReadStart {
    const segments = this.#segments;
    const segment = segments.findByIndex(index);
    const batch = this.#batchStart;
    if (
      batch?.segmentFirstIndex === getFirstIndex(segment) &&
      batch.after.index < index
    ) {
      const { position, after } = batch;
      const sample = segments.getIndex(segment).floorByIndex(index);
      if ((sample?.position ?? 0) < position) {
        return { segment, position, after };
      }
    }
    return findReadStart(
      segments,
      segment,
      (samples) => samples.floorByIndex(index),
    );
  }

  /** Scans to the entry at `index`. Throws `corrupt` if it is damaged. */
  #scanToEntry(
    index: LogIndex,
    bytesMax: number,
    buffers?: BufferSource,
  ): {
    readonly scanner: EntryScanner;
    readonly segment: SegmentInfo;
    readonly step: Extract<ScanStep, { kind: "entry" }>;
  } {
    const isBatchStart = this.#batchStart?.after.index === index - 1;
    const cursor = isBatchStart ? this.#batchStart : this.#cursors.get(index);
    const resumed = cursor && resolveCursor(this.#segments, cursor);
    const start = resumed ?? this.#findStart(index);
    const { segment } = start;
    const scanner = createScanner(this.#segments, start, {
      bufferBytes: bytesMax +
        (resumed === undefined ? INDEX_INTERVAL_BYTES : 0),
      buffers,
    });
    while (true) {
      const step = scanner.next();
      if (step.kind === "damaged") {
        const range = this.#segments.skipDamage(segment, scanner, step.reason);
        if (range.lastIndex >= index) throw damagedRangeError(range);
        continue;
      }
      if (step.kind === "end") throw corruptEntryError(segment.path, step);
      if (step.header.index === index) return { scanner, segment, step };
    }
  }
}

/** The lowest and highest index at which a term has been seen. */
interface TermSpan {
  readonly term: Term;
  firstIndex: LogIndex;
  lastIndex: LogIndex;
}

/**
 * A bounded cache of the index ranges in sealed segments that are known to have
 * one term. Terms never decrease, so if two entries have the same term, all
 * entries between them have it too.
 */
class TermCache {
  readonly #spans = new LruCache<Term, TermSpan>(TERMS_CACHED_MAX);

  /** Records the term of an entry. */
  add({ index, term }: LogPoint): void {
    const span = this.#spans.get(term);
    if (span === undefined) {
      this.#spans.set(term, { term, firstIndex: index, lastIndex: index });
    } else if (index < span.firstIndex) span.firstIndex = index;
    else if (index > span.lastIndex) span.lastIndex = index;
  }

  /** Returns the term of the entry at `index`, if it is known. */
  get(index: LogIndex): Term | undefined {
    for (const { term, firstIndex, lastIndex } of this.#spans.values()) {
      if (firstIndex <= index && index <= lastIndex) return term;
    }
    return undefined;
  }

  /** Empties the cache. Call it when entries are removed. */
  clear(): void {
    this.#spans.clear();
  }
}
