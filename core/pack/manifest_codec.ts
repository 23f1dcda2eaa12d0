/**
 * Encodes and decodes a manifest. The layout is permanent.
 *
 *   magic "plm", version 1 | crc u32 of the rest | name | index | reliable time |
 *   count x pack | count x { log | count x extent | flags | progress }
 *
 *   pack     name | home | size | crc u32 | index size | index crc u32 |
 *            source size | level | written at index
 *   extent   number of its pack | distance from the previous extent | length |
 *            offsets without a record | source size | earliest time | time span |
 *            flags
 *
 * The flags of an extent are 1 if it has a key table, and otherwise 0. The flags
 * of a log are 1 if its progress follows (compaction/progress.ts), and otherwise 0.
 *
 * Strings have a one-byte length, u32 is big-endian, and all other numbers are
 * varints.
 */
import { ByteReader, ByteWriter } from "../byte_codec.ts";
import { byteWindow } from "../bytes.ts";
import { crc32 } from "../crc32.ts";
import { ProglogError } from "../errors.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";
import { type LogId, logIndex } from "../ids.ts";
import { readProgress, writeProgress } from "./compaction/progress.ts";
import {
  type Extent,
  LOGS_PER_PAUSE,
  Manifest,
  type Pack,
  type PackedLog,
} from "./manifest.ts";
import { isPackName } from "./names.ts";
import type { Pause } from "./run.ts";

const MAGIC = 0x706c6d01;
const HEADER_BYTES = 8;

/** A manifest together with its encoding. */
export interface EncodedManifest {
  readonly manifest: Manifest;
  readonly bytes: Uint8Array;
}

/** Encodes a manifest. */
export async function encodeManifest(
  manifest: Manifest,
  pause: Pause,
): Promise<Uint8Array> {
  const writer = new ByteWriter();
  writer.u32(MAGIC);
  writer.u32(0);
  writer.text(manifest.name);
  writer.varint(manifest.index);
  writer.varint(manifest.reliableTimeMs);
  writer.varint(manifest.packs.size);
  const packNumbers = new Map<string, number>();
  for (const pack of manifest.packs.values()) {
    if (packNumbers.size % LOGS_PER_PAUSE === 0) await pause();
    packNumbers.set(pack.name, packNumbers.size);
    writePack(writer, pack);
  }
  writer.varint(manifest.logs.size);
  let count = 0;
  for (const [logId, log] of manifest.logs) {
    if (count++ % LOGS_PER_PAUSE === 0) await pause();
    writer.varint(logId);
    writeLog(writer, log, packNumbers);
  }
  const { bytes, view } = byteWindow(writer.finish());
  view.setUint32(4, crc32(bytes.subarray(HEADER_BYTES)));
  return bytes;
}

function writePack(writer: ByteWriter, pack: Pack): void {
  writer.text(pack.name);
  writer.text(pack.home);
  writer.varint(pack.sizeBytes);
  writer.u32(pack.checksum);
  writer.varint(pack.indexBytes);
  writer.u32(pack.indexChecksum);
  writer.varint(pack.sourceBytes);
  writer.varint(pack.level);
  writer.varint(pack.writtenAtIndex);
}

function writeLog(
  writer: ByteWriter,
  { extents, compaction }: PackedLog,
  packNumbers: ReadonlyMap<string, number>,
): void {
  writer.varint(extents.length);
  let previousEnd = 0;
  for (const extent of extents) {
    const { fromOffset, endOffset } = extent;
    if (fromOffset < previousEnd) {
      throw new ProglogError(
        "corrupt",
        `Cannot encode a manifest: offset ${fromOffset} of log ${extent.logId} is in two packs`,
      );
    }
    writer.varint(packNumbers.get(extent.pack.name)!);
    writer.varint(fromOffset - previousEnd);
    writer.varint(endOffset - fromOffset);
    writer.varint(endOffset - fromOffset - extent.count);
    writer.varint(extent.sourceBytes);
    writer.varint(extent.timeMinMs);
    writer.varint(extent.timeMaxMs - extent.timeMinMs);
    writer.varint(extent.hasKeyTable ? 1 : 0);
    previousEnd = endOffset;
  }
  writer.varint(compaction === undefined ? 0 : 1);
  if (compaction !== undefined) writeProgress(writer, compaction);
}

/**
 * Decodes a manifest. `source` names it in errors. Rejects with `corrupt` if it
 * is damaged, and fails if it has another format version.
 */
export async function decodeManifest(
  bytes: Uint8Array,
  { source, pause }: { readonly source: string; readonly pause: Pause },
): Promise<Manifest> {
  checkHeader(bytes, source);
  const reader = new ByteReader(bytes.subarray(HEADER_BYTES), source);
  const name = readName(reader);
  const index = logIndex(reader.varint());
  const reliableTimeMs = reader.varint();
  const packList: Pack[] = [];
  const packs = new Map<string, Pack>();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    if (remaining % LOGS_PER_PAUSE === 0) await pause();
    const pack = readPack(reader);
    packList.push(pack);
    packs.set(pack.name, pack);
  }
  const logs = new Map<LogId, PackedLog>();
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    if (remaining % LOGS_PER_PAUSE === 0) await pause();
    const logId = reader.varint() as LogId;
    logs.set(logId, readLog(reader, logId, packList));
  }
  reader.end();
  return new Manifest({ name, index, reliableTimeMs, logs, packs });
}

function checkHeader(bytes: Uint8Array, source: string): void {
  const { view } = byteWindow(bytes);
  const isIntact = bytes.length >= HEADER_BYTES &&
    view.getUint32(4) === crc32(bytes.subarray(HEADER_BYTES));
  const version = isIntact ? detectOtherVersion(bytes, MAGIC) : undefined;
  if (version !== undefined) {
    throw unsupportedVersionError(source, { version, magic: MAGIC });
  }
  if (isIntact && view.getUint32(0) === MAGIC) return;
  throw new ProglogError(
    "corrupt",
    `Cannot read ${source}: its checksum does not match`,
    { details: { file: source, position: 0 } },
  );
}

/** Reads a name, which must be valid because it becomes part of a path. */
function readName(reader: ByteReader): string {
  const name = reader.text();
  return isPackName(name) ? name : reader.fail("a name is invalid");
}

function readPack(reader: ByteReader): Pack {
  return {
    name: readName(reader),
    home: reader.text(),
    sizeBytes: reader.varint(),
    checksum: reader.u32(),
    indexBytes: reader.varint(),
    indexChecksum: reader.u32(),
    sourceBytes: reader.varint(),
    level: reader.varint(),
    writtenAtIndex: logIndex(reader.varint()),
  };
}

function readLog(
  reader: ByteReader,
  logId: LogId,
  packs: readonly Pack[],
): PackedLog {
  const extents: Extent[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    const pack = packs[reader.varint()] ?? reader.fail("a pack is unknown");
    const fromOffset = (extents.at(-1)?.endOffset ?? 0) + reader.varint();
    const length = reader.varint();
    const count = length - reader.varint();
    const sourceBytes = reader.varint();
    const timeMinMs = reader.varint();
    extents.push({
      logId,
      pack,
      fromOffset,
      endOffset: fromOffset + length,
      count,
      sourceBytes,
      timeMinMs,
      timeMaxMs: timeMinMs + reader.varint(),
      ...(readFlag(reader) && { hasKeyTable: true }),
    });
  }
  return readFlag(reader)
    ? { extents, compaction: readProgress(reader) }
    : { extents };
}

function readFlag(reader: ByteReader): boolean {
  const flags = reader.varint();
  return flags > 1 ? reader.fail("a flag is unknown") : flags === 1;
}
