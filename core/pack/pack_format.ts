/**
 * Defines the layout of a pack: an immutable file of compressed records, sorted
 * by log and offset. The layout is permanent. Numbers are big-endian.
 *
 *   magic "plp", version 1 | blocks | key table | index |
 *   index size u32 | index crc u32
 *
 *   block   a Zstandard frame that is smaller than the plain block, or the latter
 *   index   count x { first log | first offset | stored size | plain size |
 *                     crc u32 | latest search time | source size }
 *
 * The count and the fields of the index are varints, except for the CRC-32 of
 * the stored block. block.ts defines a plain block, and key_table.ts the
 * optional blocks of the key table. The manifest repeats the size and checksum of
 * the index, so a reader never needs the trailer.
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { crc32 } from "../bytes/crc32.ts";
import { allocateReleasable } from "../bytes/releasable_bytes.ts";
import { binarySearch } from "../collections/binary_search.ts";
import { ProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import type { ByteRange } from "../object_store.ts";
import { Block } from "./block.ts";
import type { Pack } from "./manifest.ts";

/** The first bytes of a pack. */
export const PACK_MAGIC: Uint8Array = Uint8Array.of(0x70, 0x6c, 0x70, 0x01);
/** The size of the fields after the index. */
export const PACK_TRAILER_BYTES = 8;

/** A Zstandard codec. */
export interface Compression {
  compress(bytes: Uint8Array): Promise<Uint8Array>;
  /** Rejects if the input is invalid or the output exceeds `bytesMax`. */
  decompress(
    bytes: Uint8Array,
    options: { readonly bytesMax: number },
  ): Promise<Uint8Array>;
}

/** The row of one block in the index. */
export interface BlockInfo {
  /** The log of the block's first record. */
  readonly logId: LogId;
  /** The offset of the block's first record. */
  readonly baseOffset: number;
  /** The position of the block in the pack. It follows from the sizes. */
  readonly position: number;
  readonly storedBytes: number;
  /** The size after decompression. If it equals `storedBytes`, the block is plain. */
  readonly plainBytes: number;
  readonly checksum: number;
  /** The maximum `Run.searchTimeMs` of the block's runs. */
  readonly timeMaxMs: number;
  /** The size that the block's runs had in their segments. */
  readonly sourceBytes: number;
}

/** The blocks of a pack, in order. */
export type PackIndex = readonly BlockInfo[];

/** Encodes an index. */
export function encodePackIndex(index: PackIndex): Uint8Array {
  const writer = new ByteWriter();
  writer.varint(index.length);
  for (const block of index) {
    writer.varint(block.logId);
    writer.varint(block.baseOffset);
    writer.varint(block.storedBytes);
    writer.varint(block.plainBytes);
    writer.u32(block.checksum);
    writer.varint(block.timeMaxMs);
    writer.varint(block.sourceBytes);
  }
  return writer.finish();
}

/** Returns the location of the index in a pack. */
export function getIndexRange({ sizeBytes, indexBytes }: Pack): ByteRange {
  return {
    position: sizeBytes - PACK_TRAILER_BYTES - indexBytes,
    length: indexBytes,
  };
}

/** Verifies and decodes the index of a pack. Throws `corrupt` if it is damaged. */
export function decodePackIndex(pack: Pack, bytes: Uint8Array): PackIndex {
  if (crc32(bytes) !== pack.indexChecksum) {
    throw damagedPackError(pack, "the checksum of its index does not match");
  }
  const reader = new ByteReader(bytes, `the index of pack ${pack.name}`);
  const index: BlockInfo[] = [];
  let position = PACK_MAGIC.length;
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const block: BlockInfo = {
      position,
      logId: reader.varint() as LogId,
      baseOffset: reader.varint(),
      storedBytes: reader.varint(),
      plainBytes: reader.varint(),
      checksum: reader.u32(),
      timeMaxMs: reader.varint(),
      sourceBytes: reader.varint(),
    };
    index.push(block);
    position += block.storedBytes;
  }
  reader.end();
  return index;
}

/**
 * Returns the number of the last block that starts at or before a record, or 0
 * if there is none.
 */
export function findBlock(
  index: PackIndex,
  logId: LogId,
  offset: number,
): number {
  const next = binarySearch(
    index,
    (block) =>
      block.logId === logId ? block.baseOffset > offset : block.logId > logId,
  );
  return Math.max(0, next - 1);
}

/**
 * Verifies and decodes a stored block. Rejects with `corrupt` if it is damaged. The
 * caller may reuse `stored` afterwards.
 */
export async function decodeStoredBlock(
  stored: Uint8Array,
  { pack, info, compression, isRetained }: {
    readonly pack: Pack;
    readonly info: BlockInfo;
    readonly compression: Compression;
    /** Whether the block is left to the garbage collector instead of released. */
    readonly isRetained?: boolean | undefined;
  },
): Promise<Block> {
  const blockError = (problem: string, cause?: unknown): ProglogError =>
    damagedPackError(
      pack,
      `the block at byte ${info.position} ${problem}`,
      cause,
    );
  if (crc32(stored) !== info.checksum) throw blockError("has a wrong checksum");
  const plain = info.storedBytes === info.plainBytes
    ? stored
    : await compression
      .decompress(stored, { bytesMax: info.plainBytes })
      .catch((cause) => {
        throw blockError("cannot be decompressed", cause);
      });
  if (isRetained && plain !== stored) return new Block(plain);
  // A cached buffer that cannot be released would stay in memory until a full
  // garbage collection.
  const copy = allocateReleasable(plain.length);
  copy.set(plain);
  return new Block(copy);
}

/** Returns the error for a pack that is damaged or missing. */
export function damagedPackError(
  { name }: Pick<Pack, "name">,
  problem: string,
  cause?: unknown,
): ProglogError {
  return new ProglogError("corrupt", `Cannot read pack ${name}: ${problem}`, {
    details: { pack: name },
    cause,
  });
}
