/** Derives the key by which a queue orders a job. Stores hold it, so it is permanent. */
import { crc32 } from "../../bytes/crc32.ts";

/**
 * Maximum length of a key that is kept in full. Longer keys are hashed; a
 * collision merely makes two unrelated jobs run one after the other.
 */
const KEY_BYTES_MAX = 64;

/** Returns the text that stands for a record's key, or undefined if the key is empty. */
export function toOrderKey(key: Uint8Array): string | undefined {
  if (key.length === 0) return undefined;
  if (key.length <= KEY_BYTES_MAX) return decodeLatin1(key);
  const suffix = decodeLatin1(key.subarray(-KEY_BYTES_MAX));
  return `${suffix} ${key.length} ${crc32(key)}`;
}

function decodeLatin1(bytes: Uint8Array): string {
  return Reflect.apply(String.fromCharCode, undefined, bytes);
}
