/** Converts between the 16 bytes of a UUID and its text (RFC 9562). */

const UUID_TEXT = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i;

/** Reports whether text is a UUID with hyphens, in either case. */
export function isUuid(text: string): boolean {
  return UUID_TEXT.test(text);
}

/** Returns the bytes of a UUID, or undefined if the text is none. */
export function parseUuid(text: string): Uint8Array | undefined {
  if (!isUuid(text)) return undefined;
  return Uint8Array.fromHex(text.replaceAll("-", ""));
}

/** Prints 16 bytes as a UUID in lowercase. */
export function formatUuid(bytes: Uint8Array): string {
  return bytes.toHex().replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}
