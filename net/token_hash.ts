/** The forms by which files, nodes and the cluster's state identify a bearer token. */
import { createHash } from "node:crypto";

/** The start of every token that proglog creates. */
export const TOKEN_PREFIX = "proglog_";
/** The start of every token that is a session. See net/service/access/sessions.ts. */
export const SESSION_PREFIX = `${TOKEN_PREFIX}session.`;

/** Returns the SHA-256 hash of a token in hex. */
export function hashToken(token: string): string {
  return createHash("sha256").update(token).digest("hex");
}
