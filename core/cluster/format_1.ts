/**
 * Decodes the base snapshot of a log in format version 1 and converts it to the
 * current format. This format is never written; only `proglog repair upgrade`
 * reads it.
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
import { DEFAULT_LOG_ID, logIndex, term } from "../ids.ts";
import { decodeConfiguration } from "../raft/configuration_codec.ts";
import { type AppliedState, SNAPSHOT_REASONS } from "./applied_state.ts";
import { loadSection } from "./section_codec.ts";
import { Sections } from "./sections.ts";

const MAGIC_V1 = 0x706c7301;

/** Decodes a version 1 snapshot file. Throws `corrupt` if it is malformed. */
export function decodeStateV1(file: Uint8Array, path: string): AppliedState {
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
  const reason = SNAPSHOT_REASONS[reader.u8()] ??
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
  const sections = new Sections({});
  sections.logs.raiseNextOffset(DEFAULT_LOG_ID, nextOffset);
  loadSection(sections.producers, convertProducers(reader));
  return {
    reason,
    lastIncluded,
    configurations,
    sections: sections.encode(),
  };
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
