/**
 * Encodes and decodes compressed messages: type byte 9, then `{Algo: 0, Buf}`,
 * where `Buf` is a complete message compressed with LZW.
 */
import { encodeTyped, raw, struct, U8 } from "./msgpack_layout.ts";
import { MESSAGE_TYPE } from "./swim_messages.ts";
import { lzwCompress, lzwDecompress } from "./lzw.ts";
import type { MsgpackReader } from "./msgpack_reader.ts";

const ALGORITHM_LZW = 0;
const BODY = struct({ algorithm: ["Algo", U8], compressed: ["Buf", raw()] });

/** Wraps a message in a compressed message. */
export function encodeCompressed(message: Uint8Array): Uint8Array {
  const body = { algorithm: ALGORITHM_LZW, compressed: lzwCompress(message) };
  return encodeTyped(MESSAGE_TYPE.compress, BODY, body);
}

/**
 * Reads the body of a compressed message and returns the message inside.
 * Returns undefined if it is malformed, expands beyond `lengthMax` bytes, or is
 * incomplete, which `reader.failure` indicates.
 */
export function readCompressed(
  reader: MsgpackReader,
  lengthMax: number,
): Uint8Array | undefined {
  const { algorithm, compressed } = BODY.read(reader);
  if (!reader.ok || algorithm !== ALGORITHM_LZW) return undefined;
  return lzwDecompress(compressed, lengthMax);
}
