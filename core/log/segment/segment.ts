/**
 * The in-memory state of segments, the files that make up a log. `SegmentInfo`
 * describes any segment; `ActiveSegment` is the last one, which receives new
 * entries.
 */
import { corruptEntryError } from "../log_errors.ts";
import type { DiskFile } from "../../env.ts";
import type { LogIndex, LogPoint, Term } from "../../ids.ts";
import type { DamagedRange } from "../damage.ts";
import { type EntryHeader, pointBefore } from "../entry.ts";
import { EntryScanner } from "./entry_scanner.ts";
import type { FileRange } from "../block_cache.ts";
import type { LogFile } from "../non_blocking_disk.ts";
import { SummaryBuilder } from "../index/entry_summaries.ts";
import type { IndexSample } from "../index/index_search.ts";
import { SegmentIndex } from "../index/segment_index.ts";
import { SEGMENT_HEADER_BYTES, type SegmentHeader } from "./segment_header.ts";
import { writeEntries } from "./unfinished_write.ts";

/** The path, header and size of a segment. */
export interface SegmentInfo {
  readonly path: string;
  readonly header: SegmentHeader;
  /**
   * The file size. For the active segment, this is its size when it became
   * active.
   */
  readonly sizeBytes: number;
}

/** Returns the index of a segment's first entry. */
export function getFirstIndex(segment: SegmentInfo): LogIndex {
  return segment.header.start.index + 1 as LogIndex;
}

/**
 * The segment that is being written. Invariants:
 *
 * 1. `point` is the index and term of the last entry before `endPosition`.
 * 2. `timeMaxMs` is the latest append time up to `point`, or 0 if it is empty.
 * 3. `#termStarts` has one element per term in the segment, in ascending order.
 */
export class ActiveSegment {
  readonly info: SegmentInfo;
  readonly file: TailCachedFile;
  readonly index: SegmentIndex = new SegmentIndex();
  readonly summaries: SummaryBuilder;
  #point: LogPoint;
  #endPosition: number = SEGMENT_HEADER_BYTES;
  #expansionBytes = 0;
  #hasBatches = false;
  #timeMaxMs = 0;
  #firstTimeMs: number | undefined;
  #termStarts: { readonly index: LogIndex; readonly term: Term }[] = [];

  constructor(info: SegmentInfo, file: DiskFile) {
    this.info = info;
    this.file = new TailCachedFile(file);
    this.summaries = new SummaryBuilder(info.header.start);
    this.#point = info.header.start;
  }

  /** The index and term of the last entry. */
  get point(): LogPoint {
    return this.#point;
  }

  /** The file position at which the next entry is written. */
  get endPosition(): number {
    return this.#endPosition;
  }

  /**
   * The number of bytes by which the entries grow when they are decoded. After a
   * truncation, it is an upper bound.
   */
  get expansionBytes(): number {
    return this.#expansionBytes;
  }

  /** Whether a Kafka batch has been added to the segment. */
  get hasBatches(): boolean {
    return this.#hasBatches;
  }

  /** The latest append time, or 0 if the segment is empty. */
  get timeMaxMs(): number {
    return this.#timeMaxMs;
  }

  /**
   * The append time of the first new entry. Entries copied from older segments
   * (`isCarried`) do not count.
   */
  get firstTimeMs(): number | undefined {
    return this.#firstTimeMs;
  }

  /**
   * Updates the state and the index for an entry written at `endPosition`. The
   * entry is encoded in `bytes` at `at`.
   */
  trackEntry(header: EntryHeader, bytes: Uint8Array, at: number): void {
    const position = this.#endPosition;
    this.index.addEntry(header, position, this.#timeMaxMs);
    this.summaries.addEntry(header, bytes, at);
    if (this.#termStarts.at(-1)?.term !== header.term) {
      this.#termStarts.push({ index: header.index, term: header.term });
    }
    if (!header.isCarried) this.#firstTimeMs ??= header.appendTimeMs;
    this.#timeMaxMs = Math.max(this.#timeMaxMs, header.appendTimeMs);
    this.#point = { index: header.index, term: header.term };
    this.#endPosition = position + header.lengthBytes;
    this.#expansionBytes += header.expansionBytes ?? 0;
    this.#hasBatches ||= header.codec === "kafka";
  }

  /** Advances past a damaged range, whose entries cannot be indexed. */
  skipDamage({ lastIndex, termMin, endPosition }: DamagedRange): void {
    this.index.runs.inheritEndOffsets(undefined);
    this.#point = { index: lastIndex, term: termMin };
    this.#endPosition = endPosition;
  }

  /** Returns the term of an entry in this segment. */
  termAt(index: LogIndex): Term {
    for (let i = this.#termStarts.length - 1; i >= 0; i--) {
      const start = this.#termStarts[i];
      if (start !== undefined && start.index <= index) return start.term;
    }
    return this.info.header.start.term;
  }

  /**
   * Rewinds the state to just before `index`, which must be in the segment or
   * directly after it. The caller truncates the file. Throws `corrupt` if an
   * entry that must be reread is damaged.
   */
  rewindTo(index: LogIndex): void {
    const end = this.#endPosition;
    const sample = this.index.search.floorByIndex(index - 1 as LogIndex);
    this.index.truncateFrom(sample?.index ?? 0 as LogIndex);
    this.summaries.truncateFrom(sample?.index ?? getFirstIndex(this.info));
    this.#termStarts = this.#termStarts.filter((start) =>
      sample !== undefined && start.index <= sample.index
    );
    this.#point = this.info.header.start;
    this.#endPosition = sample?.position ?? SEGMENT_HEADER_BYTES;
    this.#timeMaxMs = sample?.timeMaxBeforeMs ?? 0;
    if (sample === undefined) {
      this.#firstTimeMs = undefined;
      this.#expansionBytes = 0;
      this.#hasBatches = false;
    } else this.#rescan(sample, { lastIndex: index - 1, end });
  }

  /** Rereads and tracks the entries from `sample` through `lastIndex`. */
  #rescan(
    sample: IndexSample,
    { lastIndex, end }: { readonly lastIndex: number; readonly end: number },
  ): void {
    const scanner = new EntryScanner(this.file, {
      salt: this.info.header.salt,
      from: sample.position,
      end,
      after: pointBefore(sample),
    });
    while (this.#point.index < lastIndex) {
      const step = scanner.next();
      if (step.kind !== "entry") throw corruptEntryError(this.info.path, step);
      this.trackEntry(step.header, step.window.bytes, step.at);
    }
  }
}

/**
 * The minimum number of recent bytes that are cached. A larger write bypasses
 * the cache.
 */
const TAIL_BYTES = 64 * 1024;

/**
 * A file that caches its most recently written bytes. Followers and tailing
 * consumers read each batch right after it is written, and a copy is cheaper
 * than a system call.
 *
 * Invariant: `#tail[0, #tailLength)` equals the bytes written at file position
 * `#tailPosition`.
 */
export class TailCachedFile implements LogFile {
  /**
   * The underlying file. Damage checks must read from it to bypass the cache.
   */
  readonly uncached: LogFile;
  readonly #tail = new Uint8Array(2 * TAIL_BYTES);
  #tailPosition = 0;
  #tailLength = 0;

  constructor(uncached: LogFile) {
    this.uncached = uncached;
  }

  readAt(into: Uint8Array, position: number, bytesMin?: number): number {
    const at = position - this.#tailPosition;
    const end = at + into.length;
    if (at < 0 || end > this.#tailLength) {
      return this.uncached.readAt(into, position, bytesMin);
    }
    into.set(this.#tail.subarray(at, end));
    return into.length;
  }

  prefetch(range: FileRange): void {
    const isCached = this.#tailLength > 0 && range.start >= this.#tailPosition;
    if (!isCached) this.uncached.prefetch?.(range);
  }

  writeAt(bytes: Uint8Array, position: number): void {
    this.#invalidateFrom(position);
    this.uncached.writeAt(bytes, position);
    this.#cache(bytes, position);
  }

  /** Writes encoded entries. See unfinished_write.ts. */
  writeEntries(bytes: Uint8Array, position: number): void {
    this.#invalidateFrom(position);
    writeEntries(this.uncached, bytes, position);
    this.#cache(bytes, position);
  }

  #cache(bytes: Uint8Array, position: number): void {
    if (
      position !== this.#tailPosition + this.#tailLength ||
      bytes.length > TAIL_BYTES
    ) {
      this.#tailPosition = position;
      this.#tailLength = 0;
    }
    if (bytes.length > TAIL_BYTES) return;
    if (this.#tailLength + bytes.length > this.#tail.length) {
      const droppedBytes = this.#tailLength - TAIL_BYTES;
      this.#tail.copyWithin(0, droppedBytes, this.#tailLength);
      this.#tailPosition += droppedBytes;
      this.#tailLength = TAIL_BYTES;
    }
    this.#tail.set(bytes, this.#tailLength);
    this.#tailLength += bytes.length;
  }

  /**
   * Returns a copy of the last `sizeBytes` bytes written, or undefined unless
   * they are cached and end at `endPosition`.
   */
  lastWritten({ sizeBytes, endPosition }: {
    readonly sizeBytes: number;
    readonly endPosition: number;
  }): Uint8Array<ArrayBuffer> | undefined {
    const isCached = sizeBytes <= this.#tailLength &&
      this.#tailPosition + this.#tailLength === endPosition;
    return isCached
      ? this.#tail.slice(this.#tailLength - sizeBytes, this.#tailLength)
      : undefined;
  }

  truncate(size: number): void {
    this.#invalidateFrom(size);
    this.uncached.truncate(size);
  }

  size(): number {
    return this.uncached.size();
  }
  sync(): Promise<void> {
    return this.uncached.sync();
  }
  close(): void {
    this.uncached.close();
  }

  #invalidateFrom(position: number): void {
    this.#tailLength = Math.min(
      this.#tailLength,
      Math.max(0, position - this.#tailPosition),
    );
  }
}
