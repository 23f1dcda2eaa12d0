/**
 * Assembles one pack in memory from runs that are sorted by log and offset, and
 * derives its extents. pack_format.ts defines the layout.
 *
 * Blocks are compressed even while packing throttles appends: an uncompressed pack takes
 * as long to store and check, and JSON takes seven times the space.
 */
import { assert } from "../assert.ts";
import { allocateWindow } from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import type { LogId } from "../ids.ts";
import { BATCH_PREFIX_BYTES } from "../log/entry.ts";
import { getCodec } from "../log/kafka/batch_format.ts";
import { BlockBuilder } from "./block.ts";
import type { BufferPool } from "./buffer_pool.ts";
import { KeyTableBuilder } from "./key_table.ts";
import type { PackLimits } from "./limits.ts";
import type { Extent, Pack } from "./manifest.ts";
import {
  type BlockInfo,
  type Compression,
  encodePackIndex,
  PACK_MAGIC,
  PACK_TRAILER_BYTES,
} from "./pack_format.ts";
import { getSourceBytes, isBatch, type Pause, type Run } from "./run.ts";

/** Maximum number of blocks that are being compressed. */
const COMPRESSIONS_MAX = 2;
/**
 * Maximum size of a pack's records before compression, as a multiple of its
 * target size. It bounds the work of rewriting one pack. It also applies to the
 * compressed batches of a block.
 */
const EXPANSION_MAX = 4;
/** The share of compressed batches from which a block is not compressed again. */
const PRECOMPRESSED_FRACTION = 7 / 8;

type Mutable<T> = { -readonly [Key in keyof T]: T[Key] };

/** The properties of a pack that do not follow from its contents. */
export type PackIdentity = Pick<
  Pack,
  "name" | "home" | "level" | "writtenAtIndex"
>;

/** A complete pack. */
export interface BuiltPack {
  readonly pack: Pack;
  readonly bytes: Uint8Array;
  readonly extents: readonly Extent[];
}

/** The options of a `PackBuilder`. */
export interface PackBuilderOptions {
  readonly compression: Compression;
  readonly limits: PackLimits;
  /** Reports whether the key table must cover a log. By default, it covers none. */
  readonly needsKeyTable?: (logId: LogId) => boolean;
  readonly pause: Pause;
  /** The source of the pack's buffer. By default, a new one is allocated. */
  readonly buffers?: BufferPool;
}

/** The block to which runs are being added. */
interface OpenBlock extends
  Mutable<
    Pick<BlockInfo, "logId" | "baseOffset" | "timeMaxMs" | "sourceBytes">
  > {
  readonly builder: BlockBuilder;
  /** The total sizes of the batches that their producers have compressed. */
  readonly precompressed: { storedBytes: number; sourceBytes: number };
}

/** A block that is being compressed. */
interface SealedBlock {
  readonly block: OpenBlock;
  readonly plain: Uint8Array;
  readonly compressed: Promise<Uint8Array>;
}

/** Builds one pack. */
export class PackBuilder {
  readonly #options: PackBuilderOptions;
  readonly #limits: PackLimits;
  readonly #keyTable = new KeyTableBuilder();
  readonly #extents: Mutable<Omit<Extent, "pack">>[] = [];
  readonly #index: BlockInfo[] = [];
  readonly #sealedBlocks: SealedBlock[] = [];
  readonly #initialBuffer: Uint8Array;
  #openBlock: OpenBlock | undefined;
  #bytes: Uint8Array;
  #sizeBytes = 0;
  #checksum = 0;
  #sourceBytes = 0;

  constructor(options: PackBuilderOptions) {
    const { limits } = options;
    this.#options = options;
    this.#limits = limits;
    const length = Math.ceil(limits.packBytes * 17 / 16);
    this.#bytes = options.buffers?.acquire(length) ?? new Uint8Array(length);
    this.#initialBuffer = this.#bytes;
    this.#append(PACK_MAGIC);
  }

  /** Whether the pack has reached its target size. */
  get isFull(): boolean {
    const { packBytes } = this.#limits;
    return this.#sizeBytes >= packBytes ||
      this.#sourceBytes >= EXPANSION_MAX * packBytes;
  }

  /** The space that remains in the open block. It may be negative. */
  get blockFreeBytes(): number {
    const { blockBytes } = this.#limits;
    if (this.#openBlock === undefined) return blockBytes;
    const { builder, precompressed } = this.#openBlock;
    return blockBytes -
      Math.max(builder.sizeBytes, precompressed.sourceBytes / EXPANSION_MAX);
  }

  /** Reports whether a run sorts after all runs in the pack. */
  accepts({ logId, fromOffset }: Run): boolean {
    const last = this.#extents.at(-1);
    if (last === undefined) return true;
    return logId === last.logId
      ? fromOffset >= last.endOffset
      : logId > last.logId;
  }

  /** Adds a run to the open block. */
  add(run: Run): void {
    assert(this.accepts(run), "The runs of a pack must be sorted");
    const { baseOffset, searchTimeMs } = run;
    const sourceBytes = getSourceBytes(run);
    const block = this.#openBlock ??= createBlock(run);
    block.builder.add(run);
    if (isCompressedBatch(run)) {
      block.precompressed.storedBytes += run.records.length;
      block.precompressed.sourceBytes += sourceBytes;
    }
    block.timeMaxMs = Math.max(block.timeMaxMs, searchTimeMs);
    block.sourceBytes += sourceBytes;
    this.#sourceBytes += sourceBytes;
    const extent = this.#getOrAddExtent(run);
    if (extent.hasKeyTable) {
      this.#keyTable.add(run, this.#index.length + this.#sealedBlocks.length);
    }
    extent.endOffset = baseOffset + run.count;
    extent.count += run.count;
    extent.sourceBytes += sourceBytes;
    extent.timeMinMs = Math.min(extent.timeMinMs, searchTimeMs);
    extent.timeMaxMs = Math.max(extent.timeMaxMs, searchTimeMs);
  }

  #getOrAddExtent({ logId, fromOffset }: Run): Mutable<Omit<Extent, "pack">> {
    const last = this.#extents.at(-1);
    if (last?.logId === logId && last.endOffset === fromOffset) return last;
    const extent = {
      logId,
      fromOffset,
      endOffset: fromOffset,
      count: 0,
      sourceBytes: 0,
      timeMinMs: Infinity,
      timeMaxMs: 0,
      ...(this.#options.needsKeyTable?.(logId) &&
        { hasKeyTable: true as const }),
    };
    this.#extents.push(extent);
    return extent;
  }

  /** Ends the open block, if there is one, and starts to compress it. */
  async sealBlock(): Promise<void> {
    const block = this.#openBlock;
    if (block === undefined) return;
    this.#openBlock = undefined;
    const plain = block.builder.finish();
    const isPrecompressed =
      block.precompressed.storedBytes >= PRECOMPRESSED_FRACTION * plain.length;
    const compressed = isPrecompressed
      ? Promise.resolve(plain)
      : this.#options.compression.compress(plain);
    // `#storeBlock` reports a failure, unless the job has been abandoned.
    compressed.catch(() => undefined);
    this.#sealedBlocks.push({ block, plain, compressed });
    if (this.#sealedBlocks.length >= COMPRESSIONS_MAX) await this.#storeBlock();
  }

  /** Appends the oldest sealed block to the pack. */
  async #storeBlock(): Promise<void> {
    const { block, plain, compressed } = this.#sealedBlocks.shift()!;
    const frame = await compressed;
    this.#appendBlock(block, {
      plain,
      stored: frame.length < plain.length ? frame : plain,
    });
  }

  /** Appends the pages of the key table. Hashes do not compress. */
  async #storeKeyTable(): Promise<void> {
    for (const page of this.#keyTable.pages()) {
      const block = createBlock(page);
      block.builder.add(page);
      const plain = block.builder.finish();
      this.#appendBlock(block, { plain, stored: plain });
      await this.#options.pause();
    }
  }

  #appendBlock(
    block: OpenBlock,
    { plain, stored }: {
      readonly plain: Uint8Array;
      readonly stored: Uint8Array;
    },
  ): void {
    const { logId, baseOffset, timeMaxMs, sourceBytes } = block;
    this.#index.push({
      logId,
      baseOffset,
      timeMaxMs,
      sourceBytes,
      position: this.#sizeBytes,
      storedBytes: stored.length,
      plainBytes: plain.length,
      checksum: crc32(stored),
    });
    this.#append(stored);
  }

  /** Completes the pack. */
  async finish(identity: PackIdentity): Promise<BuiltPack> {
    await this.sealBlock();
    while (this.#sealedBlocks.length > 0) await this.#storeBlock();
    await this.#storeKeyTable();
    const index = encodePackIndex(this.#index);
    const indexChecksum = crc32(index);
    const trailer = allocateWindow(PACK_TRAILER_BYTES);
    trailer.view.setUint32(0, index.length);
    trailer.view.setUint32(4, indexChecksum);
    this.#append(index);
    this.#append(trailer.bytes);
    const pack: Pack = {
      ...identity,
      sizeBytes: this.#sizeBytes,
      checksum: this.#checksum,
      indexBytes: index.length,
      indexChecksum,
      sourceBytes: this.#sourceBytes,
    };
    return {
      pack,
      bytes: this.#bytes.subarray(0, this.#sizeBytes),
      extents: this.#extents.map((extent) => Object.assign(extent, { pack })),
    };
  }

  /** Returns the buffer to its pool, which invalidates the bytes of the pack. */
  release(): void {
    this.#options.buffers?.release(this.#initialBuffer);
  }

  #append(bytes: Uint8Array): void {
    const endPosition = this.#sizeBytes + bytes.length;
    if (endPosition > this.#bytes.length) {
      const larger = new Uint8Array(Math.ceil(endPosition * 5 / 4));
      larger.set(this.#bytes.subarray(0, this.#sizeBytes));
      this.#bytes = larger;
    }
    this.#bytes.set(bytes, this.#sizeBytes);
    this.#sizeBytes = endPosition;
    this.#checksum = crc32(bytes, this.#checksum);
  }
}

/** Returns an empty block that is to start with a run. */
function createBlock({ logId, baseOffset }: Run): OpenBlock {
  const builder = new BlockBuilder();
  const precompressed = { storedBytes: 0, sourceBytes: 0 };
  return {
    builder,
    precompressed,
    logId,
    baseOffset,
    timeMaxMs: 0,
    sourceBytes: 0,
  };
}

function isCompressedBatch(run: Run): boolean {
  return isBatch(run) &&
    getCodec(run.records.subarray(BATCH_PREFIX_BYTES)) !== 0;
}
