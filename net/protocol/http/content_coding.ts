/**
 * Decompresses request bodies (RFC 9110 section 8.4). Output is delivered in
 * chunks, so that the caller can stop at its size limit.
 */
import { createGunzip, createInflate } from "node:zlib";
import { trimBlanks } from "../../../core/text/field_text.ts";
import { readGzipSize } from "../grpc/compression.ts";
import type { HeaderList } from "../http2/types.ts";

/**
 * The supported codings. zstd is excluded, because the runtime accepts
 * truncated zstd data as complete.
 */
const DECODERS = {
  gzip: createGunzip,
  "x-gzip": createGunzip,
  deflate: createInflate,
} as const;

/** The name of a supported content coding. */
export type Coding = keyof typeof DECODERS;

/** The supported codings, as a value for Accept-Encoding headers. */
export const ACCEPTED_CODINGS = "gzip, deflate";

/**
 * Returns the content coding in the header named `headerName`: "identity" if
 * there is none, and "unknown" if it is unsupported or there are several.
 */
export function parseCoding(
  headers: HeaderList,
  headerName: string,
): Coding | "identity" | "unknown" {
  const fields = headers.filter(([name]) => name === headerName);
  if (fields.length === 0) return "identity";
  const codings = fields.flatMap(([, value]) => value.split(","))
    .map((coding) => trimBlanks(coding).toLowerCase())
    .filter((coding) => coding !== "" && coding !== "identity");
  const [coding] = codings;
  if (coding === undefined) return "identity";
  return codings.length === 1 && isCoding(coding) ? coding : "unknown";
}

function isCoding(name: string): name is Coding {
  return Object.hasOwn(DECODERS, name);
}

/**
 * Returns the uncompressed size that the data declares, or 0 if the coding has
 * no such field. It is only a hint.
 */
export function readDeclaredSize(bytes: Uint8Array, coding: Coding): number {
  return coding === "deflate" ? 0 : readGzipSize(bytes);
}

const CHUNK_BYTES = 64 * 1024;

/**
 * Decompresses `bytes` and passes each chunk to `onChunk`, until the data ends
 * or the callback returns false.
 */
export function decode(
  bytes: Uint8Array,
  coding: Coding,
  onChunk: (chunk: Uint8Array) => boolean,
): Promise<"complete" | "stopped" | "corrupt"> {
  const decoder = DECODERS[coding]({ chunkSize: CHUNK_BYTES });
  return new Promise((resolve) => {
    decoder.on("data", (chunk: Uint8Array) => {
      if (onChunk(chunk)) return;
      decoder.destroy();
      resolve("stopped");
    });
    decoder.on("end", () => resolve("complete"));
    decoder.on("error", () => resolve("corrupt"));
    decoder.end(bytes);
  });
}
