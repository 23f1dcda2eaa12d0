/** The hash by which files and the cluster's state identify a bearer token. */
import { createHash } from "node:crypto";

/** Returns the SHA-256 hash of a token in hex. */
export function hashToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}
