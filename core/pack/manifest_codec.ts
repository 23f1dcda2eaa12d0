/**
 * Encodes and decodes a manifest. Version 1 holds the entire manifest. Version 2
 * is a root that lists immutable parts (manifest_part.ts), so that a job writes
 * only what it changes. Both layouts are permanent.
 *
 *   magic "plm", version | crc u32 of the rest | name | index | reliable time |
 *   body
 *
 *   body 1   count x pack | count x { log | count x extent | flags | progress }
 *   pack     name | home | size | crc u32 | index size | index crc u32 |
 *            source size | level | written at index
 *   extent   number of its pack | distance from the previous extent | length |
 *            offsets without a record | source size | earliest time | time span |
 *            flags
 *
 *   body 2   count x { name | size | crc u32 | size of the bitmap | bitmap }
 *
 * The flags of an extent are 1 if it has a key table, and otherwise 0. The flags
 * of a log are 1 if its progress follows (compaction/progress.ts), and otherwise 0.
 * The bitmap of a part marks the rows that are no longer in the manifest, so a
 * removal costs one bit and changes no part.
 *
 * Strings have a one-byte length, u32 is big-endian, and all other numbers are
 * varints.
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { byteWindow } from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import {
  checksumError,
  detectOtherVersion,
  unsupportedVersionError,
} from "../bytes/format_version.ts";
import { type LogId, logIndex } from "../ids.ts";
import { readProgress, writeProgress } from "./compaction/progress.ts";
import type { Extent, Manifest, ManifestHeader, Pack } from "./manifest.ts";
import { ManifestEditor } from "./manifest_editor.ts";
import {
  type Part,
  type PartReference,
  readName,
  readPackFields,
  writePackFields,
} from "./manifest_part.ts";
import { type Pause, pausePeriodically } from "./run.ts";

const MAGIC_WHOLE = 0x706c6d01;
const MAGIC_ROOT = 0x706c6d02;
const HEADER_BYTES = 8;
/** The number of bytes whose checksum is computed between two pauses. */
const CHECKSUM_STEP_BYTES = 1024 * 1024;

/** A manifest together with its encoding. */
export interface EncodedManifest {
  readonly manifest: Manifest;
  /** The entire manifest in version 1, or its root in version 2. */
  readonly bytes: Uint8Array;
  /** The parts that the root lists, or undefined in version 1. */
  readonly parts?: readonly Part[] | undefined;
}

/** The contents of a root. */
export interface Root extends ManifestHeader {
  readonly parts: readonly PartReference[];
}

/** The options for decoding. */
export interface DecodeOptions {
  /** The name of the file or object, for errors. */
  readonly source: string;
  readonly pause: Pause;
}

/** Encodes a manifest in version 1. */
export async function encodeManifest(
  manifest: Manifest,
  pause: Pause,
): Promise<Uint8Array> {
  const step = pausePeriodically(pause);
  const writer = startEncoding(MAGIC_WHOLE, manifest);
  writer.varint(manifest.packs.size);
  const packNumbers = new Map<Pack, number>();
  for (const pack of manifest.packs.values()) {
    await step();
    packNumbers.set(pack, packNumbers.size);
    writer.text(pack.name);
    writer.text(pack.home);
    writePackFields(writer, pack);
  }
  writer.varint(manifest.logs.size);
  for (const { logId, extents, compaction } of manifest.logs.values()) {
    writer.varint(logId);
    writer.varint(extents.size);
    let previousEnd = 0;
    for (const extent of extents) {
      await step();
      writer.varint(packNumbers.get(extent.pack)!);
      writeExtent(writer, extent, previousEnd);
      previousEnd = extent.endOffset;
    }
    writer.varint(compaction === undefined ? 0 : 1);
    if (compaction !== undefined) writeProgress(writer, compaction);
  }
  return await finishEncoding(writer, pause);
}

function writeExtent(
  writer: ByteWriter,
  extent: Extent,
  previousEnd: number,
): void {
  const { fromOffset, endOffset } = extent;
  writer.varint(fromOffset - previousEnd);
  writer.varint(endOffset - fromOffset);
  writer.varint(endOffset - fromOffset - extent.count);
  writer.varint(extent.sourceBytes);
  writer.varint(extent.timeMinMs);
  writer.varint(extent.timeMaxMs - extent.timeMinMs);
  writer.varint(extent.hasKeyTable ? 1 : 0);
}

/** Encodes the root of a manifest in version 2. */
export function encodeRoot(root: Root, pause: Pause): Promise<Uint8Array> {
  const writer = startEncoding(MAGIC_ROOT, root);
  writer.varint(root.parts.length);
  for (const { name, sizeBytes, checksum, removed } of root.parts) {
    writer.text(name);
    writer.varint(sizeBytes);
    writer.u32(checksum);
    writer.varint(removed.length);
    writer.raw(removed);
  }
  return finishEncoding(writer, pause);
}

function startEncoding(magic: number, header: ManifestHeader): ByteWriter {
  const writer = new ByteWriter();
  writer.u32(magic);
  writer.u32(0);
  writer.text(header.name);
  writer.varint(header.index);
  writer.varint(header.reliableTimeMs);
  return writer;
}

async function finishEncoding(
  writer: ByteWriter,
  pause: Pause,
): Promise<Uint8Array> {
  const { bytes, view } = byteWindow(writer.finish());
  view.setUint32(4, await computeChecksum(bytes, pause));
  return bytes;
}

/** Reports whether bytes begin like a root, rather than like an entire manifest. */
export function isRoot(bytes: Uint8Array): boolean {
  return bytes.length >= HEADER_BYTES &&
    byteWindow(bytes).view.getUint32(0) === MAGIC_ROOT;
}

/**
 * Decodes a manifest in version 1. Rejects with `corrupt` if it is damaged or has
 * another version. manifest_loader.ts reads both versions.
 */
export async function decodeManifest(
  bytes: Uint8Array,
  options: DecodeOptions,
): Promise<Manifest> {
  const step = pausePeriodically(options.pause);
  const { header, reader } = await startDecoding(bytes, MAGIC_WHOLE, options);
  const packs: Pack[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    await step();
    packs.push(readPackFields(reader, readName(reader), reader.text()));
  }
  const editor = new ManifestEditor();
  for (let logCount = reader.varint(); logCount > 0; logCount--) {
    const logId = reader.varint() as LogId;
    let previousEnd = 0;
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      await step();
      const pack = packs[reader.varint()] ?? reader.fail("a pack is unknown");
      const extent = readExtent(reader, { logId, pack, previousEnd });
      editor.add(extent);
      previousEnd = extent.endOffset;
    }
    if (readFlag(reader)) editor.setProgress(logId, readProgress(reader));
  }
  reader.end();
  return await editor.finish(header, options.pause);
}

function readExtent(
  reader: ByteReader,
  { logId, pack, previousEnd }: Pick<Extent, "logId" | "pack"> & {
    readonly previousEnd: number;
  },
): Extent {
  const fromOffset = previousEnd + reader.varint();
  const length = reader.varint();
  const count = length - reader.varint();
  const sourceBytes = reader.varint();
  const timeMinMs = reader.varint();
  return {
    logId,
    pack,
    fromOffset,
    endOffset: fromOffset + length,
    count,
    sourceBytes,
    timeMinMs,
    timeMaxMs: timeMinMs + reader.varint(),
    ...(readFlag(reader) && { hasKeyTable: true }),
  };
}

function readFlag(reader: ByteReader): boolean {
  const flags = reader.varint();
  return flags > 1 ? reader.fail("a flag is unknown") : flags === 1;
}

/** Decodes the root of a manifest in version 2. Rejects like `decodeManifest`. */
export async function decodeRoot(
  bytes: Uint8Array,
  options: DecodeOptions,
): Promise<Root> {
  const { header, reader } = await startDecoding(bytes, MAGIC_ROOT, options);
  const parts: PartReference[] = [];
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    parts.push({
      name: readName(reader),
      sizeBytes: reader.varint(),
      checksum: reader.u32(),
      removed: reader.raw(reader.varint()),
    });
  }
  reader.end();
  return { ...header, parts };
}

/** Checks the version and the checksum, and reads the fields before the body. */
async function startDecoding(
  bytes: Uint8Array,
  magic: number,
  { source, pause }: DecodeOptions,
): Promise<{ header: ManifestHeader; reader: ByteReader }> {
  const { view } = byteWindow(bytes);
  const isIntact = bytes.length >= HEADER_BYTES &&
    view.getUint32(4) === await computeChecksum(bytes, pause);
  const version = isIntact ? detectOtherVersion(bytes, MAGIC_ROOT) : undefined;
  if (version !== undefined && version > (MAGIC_ROOT & 0xff)) {
    throw unsupportedVersionError(source, { version, magic: MAGIC_ROOT });
  }
  if (!isIntact || view.getUint32(0) !== magic) {
    throw checksumError(source);
  }
  const reader = new ByteReader(bytes.subarray(HEADER_BYTES), source);
  const header = {
    name: readName(reader),
    index: logIndex(reader.varint()),
    reliableTimeMs: reader.varint(),
  };
  return { header, reader };
}

async function computeChecksum(
  bytes: Uint8Array,
  pause: Pause,
): Promise<number> {
  let checksum = 0;
  for (let at = HEADER_BYTES; at < bytes.length; at += CHECKSUM_STEP_BYTES) {
    await pause();
    checksum = crc32(bytes.subarray(at, at + CHECKSUM_STEP_BYTES), checksum);
  }
  return checksum;
}
