/** Encodes, copies and checksums large data in steps of bounded size. */
import type { Steps } from "../timing/steps.ts";
import { type ByteReader, ByteWriter } from "./byte_codec.ts";
import { crc32 } from "./crc32.ts";
import type { Layout } from "./layout.ts";

/** The number of bytes that one step copies or checksums. */
const STEP_BYTES = 64 * 1024;

/** An array, or the values of a map or set. */
export type Rows<Row> =
  & { values(): Iterable<Row> }
  & ({ readonly length: number } | { readonly size: number });

/** Writes rows in the layout `list(layout)`, one per step. */
export function* writeList<Row>(
  writer: ByteWriter,
  layout: Layout<Row>,
  rows: Rows<NoInfer<Row>>,
): Steps {
  writer.varint("size" in rows ? rows.size : rows.length);
  for (const row of rows.values()) {
    layout.write(writer, row);
    yield;
  }
}

/** Reads the output of `writeList`, and passes one row per step to `add`. */
export function* readList<Row>(
  reader: ByteReader,
  layout: Pick<Layout<Row>, "read">,
  add: (row: Row) => void,
): Steps {
  for (let remaining = reader.varint(); remaining > 0; remaining--) {
    add(layout.read(reader));
    yield;
  }
}

/** Writes byte arrays without length prefixes. */
export function* writeBytes(
  writer: ByteWriter,
  parts: Iterable<Uint8Array>,
): Steps {
  for (const piece of splitIntoSteps(parts)) {
    writer.raw(piece);
    yield;
  }
}

/**
 * Runs an encoder and returns its output in chunks. The writer is drained between
 * steps, because growing a large buffer would copy all of it at once.
 */
export function* collectChunks(
  write: (writer: ByteWriter) => Steps,
): Steps<Uint8Array[]> {
  const writer = new ByteWriter();
  const chunks: Uint8Array[] = [];
  for (const _ of write(writer)) {
    if (writer.length >= STEP_BYTES) chunks.push(writer.drain());
    yield;
  }
  if (writer.length > 0) chunks.push(writer.finish());
  return chunks;
}

/** Returns a new array with the bytes of all parts. */
export function* concatInSteps(
  parts: readonly Uint8Array[],
): Steps<Uint8Array<ArrayBuffer>> {
  const bytes = new Uint8Array(sumLengths(parts));
  let position = 0;
  for (const piece of splitIntoSteps(parts)) {
    bytes.set(piece, position);
    position += piece.length;
    yield;
  }
  return bytes;
}

/** Returns the CRC-32 of the concatenation of the parts. */
export function* crc32InSteps(parts: readonly Uint8Array[]): Steps<number> {
  let checksum = 0;
  for (const piece of splitIntoSteps(parts)) {
    checksum = crc32(piece, checksum);
    yield;
  }
  return checksum;
}

/** Yields consecutive views of the parts, each small enough for one step. */
export function* splitIntoSteps(
  parts: Iterable<Uint8Array>,
): Generator<Uint8Array> {
  for (const part of parts) {
    for (let from = 0; from < part.length; from += STEP_BYTES) {
      yield part.subarray(from, from + STEP_BYTES);
    }
  }
}

/** Returns the total length of the parts. */
export function sumLengths(parts: readonly Uint8Array[]): number {
  return parts.reduce((sum, { length }) => sum + length, 0);
}
