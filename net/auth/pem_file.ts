/** Reads PEM files from disk. certs/pem.ts parses their contents. */
import { decodePem, type PemText } from "../../certs/pem.ts";
import { type FileDescription, readBytes, readText } from "../os/files.ts";

/**
 * Reads a PEM file. Throws `invalid_argument` for a DER file, and the errors of
 * `readText`.
 */
export function readPem(path: string, description: FileDescription): PemText {
  // If the bytes cannot be decoded, `readText` throws an error that names their
  // encoding.
  return decodePem(path, readBytes(path, description)) ??
    { path, text: readText(path, description) };
}
