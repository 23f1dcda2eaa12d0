/**
 * Writes and reads a backup file as a sequence of compressed, checksummed
 * blocks. The format is defined in core/cluster/backup/backup_codec.ts.
 */
import { ByteWriter } from "../../../core/bytes/byte_codec.ts";
import {
  BACKUP_MAGIC,
  type BackupBatch,
  BLOCK_BYTES_MAX,
  BLOCK_HEADER_BYTES,
  type BlockHeader,
  decodeBlockHeader,
  encodeBlock,
  isBlockIntact,
  writeBatch,
} from "../../../core/cluster/backup/backup_codec.ts";
import type { DiskFile } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../../../core/bytes/format_version.ts";
import { compress, decompress } from "../../../net/os/zstd.ts";

/** Target size of the records in one block, before compression. */
const CONTENT_BYTES_TARGET = 1024 * 1024;

/** The destination of a backup. Writes are sequential, so it may be a pipe. */
export type BackupOutput = Pick<DiskFile, "writeAt">;

/** The part of a `Disk` that reading a backup needs. */
export interface BackupDisk {
  open(
    path: string,
    mode: "existing",
  ): Pick<DiskFile, "size" | "readAt" | "close">;
}

/** Returns a zstd frame with `content`, or `content` itself to store it uncompressed. */
export type CompressBlock = (content: Uint8Array) => Promise<Uint8Array>;

/** Writes the blocks of a backup in order. */
export class BackupWriter {
  readonly #output: BackupOutput;
  readonly #compress: CompressBlock;
  #position = 0;
  #blockNumber = 0;
  #records = new ByteWriter();

  constructor(file: BackupOutput, compressBlock: CompressBlock = compress) {
    this.#compress = compressBlock;
    this.#output = file;
  }

  /** The number of bytes written so far. */
  get writtenBytes(): number {
    return this.#position;
  }

  /** Buffers a batch of records, and writes a block once the buffer is full. */
  async addRecords(batch: BackupBatch): Promise<void> {
    writeBatch(this.#records, batch);
    if (this.#records.length >= CONTENT_BYTES_TARGET) await this.flush();
  }

  /** Writes the buffered records as a block. */
  async flush(): Promise<void> {
    const records = this.#records;
    if (records.length === 0) return;
    this.#records = new ByteWriter();
    await this.writeBlock("records", records.finish());
  }

  /** Writes one block, compressed if that makes it smaller. */
  async writeBlock(
    kind: BlockHeader["kind"],
    content: Uint8Array,
  ): Promise<void> {
    const compressed = await this.#compress(content);
    const isSmaller = compressed.length < content.length;
    const header = {
      number: this.#blockNumber,
      kind,
      codec: isSmaller ? "zstd" : "none",
      contentBytes: content.length,
    } as const;
    const block = encodeBlock(header, isSmaller ? compressed : content);
    this.#output.writeAt(block, this.#position);
    this.#position += block.length;
    this.#blockNumber += 1;
  }
}

/** A verified and decompressed block. */
export interface Block {
  readonly kind: BlockHeader["kind"];
  readonly content: Uint8Array;
  /** The byte position of the block in the file. */
  readonly position: number;
}

/** Throws `corrupt` unless `prefix` is the start of a backup of any version. */
export function checkBackupPrefix(prefix: Uint8Array, path: string): void {
  // The last byte of the magic number is the version, which readBlocks checks.
  const isBackup = [24, 16, 8].every((shift, index) =>
    prefix[index] === ((BACKUP_MAGIC >>> shift) & 0xff)
  );
  if (isBackup) return;
  const reason = prefix.length === 0
    ? "it is empty"
    : "it is not a proglog backup, or its first bytes are damaged";
  throw new ProglogError(
    "corrupt",
    `Cannot use the backup ${path}: ${reason}`,
    { details: { file: path, position: 0, kind: "not_a_backup" } },
  );
}

/**
 * Yields the verified blocks of a backup in order. Throws `corrupt`, with the
 * file name and position, if a block is damaged.
 */
export async function* readBlocks(
  file: Pick<DiskFile, "size" | "readAt">,
  path: string,
): AsyncGenerator<Block, void, undefined> {
  const sizeBytes = file.size();
  let position = 0;
  for (let number = 0; position < sizeBytes; number++) {
    const blockError = (reason: string) =>
      damageError({ path, position, reason });
    const headerBytes = new Uint8Array(BLOCK_HEADER_BYTES);
    file.readAt(headerBytes, position);
    const otherVersion = detectOtherVersion(headerBytes, BACKUP_MAGIC);
    if (otherVersion !== undefined && number === 0) {
      throw unsupportedVersionError(path, {
        version: otherVersion,
        magic: BACKUP_MAGIC,
      });
    }
    const header = decodeBlockHeader(headerBytes);
    if (typeof header === "string") throw blockError(header);
    const { kind, lengthBytes } = header;
    if (position + lengthBytes > sizeBytes) {
      throw blockError("the block is truncated");
    }
    const block = new Uint8Array(lengthBytes);
    file.readAt(block, position);
    if (!isBlockIntact(block)) {
      throw blockError("the block's checksum does not match");
    }
    if (header.number !== number) {
      throw blockError(`block ${number} is missing`);
    }
    const content = await decodeContent(header, block);
    if (content === undefined) {
      throw blockError("the block cannot be decompressed");
    }
    yield { kind, content, position };
    position += lengthBytes;
  }
}

/**
 * Returns the decompressed content of a block, or undefined if it is invalid.
 */
async function decodeContent(
  { codec, contentBytes }: BlockHeader,
  block: Uint8Array,
): Promise<Uint8Array | undefined> {
  const payload = block.subarray(BLOCK_HEADER_BYTES);
  if (codec === "none") return payload;
  try {
    const content = await decompress(payload, { bytesMax: BLOCK_BYTES_MAX });
    return content.length === contentBytes ? content : undefined;
  } catch (error) {
    // The caller reports the damage; the decompressor's message is not needed.
    if (error instanceof Error) return undefined;
    throw error;
  }
}

/** Returns a `corrupt` error for damage at a position in a backup. */
export function damageError(
  { path, position, reason }: {
    readonly path: string;
    readonly position: number;
    readonly reason: string;
  },
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot use the backup ${path}: it is damaged at byte ${position}: ${reason}`,
    { details: { file: path, position, kind: "backup" } },
  );
}
