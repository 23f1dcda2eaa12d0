/**
 * Base64 encoding of short values such as keys and error details. It uses
 * `btoa` and `atob` because the client supports Node 22, which lacks the base64
 * methods of `Uint8Array`.
 */

/** Encodes bytes as padded base64. */
export function toBase64(bytes: Uint8Array): string {
  let latin1 = "";
  for (const byte of bytes) latin1 += String.fromCharCode(byte);
  return btoa(latin1);
}

/** Decodes padded or unpadded base64. Throws if `text` is not valid base64. */
export function fromBase64(text: string): Uint8Array<ArrayBuffer> {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}
