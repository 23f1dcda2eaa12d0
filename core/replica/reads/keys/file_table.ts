/**
 * Stores a full table of the key index in a file. The file is a cache: it is never
 * synced, and one that fails a check is built again. A lookup reads one page.
 *
 *   pages | footer | footer size u32 | footer crc u32 | magic "ply", version 1
 *
 *   page     n x { high half of the hash u32 | low half u32 | log | offset }
 *   footer   seed u32 | first index | applied index | applied term |
 *            count x { log | offset | length } | count x { page size | crc u32 }
 *
 * Fields without a size are varints. The pages hold equal ranges of hashes.
 */
import { ByteReader, ByteWriter } from "../../../bytes/byte_codec.ts";
import { crc32 } from "../../../bytes/crc32.ts";
import { readWithoutBlocking } from "../../../disk/file_reads.ts";
import type { Disk, DiskFile } from "../../../env.ts";
import { ProglogError } from "../../../errors.ts";
import type { LogId } from "../../../ids.ts";
import type { KeySlice } from "../../../pack/key_table.ts";
import type { OffsetRange, Pause } from "../../../pack/run.ts";
import {
  findHashRange,
  type IndexTable,
  KeyHasher,
  type MemoryTable,
  type TableLimits,
} from "./memory_table.ts";

const MAGIC = 0x706c7901;
const TRAILER_BYTES = 12;
/** Maximum average number of rows in a page. */
const PAGE_ROWS = 128;
/** The size of the pages that are written between two pauses. */
const WRITE_BYTES = 32 * 1024;

/** The last entry that was applied when a table was written. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
}

/** The location of a table. */
export interface TableLocation {
  readonly disk: Disk;
  readonly path: string;
}

/** Writes a full table. After a failure, the caller must remove the file. */
export async function writeTable(
  { disk, path }: TableLocation,
  { table, applied, pause }: {
    table: MemoryTable;
    applied: AppliedEntry;
    pause: Pause;
  },
): Promise<void> {
  const pageCount = 2 **
    Math.max(0, Math.ceil(Math.log2(table.rowCount / PAGE_ROWS)));
  const footer = beginFooter(table, applied);
  footer.varint(pageCount);
  const file = disk.open(path, "create");
  try {
    let [writer, position] = [new ByteWriter(), 0];
    for (let page = 0; page < pageCount; page++) {
      const start = writer.length;
      table.visitPage({ page, pageCount }, ({ high, low, logId, offset }) => {
        writer.u32(high);
        writer.u32(low);
        writer.varint(logId);
        writer.varint(offset);
      });
      footer.varint(writer.length - start);
      footer.u32(crc32(writer.finish().subarray(start)));
      if (writer.length < WRITE_BYTES) continue;
      file.writeAt(writer.finish(), position);
      [writer, position] = [new ByteWriter(), position + writer.length];
      await pause();
    }
    writer.raw(footer.finish());
    writer.u32(footer.length);
    writer.u32(crc32(footer.finish()));
    writer.u32(MAGIC);
    file.writeAt(writer.finish(), position);
  } finally {
    file.close();
  }
}

/** Encodes the fields of a footer that precede the list of pages. */
function beginFooter(table: MemoryTable, applied: AppliedEntry): ByteWriter {
  const footer = new ByteWriter();
  footer.u32(table.hasher.seed);
  footer.varint(table.firstIndex);
  footer.varint(applied.index);
  footer.varint(applied.term);
  footer.varint(table.ranges.size);
  for (const [logId, { fromOffset, endOffset }] of table.ranges) {
    footer.varint(logId);
    footer.varint(fromOffset);
    footer.varint(endOffset - fromOffset);
  }
  return footer;
}

/** A table in an open file. Only its footer is in memory. */
export class FileTable implements IndexTable {
  readonly path: string;
  readonly ranges = new Map<LogId, OffsetRange>();
  readonly firstIndex: number;
  readonly applied: AppliedEntry;
  readonly #file: DiskFile;
  readonly #hasher: KeyHasher;
  /** The position of each page, and of the footer. */
  readonly #positions: Uint32Array;
  readonly #checksums: Uint32Array;
  /** The background reads in flight, during which the file must stay open. */
  readonly #reads = new Set<Promise<number>>();
  #isClosed = false;

  /** Opens a table. Rejects with `corrupt` if it is incomplete or damaged. */
  static async open(
    { disk, path }: TableLocation,
    limits: TableLimits,
  ): Promise<FileTable> {
    const file = disk.open(path, "existing");
    try {
      return new FileTable(
        { file, path },
        await readFooter(file, path),
        limits,
      );
    } catch (error) {
      file.close();
      throw error;
    }
  }

  private constructor(
    { file, path }: { file: DiskFile; path: string },
    footer: ByteReader,
    limits: TableLimits,
  ) {
    this.path = path;
    this.#file = file;
    this.#hasher = new KeyHasher(footer.u32(), limits);
    this.firstIndex = footer.varint();
    this.applied = { index: footer.varint(), term: footer.varint() };
    for (let remaining = footer.varint(); remaining > 0; remaining--) {
      const [logId, fromOffset] = [footer.varint() as LogId, footer.varint()];
      const endOffset = fromOffset + footer.varint();
      this.ranges.set(logId, { fromOffset, endOffset });
    }
    const pageCount = footer.varint();
    this.#positions = new Uint32Array(pageCount + 1);
    this.#checksums = new Uint32Array(pageCount);
    for (let page = 0; page < pageCount; page++) {
      this.#positions[page + 1] = this.#positions[page]! + footer.varint();
      this.#checksums[page] = footer.u32();
    }
    footer.end();
  }

  /** Implements `IndexTable.find`. Rejects if the file is closed or damaged. */
  async find(logId: LogId, key: KeySlice): Promise<number> {
    this.#hasher.hash(logId, key);
    const { high, low } = this.#hasher;
    const page = findHashRange(high, this.#checksums.length);
    const rows = new ByteReader(await this.#readPage(page), this.path);
    while (!rows.isAtEnd) {
      const rowHigh = rows.u32();
      const rowLow = rows.u32();
      const rowLogId = rows.varint();
      const offset = rows.varint();
      if (rowHigh === high && rowLow === low && rowLogId === logId) {
        return offset;
      }
    }
    return -1;
  }

  /** Closes the file once no read is in flight. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    await Promise.allSettled(this.#reads);
    this.#file.close();
  }

  async #readPage(page: number): Promise<Uint8Array> {
    if (this.#isClosed) {
      throw new ProglogError(
        "unavailable",
        `Cannot read ${this.path}: it is closed`,
      );
    }
    const position = this.#positions[page]!;
    const bytes = new Uint8Array(this.#positions[page + 1]! - position);
    const read = readWithoutBlocking(this.#file, bytes, position);
    if (typeof read !== "number") {
      this.#reads.add(read);
      await read.finally(() => this.#reads.delete(read));
    }
    if (crc32(bytes) !== this.#checksums[page]) {
      throw damagedTableError(this.path, `page ${page} has a wrong checksum`);
    }
    return bytes;
  }
}

async function readFooter(file: DiskFile, path: string): Promise<ByteReader> {
  const readBefore = async (
    end: number,
    length: number,
  ): Promise<Uint8Array> => {
    if (length > end) throw damagedTableError(path, "it is too short");
    const bytes = new Uint8Array(length);
    await readWithoutBlocking(file, bytes, end - length);
    return bytes;
  };
  const sizeBytes = file.size();
  const trailer = new ByteReader(
    await readBefore(sizeBytes, TRAILER_BYTES),
    path,
  );
  const [footerBytes, checksum] = [trailer.u32(), trailer.u32()];
  if (trailer.u32() !== MAGIC) {
    throw damagedTableError(path, "it is incomplete or has an unknown version");
  }
  const footer = await readBefore(sizeBytes - TRAILER_BYTES, footerBytes);
  if (crc32(footer) !== checksum) {
    throw damagedTableError(path, "its footer has a wrong checksum");
  }
  return new ByteReader(footer, path);
}

function damagedTableError(path: string, problem: string): ProglogError {
  return new ProglogError("corrupt", `Cannot read ${path}: ${problem}`);
}
