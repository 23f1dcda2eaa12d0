/**
 * Encodes and reads the small text files of a node that start with a checksum:
 *
 *   FORMAT CRC\n     the CRC-32 of the body, as 8 hexadecimal digits
 *   BODY
 */
import { crc32 } from "../../../core/bytes/crc32.ts";
import { withFile } from "../../../core/disk/directories.ts";
import type { Disk } from "../../../core/env.ts";

const FILE_BYTES_MAX = 64 * 1024;

/** Returns the text of a file. `format` is its name and version. */
export function encodeCheckedText(format: string, body: string): string {
  const checksum = crc32(new TextEncoder().encode(body));
  return `${format} ${checksum.toString(16).padStart(8, "0")}\n${body}`;
}

/** Returns the body of an existing file, or undefined if the file is corrupt. */
export function readCheckedText(
  disk: Disk,
  { path, format }: { readonly path: string; readonly format: string },
): string | undefined {
  return withFile(disk, path, (file) => {
    const bytes = new Uint8Array(Math.min(file.size(), FILE_BYTES_MAX));
    file.readAt(bytes, 0);
    const text = new TextDecoder().decode(bytes);
    const body = text.slice(text.indexOf("\n") + 1);
    return text === encodeCheckedText(format, body) ? body : undefined;
  });
}
