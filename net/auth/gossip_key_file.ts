/**
 * Reads and writes the files that hold the encryption keys of the gossip
 * protocol. A file contains either one key per line or a keyring, which is a
 * JSON array as in HashiCorp Serf. The caller validates the keys themselves.
 */
import { ProglogError } from "../../core/errors.ts";
import { pathExists, readText, writeAtomically } from "../os/files.ts";

/**
 * The file in the data directory that stores the keyring once keys have been
 * changed at run time.
 */
export const KEYRING_FILE = "gossip_keyring.json";

/** The contents of a gossip key file. */
export interface KeyFile {
  readonly path: string;
  /**
   * The base64-encoded keys. The first is the primary key, which is used for
   * encryption.
   */
  readonly keys: readonly string[];
}

/**
 * Reads a key file, or returns undefined if it does not exist. Throws `corrupt`
 * for invalid JSON, and the errors of `readText`.
 */
export function readGossipKeys(path: string): KeyFile | undefined {
  if (!pathExists(path)) return undefined;
  const text = readText(path, { noun: "gossip key file", kind: "gossip_key" });
  return { path, keys: parseKeys(text, path) };
}

/** Replaces a keyring file atomically and durably. */
export function writeKeyring(path: string, keys: readonly string[]): void {
  const text = `${JSON.stringify(keys, null, 2)}\n`;
  writeAtomically({ path, text, mode: 0o600 });
}

/**
 * Parses a JSON array, or one optionally quoted key per line. Lines that start
 * with "#" are comments.
 */
function parseKeys(text: string, path: string): string[] {
  if (text.trimStart().startsWith("[")) return parseKeyring(text, path);
  return text.split("\n").map((line) => line.replace(/["'\s]/g, ""))
    .filter((line) => line !== "" && !line.startsWith("#"));
}

function parseKeyring(json: string, path: string): string[] {
  const keys = parseJson(json, path);
  const isStringArray = Array.isArray(keys) &&
    keys.every((key) => typeof key === "string");
  if (isStringArray) return keys;
  throw invalidKeysError(path, "it is not a list of keys");
}

function parseJson(json: string, path: string): unknown {
  try {
    return JSON.parse(json);
  } catch (cause) {
    throw invalidKeysError(path, "it is not JSON", cause);
  }
}

/** Returns the `corrupt` error for an invalid key file. */
export function invalidKeysError(
  path: string,
  reason: string,
  cause?: unknown,
): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot use the gossip keys in ${path}: ${reason}`,
    { details: { path, kind: "gossip_key" }, cause },
  );
}
