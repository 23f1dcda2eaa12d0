/**
 * Decodes the base snapshot of a log in format 1. This format is never written; only
 * `proglog repair upgrade` reads it.
 *
 *    0  4  magic "pls", version 1
 *    4  4  crc: CRC-32 of bytes 8..end
 *    8  1  reason, as in applied_state.ts
 *   12  4  number of configurations
 *   16  8  index of the entry
 *   24  8  term of the entry
 *   32  8  offset of the next record
 *   40     configurations, as in applied_state.ts, then producers to the end:
 *          count | count x { id u64 | n | n x { sequence | offset | count } }
 */
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { byteWindow } from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import { ProglogError } from "../errors.ts";
import {
  DEFAULT_LOG_ID,
  type LogIndex,
  logIndex,
  type LogPoint,
  term,
} from "../ids.ts";
import type { Configuration } from "../raft/configuration.ts";
import { decodeConfiguration } from "../raft/configuration_codec.ts";

const MAGIC_V1 = 0x706c7301;
/** The reasons for a snapshot, indexed by their stored code. */
const REASONS = [
  undefined,
  "trimmed",
  "reset",
  "checkpoint",
] as const;

/** The contents of a format 1 snapshot. */
export interface Format1Snapshot {
  readonly reason: NonNullable<typeof REASONS[number]>;
  readonly lastIncluded: LogPoint;
  readonly configurations: readonly {
    readonly index: LogIndex;
    readonly configuration: Configuration;
  }[];
  /** The offset of the next record in the only log. */
  readonly nextOffset: number;
  /** The producers, in the current encoding of their section. */
  readonly producers: Uint8Array;
}

/** Decodes a snapshot file. Throws `corrupt` if it is malformed. */
export function decodeFormat1Snapshot(
  file: Uint8Array,
  path: string,
): Format1Snapshot {
  const { view } = byteWindow(file);
  const isIntact = file.length >= 8 && view.getUint32(0) === MAGIC_V1 &&
    view.getUint32(4) === crc32(file.subarray(8));
  if (!isIntact) {
    throw new ProglogError(
      "corrupt",
      `Cannot read ${path}: its checksum does not match`,
      { details: { file: path, position: 0, kind: "log_files" } },
    );
  }
  const reader = new ByteReader(file.subarray(8), path);
  const reason = REASONS[reader.u8()] ??
    reader.fail("its reason is unknown");
  reader.raw(3);
  const configurationCount = reader.u32();
  const lastIncluded = {
    index: logIndex(reader.u64()),
    term: term(reader.u64()),
  };
  const nextOffset = reader.u64();
  const configurations = Array.from({ length: configurationCount }, () => ({
    index: logIndex(reader.u64()),
    configuration: decodeConfiguration(reader.raw(reader.u32())),
  }));
  const producers = convertProducers(reader);
  return { reason, lastIncluded, configurations, nextOffset, producers };
}

/**
 * Converts a version 1 producer table, which had no timestamps and only one
 * log.
 */
function convertProducers(reader: ByteReader): Uint8Array {
  const writer = new ByteWriter();
  const copyVarint = () => {
    const value = reader.varint();
    writer.varint(value);
    return value;
  };
  // The table's clock and the time of the last entry.
  writer.varint(0);
  writer.varint(0);
  for (let remaining = copyVarint(); remaining > 0; remaining--) {
    writer.varint(DEFAULT_LOG_ID);
    writer.id64(reader.id64());
    // The producer's time of last use, on the table's clock.
    writer.varint(0);
    for (let fieldsLeft = 3 * copyVarint(); fieldsLeft > 0; fieldsLeft--) {
      copyVarint();
    }
  }
  reader.end();
  return writer.finish();
}
