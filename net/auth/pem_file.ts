/** Reads PEM files from disk. certs/pem.ts parses their contents. */
import { decodePem, type PemText } from "../../certs/pem.ts";
import { type FileDescription, readBytes, readText } from "../os/files.ts";

/**
 * Reads a PEM file. Throws `invalid_argument` for a DER file, and the errors of
 * `readText`.
 */
export function readPem(path: string, description: FileDescription): PemText {
  // For any other encoding, `readText` reports what is wrong with the file.
  return decodePem(path, readBytes(path, description)) ??
    { path, text: readText(path, description) };
}
