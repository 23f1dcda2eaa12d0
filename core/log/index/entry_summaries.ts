/**
 * The summaries of a segment's entries. A summary is an entry without its
 * records, which is all that the replicated state depends on, so a replay need
 * not read the segment. The summaries of the active segment are in memory, and
 * those of a sealed one are a section of its index file. This module does no I/O.
 *
 * Block n summarizes `BLOCK_ENTRIES` entries, from the segment's entry number
 * n * `BLOCK_ENTRIES` on. Any block may be omitted, and a reader then reads the
 * entries instead. That bounds the memory and the disk space of the summaries.
 *
 * Section:
 *
 *    0  4  magic "ple", version 1
 *    4     for each block, 12 bytes: position in the section u32, size u32 or 0
 *            if it is omitted, checksum u32; see `computeSummaryChecksum`
 *          the blocks
 *
 * Summary, of which all numbers but the flags are varints:
 *
 *          flags u8: bits 0 and 1 the kind, bits 2 and 3 the codec, and the
 *            `FLAG_` constants
 *          term, log ID and base offset, unless `FLAG_CONTINUES` is set
 *          append time, record count, length of the entry, length of the meta
 *          source size of the entry, if the codec is "kafka"
 *          meta
 */
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { allocateWindow, writeU64 } from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import type { LogId, LogIndex, LogPoint, Offset, Term } from "../../ids.ts";
import { SEGMENT_SUMMARY_BYTES_MAX } from "../../limits.ts";
import {
  CODECS,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  type EntrySummary,
  getEntrySourceBytes,
  KINDS,
} from "../entry.ts";
import { decodeImportMarker } from "../record/import_marker.ts";

/** The constants of the format. They are permanent. */
const SECTION_MAGIC = 0x706c6501;
const BLOCK_ENTRIES = 256;
export const BLOCK_ROW_BYTES = 12;
const SUMMARY_CODECS = [...CODECS, "kafka"] as const;
const FLAG_CARRIED = 0x10;
/** The entry has the term, log and next offset of the previous one in its block. */
const FLAG_CONTINUES = 0x20;
/** The append time is relative to that of the previous entry in the block. */
const FLAG_RELATIVE_TIME = 0x40;

/** Maximum size of a block. */
export const BLOCK_BYTES_MAX = 1024 * 1024;
/** Maximum size of a block relative to its entries. A larger one saves too little. */
const BLOCK_FRACTION_MAX = 1 / 4;

/**
 * Identifies the entries of a sealed segment. A segment that is truncated and sealed
 * again keeps its salt and may regain its size, but gets a new successor.
 */
export interface SealIdentity {
  readonly salt: number;
  /** The header of the next segment. */
  readonly next: { readonly salt: number; readonly start: LogPoint };
}

/** The location of a block. */
export interface BlockLocation {
  readonly blockNumber: number;
  /** The index of the block's first entry. */
  readonly firstIndex: LogIndex;
}

/** Returns the block of the entry at `index`, in the segment that follows `start`. */
export function locateBlock(start: LogPoint, index: LogIndex): BlockLocation {
  const blockNumber = Math.floor((index - start.index - 1) / BLOCK_ENTRIES);
  const firstIndex = start.index + 1 + blockNumber * BLOCK_ENTRIES as LogIndex;
  return { blockNumber, firstIndex };
}

/** Returns the position of a block's row in the section. */
export function getBlockRowPosition(blockNumber: number): number {
  return 4 + blockNumber * BLOCK_ROW_BYTES;
}

/**
 * Builds the summaries of one segment. Invariants:
 *
 * 1. A block summarizes consecutive entries from its first one on. It ends early
 *    at a damaged entry, or where it would exceed `BLOCK_BYTES_MAX`.
 * 2. `#blocks` holds the finished blocks, and `#writer` the block after them.
 */
export class SummaryBuilder {
  readonly #start: LogPoint;
  readonly #writer = new ByteWriter();
  /** The finished blocks, with undefined for those that are omitted. */
  readonly #blocks: (Uint8Array | undefined)[] = [];
  #finishedBytes = 0;
  /** The last entry in `#writer`. */
  #previous: EntryHeader | undefined;
  /** The size of the entries in `#writer`. */
  #entryBytes = 0;

  /** Creates the builder of the segment that follows the entry `start`. */
  constructor(start: LogPoint) {
    this.#start = start;
  }

  /** Summarizes the next intact entry, which is encoded in `bytes` at `at`. */
  addEntry(header: EntryHeader, bytes: Uint8Array, at: number): void {
    const { blockNumber, firstIndex } = locateBlock(this.#start, header.index);
    while (this.#blocks.length < blockNumber) this.#finishBlock();
    const nextIndex = (this.#previous?.index ?? firstIndex - 1) + 1;
    const blockBytes = this.#writer.length + ENTRY_HEADER_BYTES +
      header.metaLengthBytes;
    if (
      header.index !== nextIndex || blockBytes > BLOCK_BYTES_MAX ||
      this.#finishedBytes + blockBytes > SEGMENT_SUMMARY_BYTES_MAX
    ) return;
    this.#append(header);
    if (header.metaLengthBytes === 0) return;
    const metaAt = at + ENTRY_HEADER_BYTES;
    this.#writer.raw(bytes.subarray(metaAt, metaAt + header.metaLengthBytes));
  }

  /** Removes the summaries at or after `index`. */
  truncateFrom(index: LogIndex): void {
    const location = locateBlock(this.#start, index);
    if (location.blockNumber > this.#blocks.length) return;
    // `#writer` is about to be overwritten, so the summaries need their own copy.
    const block = this.getBlock(location.blockNumber)?.slice();
    for (const removed of this.#blocks.splice(location.blockNumber)) {
      this.#finishedBytes -= removed?.length ?? 0;
    }
    this.#drainWriter();
    for (const summary of block ? decodeBlock(block, location) : []) {
      if (summary.index >= index) break;
      this.#append(summary);
      this.#writer.raw(summary.meta);
    }
  }

  /** Returns a block unless it is omitted. It is valid until the next change. */
  getBlock(blockNumber: number): Uint8Array | undefined {
    return blockNumber === this.#blocks.length
      ? this.#writer.finish()
      : this.#blocks[blockNumber];
  }

  /** Returns the section of the index file. No entry may be added afterwards. */
  encode(identity: SealIdentity): Uint8Array {
    this.#finishBlock();
    const { index } = identity.next.start;
    const count = locateBlock(this.#start, index).blockNumber + 1;
    let position = getBlockRowPosition(count);
    const { bytes, view } = allocateWindow(position + this.#finishedBytes);
    view.setUint32(0, SECTION_MAGIC);
    for (const [blockNumber, block] of this.#blocks.entries()) {
      if (block === undefined) continue;
      const rowAt = getBlockRowPosition(blockNumber);
      const checksum = computeSummaryChecksum(block, blockNumber, identity);
      view.setUint32(rowAt, position);
      view.setUint32(rowAt + 4, block.length);
      view.setUint32(rowAt + 8, checksum);
      bytes.set(block, position);
      position += block.length;
    }
    return bytes;
  }

  /** Writes a summary up to its meta. */
  #append(header: EntryHeader): void {
    const [writer, previous] = [this.#writer, this.#previous];
    const continues = header.term === previous?.term &&
      header.logId === previous.logId &&
      header.baseOffset === previous.baseOffset + previous.recordCount;
    const elapsedMs = header.appendTimeMs - (previous?.appendTimeMs ?? 0);
    writer.u8(
      KINDS.indexOf(header.kind) | SUMMARY_CODECS.indexOf(header.codec) << 2 |
        (header.isCarried ? FLAG_CARRIED : 0) |
        (continues ? FLAG_CONTINUES : 0) |
        (elapsedMs >= 0 ? FLAG_RELATIVE_TIME : 0),
    );
    if (!continues) {
      writer.varint(header.term);
      writer.varint(header.logId);
      writer.varint(header.baseOffset);
    }
    writer.varint(elapsedMs >= 0 ? elapsedMs : header.appendTimeMs);
    writer.varint(header.recordCount);
    writer.varint(header.lengthBytes);
    writer.varint(header.metaLengthBytes);
    if (header.codec === "kafka") writer.varint(getEntrySourceBytes(header));
    this.#previous = header;
    this.#entryBytes += header.lengthBytes;
  }

  #finishBlock(): void {
    const bytesMax = BLOCK_FRACTION_MAX * this.#entryBytes;
    const block = this.#drainWriter();
    const isKept = block.length > 0 && block.length <= bytesMax;
    this.#blocks.push(isKept ? block : undefined);
    if (isKept) this.#finishedBytes += block.length;
  }

  #drainWriter(): Uint8Array {
    this.#previous = undefined;
    this.#entryBytes = 0;
    return this.#writer.drain();
  }
}

/**
 * Returns the checksum of a block: the CRC-32 of the magic number u32, the block
 * number u32, the salts of the segment and its successor u32, the index and term
 * of the segment's last entry u64, and the block.
 */
export function computeSummaryChecksum(
  block: Uint8Array,
  blockNumber: number,
  { salt, next }: SealIdentity,
): number {
  const { bytes, view } = allocateWindow(32);
  view.setUint32(0, SECTION_MAGIC);
  view.setUint32(4, blockNumber);
  view.setUint32(8, salt);
  view.setUint32(12, next.salt);
  writeU64(view, 16, next.start.index);
  writeU64(view, 24, next.start.term);
  return crc32(block, crc32(bytes));
}

/** Decodes a verified block. The meta of the summaries are views into it. */
export function decodeBlock(
  block: Uint8Array,
  { firstIndex }: BlockLocation,
): EntrySummary[] {
  const reader = new ByteReader(block, "the summaries of entries");
  const summaries: EntrySummary[] = [];
  let [term, logId, baseOffset, appendTimeMs] = [0, 0, 0, 0];
  while (!reader.isAtEnd) {
    const flags = reader.u8();
    if ((flags & FLAG_CONTINUES) === 0) {
      term = reader.varint();
      logId = reader.varint();
      baseOffset = reader.varint();
    }
    if ((flags & FLAG_RELATIVE_TIME) === 0) appendTimeMs = 0;
    appendTimeMs += reader.varint();
    const recordCount = reader.varint();
    const lengthBytes = reader.varint();
    const metaLengthBytes = reader.varint();
    const codec = SUMMARY_CODECS[flags >> 2 & 3]!;
    const sourceBytes = codec === "kafka" ? reader.varint() : 0;
    const meta = reader.raw(metaLengthBytes);
    const imported = decodeImportMarker(meta, 0, metaLengthBytes);
    summaries.push({
      lengthBytes,
      kind: KINDS[flags & 3]!,
      codec,
      index: firstIndex + summaries.length as LogIndex,
      term: term as Term,
      logId: logId as LogId,
      baseOffset: baseOffset as Offset,
      appendTimeMs,
      recordCount,
      isCarried: (flags & FLAG_CARRIED) !== 0,
      metaLengthBytes,
      ...codec === "kafka" && { expansionBytes: sourceBytes - lengthBytes },
      ...imported && { imported },
      meta,
    });
    baseOffset += recordCount;
  }
  return summaries;
}
