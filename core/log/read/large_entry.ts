/**
 * Partial reads of a large entry. After the entry has been read and verified
 * once, a checksum and a record position are kept for each 4 KiB chunk. Later
 * reads fetch and verify only the chunks they need. No record data is cached.
 */
import type { BufferSource } from "../../bytes/buffer_pool.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { binarySearch } from "../../collections/binary_search.ts";
import type { DiskFile } from "../../env.ts";
import type { LogIndex, Offset } from "../../ids.ts";
import { ENTRY_HEADER_BYTES, type EntryHeader } from "../entry.ts";
import type { ScanStep } from "../segment/entry_scanner.ts";
import type { ReadCursor } from "./read_cursor.ts";
import type { ReadResult } from "./record_run.ts";
import { recordEnd, skipRecords } from "../record/record_walk.ts";
import { getVisibleTimeMs } from "../record/import_marker.ts";

type SuccessfulRead = ReadResult & { readonly ok: true };
type EntryStep = Extract<ScanStep, { kind: "entry" }>;

/** The minimum size of an entry for which partial reads pay off. */
export const LARGE_ENTRY_BYTES = 32 * 1024;
const CHUNK_BYTES = 4 * 1024;
/** The approximate memory of a `LargeEntry` without the contents of its arrays. */
const OBJECT_OVERHEAD_BYTES = 1024;
/** Maximum size of a record's tag and length prefix. */
const RECORD_PREFIX_BYTES_MAX = 11;

/** The records to read from a large entry. */
export interface LargeEntryRequest {
  readonly offset: Offset;
  /**
   * The approximate maximum size of the records. At least one record is
   * returned.
   */
  readonly bytesMax: number;
  /** The offset at which to stop, exclusive. */
  readonly endOffset: Offset;
  readonly headroomBytes?: number;
  readonly buffers?: BufferSource | undefined;
}

interface RecordSlice {
  readonly count: number;
  readonly records: Uint8Array<ArrayBuffer>;
}

/** The chunk checksums and record positions of one verified entry. */
export class LargeEntry {
  readonly header: EntryHeader;
  readonly segmentFirstIndex: LogIndex;
  /** The file position of the entry. */
  readonly position: number;
  /**
   * The position of the first record. All positions below are relative to the
   * start of the entry.
   */
  readonly #recordsAt: number;
  readonly #checksums: Uint32Array;
  /**
   * The zero-based number of the first record that starts in or after each
   * chunk.
   */
  readonly #firstRecordNumbers: Uint32Array;
  /** The position of the first record that starts in or after each chunk. */
  readonly #firstRecordPositions: Uint32Array;

  /**
   * Computes the chunk checksums and record positions of an entry, which must
   * be verified and uncompressed.
   */
  constructor(step: EntryStep, segmentFirstIndex: LogIndex) {
    const { header, position, window: { bytes }, at } = step;
    this.header = header;
    this.segmentFirstIndex = segmentFirstIndex;
    this.position = position;
    this.#recordsAt = ENTRY_HEADER_BYTES + header.metaLengthBytes;
    const entry = bytes.subarray(at, at + header.lengthBytes);
    const chunkCount = Math.ceil(
      (entry.length - this.#recordsAt) / CHUNK_BYTES,
    );
    this.#checksums = new Uint32Array(chunkCount);
    this.#firstRecordNumbers = new Uint32Array(chunkCount);
    this.#firstRecordPositions = new Uint32Array(chunkCount);
    for (let chunk = 0; chunk < chunkCount; chunk++) {
      const from = this.#chunkStart(chunk);
      this.#checksums[chunk] = crc32(entry.subarray(from, from + CHUNK_BYTES));
    }
    this.#indexRecords(entry);
  }

  /** The approximate memory that this object occupies. */
  get memoryBytes(): number {
    return OBJECT_OVERHEAD_BYTES + 3 * this.#checksums.byteLength;
  }

  /** The offset after the last record. */
  get endOffset(): number {
    return this.header.baseOffset + this.header.recordCount;
  }

  /** Reports whether the entry contains the record at `offset`. */
  has(offset: Offset): boolean {
    return offset >= this.header.baseOffset && offset < this.endOffset;
  }

  /** A cursor at the next entry. */
  get cursorAfter(): ReadCursor {
    const { header, position, segmentFirstIndex } = this;
    return {
      segmentFirstIndex,
      position: position + header.lengthBytes,
      after: header,
    };
  }

  /**
   * Reads records starting at `request.offset`. Returns undefined if the file
   * no longer matches the checksums.
   */
  read(file: DiskFile, request: LargeEntryRequest): SuccessfulRead | undefined {
    let readBytes = CHUNK_BYTES + request.bytesMax;
    for (;;) {
      const result = this.#tryRead(file, request, readBytes);
      if (result === undefined) return undefined;
      if (typeof result !== "number") {
        const { term } = this.header;
        const appendTimeMs = getVisibleTimeMs(this.header);
        const codec = "none";
        const { offset: baseOffset } = request;
        return { ok: true, baseOffset, ...result, codec, appendTimeMs, term };
      }
      readBytes = result;
    }
  }

  /**
   * Reads `readBytes` bytes, rounded up to whole chunks, from the chunk in
   * which the first record starts. If that record does not fit, it returns the
   * size needed. It returns undefined if verification fails.
   */
  #tryRead(
    file: DiskFile,
    request: LargeEntryRequest,
    readBytes: number,
  ): RecordSlice | undefined | number {
    const { headroomBytes = 0, endOffset, buffers } = request;
    const recordNumber = request.offset - this.header.baseOffset;
    const chunk = this.#findChunk(recordNumber);
    const from = this.#chunkStart(chunk);
    const chunkCount = Math.ceil(readBytes / CHUNK_BYTES);
    const end = Math.min(
      this.#chunkStart(chunk + chunkCount),
      this.#entryBytes,
    );
    const sizeBytes = headroomBytes + end - from;
    const bytes = buffers?.take(sizeBytes) ?? new Uint8Array(sizeBytes);
    const chunkBytes = bytes.subarray(headroomBytes);
    let length: number;
    try {
      length = file.readAt(chunkBytes, this.position + from);
    } catch (error) {
      buffers?.giveBack(bytes.buffer);
      throw error;
    }
    if (
      length !== chunkBytes.length || !this.#verifyChunks(chunkBytes, chunk)
    ) {
      return undefined;
    }
    const skipCount = recordNumber - this.#firstRecordNumbers[chunk]!;
    const start = skipRecords(
      bytes,
      headroomBytes + this.#firstRecordPositions[chunk]! - from,
      skipCount,
    );
    const firstRecordEnd = recordEnd(bytes, start);
    if (firstRecordEnd > bytes.length) return firstRecordEnd - headroomBytes;
    return takeRecords(bytes, {
      start,
      firstRecordEnd,
      bytesMax: request.bytesMax,
      countMax: Math.min(this.endOffset, endOffset) - request.offset,
      reachesEntryEnd: end === this.#entryBytes,
    });
  }

  get #entryBytes(): number {
    return this.header.lengthBytes;
  }

  #chunkStart(chunk: number): number {
    return this.#recordsAt + chunk * CHUNK_BYTES;
  }

  #verifyChunks(chunkBytes: Uint8Array, firstChunk: number): boolean {
    for (let at = 0, chunk = firstChunk; at < chunkBytes.length; chunk++) {
      const end = Math.min(at + CHUNK_BYTES, chunkBytes.length);
      if (crc32(chunkBytes.subarray(at, end)) !== this.#checksums[chunk]) {
        return false;
      }
      at = end;
    }
    return true;
  }

  /** Returns the chunk in which a record starts. */
  #findChunk(recordNumber: number): number {
    const next = binarySearch(
      this.#firstRecordNumbers,
      (first) => first > recordNumber,
    );
    return Math.max(0, next - 1);
  }

  #indexRecords(entry: Uint8Array): void {
    let chunk = 0;
    let at = this.#recordsAt;
    for (
      let recordNumber = 0;
      recordNumber < this.header.recordCount;
      recordNumber++
    ) {
      while (at >= this.#chunkStart(chunk) && chunk < this.#checksums.length) {
        this.#firstRecordNumbers[chunk] = recordNumber;
        this.#firstRecordPositions[chunk] = at;
        chunk += 1;
      }
      at = recordEnd(entry, at);
    }
    // The last record may span chunks in which no record starts.
    this.#firstRecordNumbers.fill(this.header.recordCount, chunk);
  }
}

/**
 * Returns as many records from `start` as the limits allow. `firstRecordEnd` is
 * the end of the first record, which is always included.
 */
function takeRecords(
  bytes: Uint8Array<ArrayBuffer>,
  { start, firstRecordEnd, bytesMax, countMax, reachesEntryEnd }: {
    readonly start: number;
    readonly firstRecordEnd: number;
    readonly bytesMax: number;
    readonly countMax: number;
    /** Whether `bytes` extends to the end of the entry. */
    readonly reachesEntryEnd: boolean;
  },
): RecordSlice {
  let end = firstRecordEnd;
  let count = 1;
  const prefixBytes = reachesEntryEnd ? 1 : RECORD_PREFIX_BYTES_MAX;
  while (count < countMax && end + prefixBytes <= bytes.length) {
    const nextRecordEnd = recordEnd(bytes, end);
    if (nextRecordEnd - start > bytesMax || nextRecordEnd > bytes.length) break;
    end = nextRecordEnd;
    count += 1;
  }
  return { count, records: bytes.subarray(start, end) };
}
