/**
 * Wraps the fields of a small file or object in a magic number and a checksum.
 *
 *   magic and version u32 | crc u32 of the rest | fields
 */
import { ByteReader, ByteWriter } from "./bytes/byte_codec.ts";
import { byteWindow } from "./bytes/bytes.ts";
import { crc32 } from "./bytes/crc32.ts";
import { checkVersion } from "./bytes/format_version.ts";

const HEADER_BYTES = 8;

/** Returns an envelope with the fields that `write` adds. */
export function sealEnvelope(
  magic: number,
  write: (writer: ByteWriter) => void,
): Uint8Array {
  const writer = new ByteWriter();
  writer.u32(magic);
  writer.u32(0);
  write(writer);
  const { bytes, view } = byteWindow(writer.finish());
  view.setUint32(4, crc32(bytes.subarray(HEADER_BYTES)));
  return bytes;
}

/**
 * Returns a reader of an envelope's fields, or undefined if it is damaged. Throws if
 * it has another version. `source` names it in errors.
 */
export function openEnvelope(
  bytes: Uint8Array,
  { magic, source }: { readonly magic: number; readonly source: string },
): ByteReader | undefined {
  const { view } = byteWindow(bytes);
  const fields = bytes.subarray(HEADER_BYTES);
  if (fields.length === 0 || view.getUint32(4) !== crc32(fields)) {
    return undefined;
  }
  checkVersion(bytes, magic, source);
  return view.getUint32(0) === magic
    ? new ByteReader(fields, source)
    : undefined;
}
