/**
 * Decompresses Snappy: one raw block, as librdkafka sends it, or the stream
 * format of snappy-java. Only this file imports hysnappy.
 *
 *   82 "SNAPPY" 00, version (4), compatible version (4),
 *   { length (4, big-endian), raw block }...
 */
import { snappyUncompressor } from "hysnappy";
import { concatBytes } from "../../../../core/bytes/bytes.ts";
import { invalidBatchError } from "./batch_format.ts";
import {
  chargeBudget,
  checkBudget,
  type DecompressionBudget,
} from "./budget.ts";

const STREAM_MAGIC = [0x82, 0x53, 0x4e, 0x41, 0x50, 0x50, 0x59, 0x00];
const STREAM_HEADER_BYTES = 16;
/** The minimum charge for a block, which bounds the blocks in a request. */
const BLOCK_BYTES_MIN = 256;
/** A copy element of 3 bytes produces at most 64 bytes. */
const EXPANSION_MAX = 22;
/** WebAssembly memory never shrinks, so a larger instance is discarded. */
const RETAINED_BYTES_MAX = 4 * 1024 * 1024;

/** The WebAssembly instance, created on first use. */
let instance: ReturnType<typeof snappyUncompressor> | undefined;

/** Decompresses a raw block, or one or more snappy-java streams. */
export function decompressSnappy(
  input: Uint8Array,
  budget: DecompressionBudget,
): Uint8Array {
  if (!hasStreamHeader(input, 0)) return decompressBlock(input, budget);
  const view = new DataView(input.buffer, input.byteOffset, input.length);
  const parts: Uint8Array[] = [];
  let at = 0;
  while (at < input.length) {
    if (hasStreamHeader(input, at)) {
      at += STREAM_HEADER_BYTES;
      continue;
    }
    const start = at + 4;
    at = start > input.length ? start : start + view.getUint32(at);
    if (at > input.length) {
      throw invalidBatchError("a snappy block is truncated");
    }
    parts.push(decompressBlock(input.subarray(start, at), budget));
  }
  return parts.length === 1 && parts[0] ? parts[0] : concatBytes(parts);
}

function hasStreamHeader(input: Uint8Array, at: number): boolean {
  return at + STREAM_HEADER_BYTES <= input.length &&
    STREAM_MAGIC.every((byte, i) => input[at + i] === byte);
}

function decompressBlock(
  block: Uint8Array,
  budget: DecompressionBudget,
): Uint8Array {
  const sizeBytes = readDecompressedSize(block);
  checkBudget(budget, Math.max(sizeBytes, 1));
  if (sizeBytes > block.length * EXPANSION_MAX) {
    throw invalidBatchError("a snappy block is too short for its stated size");
  }
  chargeBudget(budget, Math.max(sizeBytes, BLOCK_BYTES_MIN));
  const uncompress = instance ?? snappyUncompressor();
  // An instance that fails may have trapped, so it is not used again.
  instance = undefined;
  try {
    const output = uncompress(block, sizeBytes);
    if (block.length + sizeBytes <= RETAINED_BYTES_MAX) instance = uncompress;
    return output;
  } catch (error) {
    const { message } = error as Error;
    throw invalidBatchError(`a snappy block is malformed: ${message}`);
  }
}

/** Reads the varint with which a raw block starts. */
function readDecompressedSize(block: Uint8Array): number {
  let sizeBytes = 0;
  for (let i = 0; i < Math.min(block.length, 5); i++) {
    const byte = block[i] ?? 0;
    sizeBytes += (byte & 0x7f) * 0x80 ** i;
    if (byte < 0x80) return sizeBytes;
  }
  throw invalidBatchError("a snappy block has no valid size");
}
