/**
 * Encodes and decodes the backup file format, a sequence of checksummed blocks.
 * The caller does the file I/O and the compression. The layout is permanent:
 *
 *     0  4  magic "plk", version 1
 *     4  4  crc: CRC-32 of bytes 8..length
 *     8  4  length of the block, including the header
 *    12  4  block number, from 0
 *    16  1  kind: 1 head, 2 state, 3 records, 4 end
 *    17  1  codec of the content: 0 none, 1 zstd
 *    18  2  reserved, zero
 *    20  4  length of the content, decompressed
 *    24     content
 *
 *    head     backup | cluster | index | time in ms | version
 *    state    a part of the encoded replicated state (sections.ts)
 *    records  batches to the end of the block
 *    batch    log id | first offset | n | n x { count | time in ms } |
 *             length | records (core/log/record/record.ts)
 *    end      number of logs | number of records | bytes of records
 *
 * Numbers are big-endian in the header and varints in the content. Strings are
 * prefixed with a one-byte length. The records of each log are contiguous and
 * in offset order. In a compacted log, a pair with the count 0 is a gap: its
 * second number is the number of offsets that are skipped.
 */
import { ByteReader, ByteWriter } from "../../bytes/byte_codec.ts";
import { allocateWindow, byteWindow } from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { decode, encode, struct, text, varint } from "../../bytes/layout.ts";
import type { LogId } from "../../ids.ts";

/** Size of a block header. */
export const BLOCK_HEADER_BYTES = 24;
/**
 * Maximum size of a block. It exceeds the size of any log entry, so a larger
 * block must be corrupt.
 */
export const BLOCK_BYTES_MAX = 80 * 1024 * 1024;
/** The magic number and format version at the start of every block. */
export const BACKUP_MAGIC = 0x706c6b01;
const KINDS = ["head", "state", "records", "end"] as const;
const CODECS = ["none", "zstd"] as const;

/** The decoded header of a block. */
export interface BlockHeader {
  /** Position of the block in the file, from 0. */
  readonly number: number;
  readonly kind: typeof KINDS[number];
  readonly codec: typeof CODECS[number];
  /** Size of the block, including the header. */
  readonly lengthBytes: number;
  /** Size of the content after decompression. */
  readonly contentBytes: number;
}

/** The first block of a backup, which identifies the backup and its source. */
export interface BackupHead {
  readonly backupId: string;
  readonly clusterId: string;
  /** Index of the last entry that the backup includes. */
  readonly index: number;
  /** Creation time in milliseconds since the Unix epoch. */
  readonly createdMs: number;
  /** Version of the program that created the backup. */
  readonly version: string;
}

/** The records of a range of offsets of one log. */
export interface BackupBatch {
  readonly logId: LogId;
  /** The start of the range, which may be in a gap. */
  readonly baseOffset: number;
  /** The append times of the records in order, run-length encoded. */
  readonly appends: readonly {
    readonly count: number;
    readonly timeMs: number;
    /** The number of offsets without a record before these records, if any. */
    readonly skipCount?: number;
  }[];
  readonly records: Uint8Array;
}

/** The last block of a backup, with totals that a reader verifies. */
export interface BackupEnd {
  readonly logCount: number;
  readonly recordCount: number;
  readonly recordBytes: number;
}

/** Returns the offset after the last record of a batch. */
export function batchEndOffset({ baseOffset, appends }: BackupBatch): number {
  return appends.reduce(
    (end, { count, skipCount = 0 }) => end + skipCount + count,
    baseOffset,
  );
}

/** Returns the number of records in a batch. */
export function batchRecordCount({ appends }: BackupBatch): number {
  return appends.reduce((sum, { count }) => sum + count, 0);
}

/** Encodes a block. `content` must already be compressed with `codec`. */
export function encodeBlock(
  { number, kind, codec, contentBytes }: Omit<BlockHeader, "lengthBytes">,
  content: Uint8Array,
): Uint8Array {
  const lengthBytes = BLOCK_HEADER_BYTES + content.length;
  const { bytes, view } = allocateWindow(lengthBytes);
  view.setUint32(0, BACKUP_MAGIC);
  view.setUint32(8, lengthBytes);
  view.setUint32(12, number);
  view.setUint8(16, KINDS.indexOf(kind) + 1);
  view.setUint8(17, CODECS.indexOf(codec));
  view.setUint32(20, contentBytes);
  bytes.set(content, BLOCK_HEADER_BYTES);
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

/**
 * Decodes a block header, or returns an error message if it is invalid. It does
 * not verify the checksum.
 */
export function decodeBlockHeader(header: Uint8Array): BlockHeader | string {
  if (header.length < BLOCK_HEADER_BYTES) return "it is truncated";
  const { view } = byteWindow(header);
  if (view.getUint32(0) !== BACKUP_MAGIC) {
    return "expected the start of a block";
  }
  const kind = KINDS[view.getUint8(16) - 1];
  const codec = CODECS[view.getUint8(17)];
  const lengthBytes = view.getUint32(8);
  const contentBytes = view.getUint32(20);
  const isValid = kind !== undefined && codec !== undefined &&
    lengthBytes >= BLOCK_HEADER_BYTES && lengthBytes <= BLOCK_BYTES_MAX &&
    contentBytes <= BLOCK_BYTES_MAX;
  if (!isValid) return "a block header is damaged";
  return { number: view.getUint32(12), kind, codec, lengthBytes, contentBytes };
}

/** Reports whether the checksum of a block matches. */
export function isBlockIntact(block: Uint8Array): boolean {
  return byteWindow(block).view.getUint32(4) === crc32(block.subarray(8));
}

const HEAD = struct({
  backupId: text,
  clusterId: text,
  index: varint,
  createdMs: varint,
  version: text,
});
const END = struct({
  logCount: varint,
  recordCount: varint,
  recordBytes: varint,
});

/** Encodes the content of a "head" block. */
export function encodeHead(head: BackupHead): Uint8Array {
  return encode(HEAD, head);
}

/**
 * Decodes the content of a "head" block. Throws `corrupt` if it is malformed.
 */
export function decodeHead(content: Uint8Array): BackupHead {
  return decode(HEAD, content, "the head of a backup");
}

/** Appends a batch to the content of a "records" block. */
export function writeBatch(writer: ByteWriter, batch: BackupBatch): void {
  writer.varint(batch.logId);
  writer.varint(batch.baseOffset);
  const gapCount = batch.appends.filter(({ skipCount }) => skipCount).length;
  writer.varint(batch.appends.length + gapCount);
  for (const { count, timeMs, skipCount = 0 } of batch.appends) {
    if (skipCount > 0) {
      writer.varint(0);
      writer.varint(skipCount);
    }
    writer.varint(count);
    writer.varint(timeMs);
  }
  writer.varint(batch.records.length);
  writer.raw(batch.records);
}

/**
 * Decodes the content of a "records" block. Throws `corrupt` if it is
 * malformed.
 */
export function decodeBatches(content: Uint8Array): BackupBatch[] {
  const reader = new ByteReader(content, "the records of a backup");
  const batches: BackupBatch[] = [];
  while (!reader.isAtEnd) {
    const logId = reader.varint() as LogId;
    const baseOffset = reader.varint();
    const appends: BackupBatch["appends"][number][] = [];
    let skipCount = 0;
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const count = reader.varint();
      if (count === 0) {
        skipCount += reader.varint();
        continue;
      }
      const timeMs = reader.varint();
      appends.push({ count, timeMs, ...(skipCount > 0 && { skipCount }) });
      skipCount = 0;
    }
    if (skipCount > 0) reader.fail("a batch ends in a gap");
    const records = reader.raw(reader.varint());
    batches.push({ logId, baseOffset, appends, records });
  }
  return batches;
}

/** Encodes the content of an "end" block. */
export function encodeEnd(end: BackupEnd): Uint8Array {
  return encode(END, end);
}

/**
 * Decodes the content of an "end" block. Throws `corrupt` if it is malformed.
 */
export function decodeEnd(content: Uint8Array): BackupEnd {
  return decode(END, content, "the end of a backup");
}
