/** A deterministic codec for packs, which needs no thread pool. */
import * as zlib from "node:zlib";
import type { Compression } from "../../core/pack/pack_format.ts";

const { zstdCompressSync, zstdDecompressSync } = zlib as unknown as Record<
  "zstdCompressSync" | "zstdDecompressSync",
  (bytes: Uint8Array, options?: object) => Uint8Array
>;

/** Zstandard, run on the calling thread. */
export const SYNC_COMPRESSION: Compression = {
  compress: (bytes) => Promise.try(() => zstdCompressSync(bytes)),
  decompress: (bytes, { bytesMax }) =>
    Promise.try(() => zstdDecompressSync(bytes, { maxOutputLength: bytesMax })),
};
