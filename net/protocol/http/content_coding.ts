/**
 * Bodies that come compressed (RFC 9110, section 8.4): which codings are read, and
 * the plain bytes piece by piece, so that who takes them can stop in time.
 */
import { createGunzip, createInflate } from "node:zlib";
import { trimBlanks } from "../../../core/field_text.ts";
import { gzipPlainBytes } from "../grpc/compression.ts";
import type { HeaderList } from "../http2/types.ts";

/** Not zstd: this runtime takes a body that was cut off for a whole one. */
const DECODERS = {
  gzip: createGunzip,
  "x-gzip": createGunzip,
  deflate: createInflate,
} as const;

export type Coding = keyof typeof DECODERS;

/** For the header fields that tell a client what it may send. */
export const CODINGS = "gzip, deflate";

/** "identity" without any; "unknown" also for one upon another. */
export function codingIn(
  headers: HeaderList,
  field: string,
): Coding | "identity" | "unknown" {
  const given = headers.filter(([name]) => name === field);
  if (given.length === 0) return "identity";
  const codings = given.flatMap(([, value]) => value.split(","))
    .map((coding) => trimBlanks(coding).toLowerCase())
    .filter((coding) => coding !== "" && coding !== "identity");
  const [coding] = codings;
  if (coding === undefined) return "identity";
  return codings.length === 1 && isCoding(coding) ? coding : "unknown";
}

function isCoding(name: string): name is Coding {
  return Object.hasOwn(DECODERS, name);
}

/** What the bytes say that they become, if they are whole; 0 where they don't. */
export function plainBytesIn(bytes: Uint8Array, coding: Coding): number {
  return coding === "deflate" ? 0 : gzipPlainBytes(bytes);
}

const PIECE_BYTES = 64 * 1024;

/** Gives the plain bytes to `take` until that says false. */
export function decode(
  bytes: Uint8Array,
  coding: Coding,
  take: (piece: Uint8Array) => boolean,
): Promise<"whole" | "stopped" | "corrupt"> {
  const decoder = DECODERS[coding]({ chunkSize: PIECE_BYTES });
  return new Promise((resolve) => {
    decoder.on("data", (piece: Uint8Array) => {
      if (take(piece)) return;
      decoder.destroy();
      resolve("stopped");
    });
    decoder.on("end", () => resolve("whole"));
    decoder.on("error", () => resolve("corrupt"));
    decoder.end(bytes);
  });
}
