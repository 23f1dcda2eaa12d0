/** Computes the digests by which operators compare the access settings of nodes. */
import { createHash } from "node:crypto";

const DIGEST_CHARS = 16;

/** Returns a short digest of JSON values. It ignores their order and repetitions. */
export function digestSet(values: Iterable<unknown>): string {
  const texts = new Set(Array.from(values, (value) => JSON.stringify(value)));
  return createHash("sha256").update([...texts].sort().join("\n")).digest("hex")
    .slice(0, DIGEST_CHARS);
}
