/**
 * Encodes and decodes compressed messages: type byte 9, then `{Algo: 0, Buf}`,
 * where `Buf` is a complete message compressed with LZW.
 */
import { MESSAGE_TYPE } from "./swim_messages.ts";
import { lzwCompress, lzwDecompress } from "./lzw.ts";
import type { MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";

const ALGORITHM_LZW = 0;

/** Wraps a message in a compressed message. */
export function encodeCompressed(message: Uint8Array): Uint8Array {
  return new MsgpackWriter().byte(MESSAGE_TYPE.compress).map(2)
    .text("Algo").integer(ALGORITHM_LZW)
    .text("Buf").raw(lzwCompress(message)).finish();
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
  let algorithm = ALGORITHM_LZW;
  let compressed: Uint8Array = new Uint8Array(0);
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const key = reader.text();
    if (key === "Algo") algorithm = reader.unsigned(0xff);
    else if (key === "Buf") compressed = reader.raw();
    else reader.skip();
  }
  if (!reader.ok || algorithm !== ALGORITHM_LZW) return undefined;
  return lzwDecompress(compressed, lengthMax);
}
