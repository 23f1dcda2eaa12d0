/**
 * Reads the entries of a segment file sequentially, in large chunks, and
 * validates each one's checksum, location and order. Recovery, index
 * rebuilding, normal reads and the offline tools all use it.
 */
import {
  allocateWindow,
  type ByteWindow,
  byteWindow,
} from "../../bytes/bytes.ts";
import type { BufferSource } from "../../bytes/buffer_pool.ts";
import type { DiskFile } from "../../env.ts";
import { PAGE_BYTES } from "../non_blocking_disk.ts";
import { readTolerant } from "../tolerant_read.ts";
import {
  canFollow,
  checkStoredEntry,
  ENTRY_HEADER_BYTES,
  type EntryFault,
  type EntryHeader,
  peekEntryLength,
  peekLogId,
} from "../entry.ts";
import { type LogId, type LogIndex, type LogPoint, NO_LOG } from "../../ids.ts";
import { findIntactEntries, type IntactEntry } from "./intact_entries.ts";

/** The default size of the read buffer. */
const CHUNK_BYTES = 256 * 1024;
/**
 * The minimum read size of `readMore`, so that small entries are read in bulk.
 */
const READ_MORE_BYTES = 16 * 1024;

/**
 * The result of one scanner step. For an entry, `at` is its position in
 * `window`; both are valid only until the next step.
 */
export type ScanStep =
  | {
    readonly kind: "entry";
    readonly header: EntryHeader;
    readonly position: number;
    readonly window: ByteWindow;
    readonly at: number;
  }
  | { readonly kind: "end"; readonly position: number }
  | {
    readonly kind: "damaged";
    readonly position: number;
    readonly reason: EntryFault;
  };

/** The part of a segment to scan, and how to buffer it. */
export interface ScanRange {
  readonly salt: number;
  /** The file position of the first entry. */
  readonly from: number;
  /** The file position at which the scan ends. */
  readonly end: number;
  /** The index and term of the entry before the first one. */
  readonly after: LogPoint;
  /** The size of the read buffer. It grows if an entry is larger. */
  readonly chunkBytes?: number;
  /**
   * How many bytes to read at a time, unless an entry is larger. By default,
   * the buffer is filled.
   */
  readonly readBytes?: number;
  /**
   * Whether the first entry is probably followed by unwanted ones, so that the
   * first read should cover little more than that entry.
   */
  readonly isScattered?: boolean;
  /** The number of bytes to leave free at the start of the buffer. */
  readonly headroomBytes?: number;
  /**
   * The pool to take the buffer from. The scanner never releases the buffer, so
   * the caller may keep the data.
   */
  readonly buffers?: BufferSource | undefined;
}

/**
 * Iterates over entries through a buffer, called the window. If a read of the
 * file throws, the position is unchanged and the step can be repeated.
 */
export class EntryScanner {
  readonly #file: DiskFile;
  readonly #salt: number;
  readonly #end: number;
  readonly #readBytes: number;
  readonly #buffers: BufferSource | undefined;
  /**
   * The number of bytes at the start of the window that reads leave untouched.
   */
  #headroomBytes: number;
  #point: LogPoint;
  #position: number;
  #window: ByteWindow;
  /** The file position of the first byte after the window's headroom. */
  #windowPosition: number;
  /** The end of the valid data in the window. */
  #filledEnd: number;
  /** Whether the window contains zeros in place of unreadable sectors. */
  #hasBadSectors = false;
  /**
   * Whether the scanner has just skipped a page or more, so that the entries
   * after the next one are probably not needed.
   */
  #isScattered: boolean;
  /** The size of the last entry, as an estimate for the next one. */
  #lastEntryBytes = 0;
  #readCount = 0;

  constructor(file: DiskFile, range: ScanRange) {
    this.#file = file;
    this.#salt = range.salt;
    this.#end = range.end;
    this.#point = range.after;
    this.#position = range.from;
    this.#windowPosition = range.from;
    this.#readBytes = range.readBytes ?? Infinity;
    this.#isScattered = range.isScattered ?? false;
    this.#buffers = range.buffers;
    this.#headroomBytes = range.headroomBytes ?? 0;
    this.#filledEnd = this.#headroomBytes;
    this.#window = this.#allocate(range.chunkBytes ?? CHUNK_BYTES);
  }

  /** The index and term of the last entry returned. */
  get point(): LogPoint {
    return this.#point;
  }

  /** The file position of the next entry. */
  get position(): number {
    return this.#position;
  }

  /** The number of file reads so far. */
  get readCount(): number {
    return this.#readCount;
  }

  /** Returns the buffer to its pool. Nothing may use it afterwards. */
  releaseBuffer(): void {
    this.#buffers?.giveBack(this.#window.bytes.buffer);
  }

  /**
   * Returns the next entry. After "end" or "damaged", it returns the same
   * result until the scanner is repositioned, as by `skipDamage`.
   */
  next(): ScanStep {
    this.#ensureBuffered(ENTRY_HEADER_BYTES);
    const length = this.#peekLength();
    if (typeof length === "number") this.#ensureBuffered(length);
    return this.#parseNext();
  }

  /**
   * Reads the next entry's header unless it is in the window, so that an unwanted
   * entry can be skipped without reading it. Like `next`, it invalidates views.
   */
  bufferHeader(): void {
    this.#ensureBuffered(ENTRY_HEADER_BYTES);
  }

  /**
   * Behaves like `next`, but returns undefined instead of reading from the
   * file, so that views into the window stay valid.
   */
  nextInWindow(): ScanStep | undefined {
    const length = this.#peekLength();
    const isBuffered = typeof length === "number"
      ? this.#nextEntryAt + length <= this.#filledEnd
      : length !== "short";
    return isBuffered || this.#position === this.#end
      ? this.#parseNext()
      : undefined;
  }

  /**
   * Reads the next entry into the window, preserving its first `keptBytes`.
   * Returns false if the entry does not fit or is already known to be longer
   * than `lengthMax`. If the entry's header was not in the window, it may read
   * only the start of the entry.
   */
  readMore(keptBytes: number, lengthMax = Infinity): boolean {
    const freeBytes = this.#window.bytes.length - keptBytes;
    if (freeBytes < ENTRY_HEADER_BYTES) return false;
    const entryBytes = this.nextEntryBytes;
    if (entryBytes > Math.min(freeBytes, lengthMax)) return false;
    this.#moveUnparsed(this.#window, keptBytes);
    this.#fill(
      Math.max(entryBytes, ENTRY_HEADER_BYTES),
      this.#chooseReadBytes(entryBytes, READ_MORE_BYTES),
    );
    const length = this.#peekLength();
    if (typeof length !== "number") return length !== "short";
    if (entryBytes === 0) return true;
    // A damaged header may claim more bytes than the file has.
    return length <= this.#filledEnd - this.#nextEntryAt;
  }

  /**
   * The unverified log ID of the next entry, or `NO_LOG` if its header is not
   * in the window.
   */
  get nextLogId(): LogId {
    const length = this.#peekLength();
    return typeof length === "number"
      ? peekLogId(this.#window, this.#nextEntryAt)
      : NO_LOG;
  }

  /** The unverified size of the next entry, or 0 if its header is not in the window. */
  get nextEntryBytes(): number {
    const length = this.#peekLength();
    return typeof length === "number" ? length : 0;
  }

  /**
   * Moves forward to an entry, or back to the last one returned, keeping the
   * window's content.
   */
  skipTo(position: number, after: LogPoint): void {
    this.#isScattered = position - this.#position >= PAGE_BYTES;
    this.#position = position;
    this.#point = after;
  }

  /**
   * Skips from a damaged entry to the next intact one and returns it in a
   * buffer of its own. Returns undefined if there is none before the end.
   */
  skipDamage(): IntactEntry | undefined {
    const next = this.#findNextIntact();
    if (next === undefined) return undefined;
    this.seek(next.position, {
      index: next.header.index - 1 as LogIndex,
      term: this.#point.term,
    });
    return next;
  }

  /**
   * Moves forward to a known entry position and discards the window's content.
   */
  seek(position: number, after: LogPoint): void {
    this.#position = position;
    this.#point = after;
    this.#windowPosition = position;
    this.#filledEnd = this.#headroomBytes;
    this.#hasBadSectors = false;
  }

  #findNextIntact(): IntactEntry | undefined {
    const { index, term } = this.#point;
    const candidates = findIntactEntries(this.#file, {
      salt: this.#salt,
      from: this.#position + 1,
      end: this.#end,
    });
    for (const entry of candidates) {
      const { header } = entry;
      if (header.index > index + 1 && header.term >= term) return entry;
    }
    return undefined;
  }

  #parseNext(): ScanStep {
    const position = this.#position;
    if (position === this.#end) return { kind: "end", position };
    const at = this.#nextEntryAt;
    const check = checkStoredEntry(
      this.#window,
      { at, end: this.#filledEnd },
      { salt: this.#salt, position },
    );
    if (!check.ok) {
      const reason = this.#hasBadSectors ? "unreadable" : check.reason;
      return { kind: "damaged", position, reason };
    }
    const { header } = check;
    if (!canFollow(this.#point, header)) {
      return { kind: "damaged", position, reason: "order" };
    }
    this.#point = { index: header.index, term: header.term };
    this.#position = position + header.lengthBytes;
    this.#isScattered = false;
    this.#lastEntryBytes = header.lengthBytes;
    return { kind: "entry", header, position, window: this.#window, at };
  }

  /** Returns the length in the next entry's header, or why it is invalid. */
  #peekLength(): ReturnType<typeof peekEntryLength> {
    return peekEntryLength(this.#window, this.#nextEntryAt, this.#filledEnd);
  }

  /** The position of the next entry within the window. */
  get #nextEntryAt(): number {
    return this.#headroomBytes + this.#position - this.#windowPosition;
  }

  /**
   * Ensures that the window holds `count` bytes from the current position, or
   * all that remain.
   */
  #ensureBuffered(count: number): void {
    const neededBytes = Math.min(count, this.#end - this.#position);
    if (this.#filledEnd - this.#nextEntryAt >= neededBytes) return;
    const freeBytes = this.#window.bytes.length - this.#headroomBytes;
    this.#moveUnparsed(
      neededBytes > freeBytes ? this.#allocate(neededBytes) : this.#window,
      this.#headroomBytes,
    );
    this.#fill(
      neededBytes,
      this.#chooseReadBytes(neededBytes, this.#readBytes),
    );
  }

  /**
   * Returns the number of bytes to read for an entry of `entryBytes`. The read
   * includes the next header, which shows whether the next entry is needed. If
   * `#isScattered` is set, the read ends at a page boundary; otherwise it
   * covers at least `bulkBytes`.
   */
  #chooseReadBytes(entryBytes: number, bulkBytes: number): number {
    if (!this.#isScattered) {
      return Math.max(entryBytes + ENTRY_HEADER_BYTES, bulkBytes);
    }
    const likelyBytes = Math.min(this.#lastEntryBytes, READ_MORE_BYTES);
    const bytes = Math.max(entryBytes, likelyBytes) + ENTRY_HEADER_BYTES;
    const end = Math.ceil((this.#position + bytes) / PAGE_BYTES) * PAGE_BYTES;
    return end - this.#position;
  }

  /**
   * Makes `window` start at the current position, after `headroomBytes`. It keeps
   * the bytes that have already been read from that position on.
   */
  #moveUnparsed(window: ByteWindow, headroomBytes: number): void {
    const from = this.#nextEntryAt;
    const keptBytes = this.#hasBadSectors
      ? 0
      : Math.max(0, this.#filledEnd - from);
    if (keptBytes > 0) {
      const kept = this.#window.bytes.subarray(from, this.#filledEnd);
      window.bytes.set(kept, headroomBytes);
    }
    this.#window = window;
    this.#headroomBytes = headroomBytes;
    this.#windowPosition = this.#position;
    this.#filledEnd = headroomBytes + keptBytes;
  }

  /**
   * Extends the window, which must start at the current position, to `count` bytes
   * or to its size. A non-blocking read may stop after `neededBytes`.
   */
  #fill(neededBytes: number, count: number): void {
    const { bytes } = this.#window;
    const end = Math.min(
      bytes.length,
      this.#headroomBytes + Math.min(count, this.#end - this.#position),
    );
    const bufferedBytes = this.#filledEnd - this.#headroomBytes;
    this.#readCount += 1;
    const result = readTolerant(
      this.#file,
      bytes.subarray(this.#filledEnd, end),
      this.#position + bufferedBytes,
      neededBytes - bufferedBytes,
    );
    this.#filledEnd += result.count;
    this.#hasBadSectors = result.hasBadSectors;
  }

  #allocate(count: number): ByteWindow {
    const remaining = this.#end - this.#position;
    const sizeBytes = this.#headroomBytes + Math.min(count, remaining);
    return this.#buffers === undefined
      ? allocateWindow(sizeBytes)
      : byteWindow(this.#buffers.take(sizeBytes));
  }
}
