/**
 * Encodes and decodes a part of a manifest: an immutable list of rows, each of
 * which is an extent or the progress of a log's compaction. The layout is
 * permanent.
 *
 *   magic "pla", version 1 | items, each with a leading tag u8
 *
 *   0 home       the home of the following packs, which is at first local
 *   1 pack       name | size | crc u32 | index size | index crc u32 |
 *                source size | level | written at index
 *   2 extent     log, as the distance from the pack's previous extent | offset |
 *                length | offsets without a record | source size |
 *                earliest time | time span
 *   3 extent     the same, for an extent that has a key table
 *   4 progress   log | progress (compaction/progress.ts)
 *
 * An extent belongs to the last pack before it. Its earliest time is relative to
 * that of the part's previous extent: 2n if it is n ms later, and 2n - 1 if it is
 * n ms earlier. Strings have a one-byte length, u32 is big-endian, and all other
 * numbers are varints. The manifest holds the checksum of the part.
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { crc32 } from "../bytes/crc32.ts";
import { checksumError } from "../bytes/format_version.ts";
import { type LogId, logIndex } from "../ids.ts";
import {
  type CompactionProgress,
  readProgress,
  writeProgress,
} from "./compaction/progress.ts";
import type { Extent, Pack } from "./manifest.ts";
import { type Home, isPackName, LOCAL } from "./names.ts";

const MAGIC = 0x706c6101;
const TAG = { home: 0, pack: 1, extent: 2, keyedExtent: 3, progress: 4 };

/** The progress of one log's compaction. */
export interface ProgressRow {
  readonly logId: LogId;
  readonly progress: CompactionProgress;
}

/** A row of a part. */
export type Row = Extent | ProgressRow;

/** The description of a part in a manifest. */
export interface PartReference {
  readonly name: string;
  readonly sizeBytes: number;
  /** The CRC-32 of the entire part. */
  readonly checksum: number;
  /**
   * The rows that are no longer in the manifest. Bit `n % 8` of byte `n / 8` is
   * set for row n, and missing bytes count as 0.
   */
  readonly removed: Uint8Array;
}

/**
 * A part in memory. Its rows are decoded when they are needed; the summary tells
 * whether a change may concern them.
 */
export interface Part extends PartReference {
  readonly bytes: Uint8Array;
  readonly rowCount: number;
  /** The lowest and the highest name of its packs, or "" if it has none. */
  readonly firstPack: string;
  readonly lastPack: string;
  /** The logs of its progress rows. */
  readonly progressLogIds: readonly LogId[];
}

/** Encodes the rows of one part. */
export class PartWriter {
  readonly #writer = new ByteWriter();
  #home: Home = LOCAL;
  #packName = "";
  #logId = 0;
  #timeMs = 0;

  constructor() {
    this.#writer.u32(MAGIC);
  }

  /** The size of the part so far. */
  get sizeBytes(): number {
    return this.#writer.length;
  }

  /** Adds a row. Extents should be sorted by pack and log. */
  add(row: Row): void {
    if ("pack" in row) return this.#addExtent(row);
    this.#writer.u8(TAG.progress);
    this.#writer.varint(row.logId);
    writeProgress(this.#writer, row.progress);
  }

  /** Returns the encoded part. */
  finish(): Uint8Array {
    return this.#writer.finish().slice();
  }

  #addExtent(extent: Extent): void {
    const writer = this.#writer;
    const { pack, logId, fromOffset, endOffset, timeMinMs } = extent;
    if (pack.name !== this.#packName || logId < this.#logId) {
      this.#addPack(pack);
    }
    writer.u8(extent.hasKeyTable ? TAG.keyedExtent : TAG.extent);
    writer.varint(logId - this.#logId);
    writer.varint(fromOffset);
    writer.varint(endOffset - fromOffset);
    writer.varint(endOffset - fromOffset - extent.count);
    writer.varint(extent.sourceBytes);
    const laterMs = timeMinMs - this.#timeMs;
    writer.varint(laterMs >= 0 ? 2 * laterMs : -2 * laterMs - 1);
    writer.varint(extent.timeMaxMs - timeMinMs);
    this.#logId = logId;
    this.#timeMs = timeMinMs;
  }

  #addPack(pack: Pack): void {
    const writer = this.#writer;
    if (pack.home !== this.#home) {
      writer.u8(TAG.home);
      writer.text(this.#home = pack.home);
    }
    writer.u8(TAG.pack);
    writer.text(pack.name);
    writePackFields(writer, pack);
    this.#packName = pack.name;
    this.#logId = 0;
  }
}

/** Throws `corrupt` unless `bytes` are the part that a manifest describes. */
export function checkPart(
  { sizeBytes, checksum }: PartReference,
  bytes: Uint8Array,
  source: string,
): void {
  if (bytes.length === sizeBytes && crc32(bytes) === checksum) return;
  throw checksumError(source);
}

/** Returns all rows of a part, including the removed ones. */
export function decodeRows(
  { name, bytes }: Pick<Part, "name" | "bytes">,
): Row[] {
  const reader = new ByteReader(bytes, `part ${name} of a manifest`);
  if (reader.u32() !== MAGIC) reader.fail("its magic number is unknown");
  const rows: Row[] = [];
  let home = LOCAL;
  let pack: Pack | undefined;
  let previous = { logId: 0, timeMinMs: 0 };
  while (!reader.isAtEnd) {
    const tag = reader.u8();
    if (tag === TAG.home) home = reader.text();
    else if (tag === TAG.pack) {
      pack = readPackFields(reader, readName(reader), home);
      previous = { logId: 0, timeMinMs: previous.timeMinMs };
    } else if (tag === TAG.progress) {
      const logId = reader.varint() as LogId;
      rows.push({ logId, progress: readProgress(reader) });
    } else if (tag <= TAG.keyedExtent && pack !== undefined) {
      const extent = previous = readExtent(reader, pack, previous);
      rows.push(tag === TAG.extent ? extent : { ...extent, hasKeyTable: true });
    } else reader.fail("an item is invalid");
  }
  return rows;
}

function readExtent(
  reader: ByteReader,
  pack: Pack,
  previous: { readonly logId: number; readonly timeMinMs: number },
): Extent {
  const logId = previous.logId + reader.varint() as LogId;
  const fromOffset = reader.varint();
  const length = reader.varint();
  const count = length - reader.varint();
  const sourceBytes = reader.varint();
  const time = reader.varint();
  const timeMinMs = previous.timeMinMs +
    (time % 2 === 0 ? time / 2 : -(time + 1) / 2);
  return {
    logId,
    pack,
    fromOffset,
    endOffset: fromOffset + length,
    count,
    sourceBytes,
    timeMinMs,
    timeMaxMs: timeMinMs + reader.varint(),
  };
}

/** Returns a part with the summary of its rows. */
export function describePart(
  reference: PartReference,
  bytes: Uint8Array,
  rows: readonly Row[],
): Part {
  let [firstPack, lastPack] = ["", ""];
  const progressLogIds: LogId[] = [];
  for (const row of rows) {
    if (!("pack" in row)) {
      progressLogIds.push(row.logId);
      continue;
    }
    const { name } = row.pack;
    if (firstPack === "" || name < firstPack) firstPack = name;
    if (name > lastPack) lastPack = name;
  }
  const rowCount = rows.length;
  return { ...reference, bytes, rowCount, firstPack, lastPack, progressLogIds };
}

/** Reports whether a manifest lists the row with this number. */
export function isListed(
  { removed }: Pick<PartReference, "removed">,
  rowNumber: number,
): boolean {
  return ((removed[rowNumber >>> 3] ?? 0) & (1 << (rowNumber & 7))) === 0;
}

/** Returns the rows of a part that its manifest lists. */
export function decodeListedRows(
  part: Pick<Part, "name" | "bytes" | "removed">,
): Row[] {
  return decodeRows(part).filter((_, n) => isListed(part, n));
}

/** Writes the fields of a pack that follow its name and its home. */
export function writePackFields(writer: ByteWriter, pack: Pack): void {
  writer.varint(pack.sizeBytes);
  writer.u32(pack.checksum);
  writer.varint(pack.indexBytes);
  writer.u32(pack.indexChecksum);
  writer.varint(pack.sourceBytes);
  writer.varint(pack.level);
  writer.varint(pack.writtenAtIndex);
}

/** Decodes the output of `writePackFields`. */
export function readPackFields(
  reader: ByteReader,
  name: string,
  home: Home,
): Pack {
  return {
    name,
    home,
    sizeBytes: reader.varint(),
    checksum: reader.u32(),
    indexBytes: reader.varint(),
    indexChecksum: reader.u32(),
    sourceBytes: reader.varint(),
    level: reader.varint(),
    writtenAtIndex: logIndex(reader.varint()),
  };
}

/** Reads a name, which must be valid because it becomes part of a path. */
export function readName(reader: ByteReader): string {
  const name = reader.text();
  return isPackName(name) ? name : reader.fail("a name is invalid");
}
