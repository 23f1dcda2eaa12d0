/**
 * Reads the primitives of the protobuf encoding
 * (protobuf.dev/programming-guides/encoding) from untrusted bytes. Every
 * function throws `invalid_argument` for malformed input. Numbers above 2^53 -
 * 1 are rejected, since no offset, count or time reaches them.
 */
import { ProglogError } from "../errors.ts";

/**
 * The wire type of a varint. A field's tag is its number * 8 + its wire type.
 */
export const WIRE_VARINT = 0;
/** The wire type of a 64-bit value. */
export const WIRE_FIXED64 = 1;
/** The wire type of a length-delimited value. */
export const WIRE_BYTES = 2;
const WIRE_FIXED32 = 5;
const VARINT_BYTES_MAX = 10;

const decoder = new TextDecoder("utf-8", { fatal: true });

/** A cursor over the bytes of an encoded message. */
export interface WireReader {
  readonly bytes: Uint8Array;
  /** The index of the next byte to read. */
  position: number;
}

/** Reads a varint, which is also the encoding of a tag and of a length. */
export function readVarint(reader: WireReader): number {
  const { bytes } = reader;
  let value = 0;
  let scale = 1;
  for (let index = 0; index < VARINT_BYTES_MAX; index++) {
    const byte = bytes[reader.position++];
    if (byte === undefined) throw malformedError("a number is truncated");
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) {
      if (value > Number.MAX_SAFE_INTEGER) {
        throw malformedError("a number is above 2^53 - 1");
      }
      return value;
    }
    scale *= 128;
  }
  throw malformedError("a number has more than 10 bytes");
}

/** Reads a little-endian 64-bit value. */
export function readFixed64(reader: WireReader): bigint {
  const { buffer, byteOffset } = reader.bytes;
  const start = skipBytes(reader, 8);
  return new DataView(buffer, byteOffset + start, 8).getBigUint64(0, true);
}

/** Reads a UTF-8 string of at most `bytesMax` bytes. */
export function readText(reader: WireReader, bytesMax: number): string {
  const length = readVarint(reader);
  const start = skipBytes(reader, length);
  if (length > bytesMax) throw malformedError("a string is too long");
  try {
    return decoder.decode(reader.bytes.subarray(start, start + length));
  } catch (cause) {
    throw malformedError("a string is not valid UTF-8", cause);
  }
}

/** Skips the value of the field whose tag has just been read. */
export function skipField(reader: WireReader, tag: number): void {
  switch (tag & 7) {
    case WIRE_VARINT:
      return skipVarint(reader);
    case WIRE_FIXED64:
      return void skipBytes(reader, 8);
    case WIRE_BYTES:
      return void skipBytes(reader, readVarint(reader));
    case WIRE_FIXED32:
      return void skipBytes(reader, 4);
    default:
      throw malformedError(`wire type ${tag & 7} is unknown`);
  }
}

/** Skips `length` bytes, and returns the index of the first one. */
export function skipBytes(reader: WireReader, length: number): number {
  const start = reader.position;
  if (length > reader.bytes.length - start) {
    throw malformedError("a field is longer than its message");
  }
  reader.position = start + length;
  return start;
}

/** Skips a varint of any magnitude. */
function skipVarint(reader: WireReader): void {
  for (let index = 0; index < VARINT_BYTES_MAX; index++) {
    const byte = reader.bytes[reader.position++];
    if (byte === undefined) throw malformedError("a number is truncated");
    if (byte < 0x80) return;
  }
  throw malformedError("a number has more than 10 bytes");
}

function malformedError(reason: string, cause?: unknown): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot read the message: ${reason}`,
    cause === undefined ? {} : { cause },
  );
}
