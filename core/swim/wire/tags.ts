/**
 * Encodes and decodes Serf's tags in a member's metadata: byte 0xff followed by
 * a msgpack map of strings. Metadata without that byte predates tags and is the
 * value of the tag `role`.
 */
import { META_BYTES_MAX } from "../swim_limits.ts";
import { decodeTyped, encodeTyped, map, text } from "./msgpack_layout.ts";

/** The key-value pairs that a member advertises. */
export type Tags = Readonly<Record<string, string>>;

const TAGS_MAGIC = 0xff;
const TAGS = map(text(), text());

/**
 * Encodes tags as metadata. Returns undefined if the result exceeds 512 bytes.
 */
export function encodeTags(tags: Tags): Uint8Array | undefined {
  const names = Object.keys(tags).sort();
  const pairs = new Map(names.map((name) => [name, tags[name]!]));
  const meta = encodeTyped(TAGS_MAGIC, TAGS, pairs);
  return meta.length <= META_BYTES_MAX ? meta : undefined;
}

/**
 * Decodes the tags in a member's metadata. Malformed metadata yields no tags.
 */
export function decodeTags(meta: Uint8Array): Tags {
  if (meta.length === 0) return {};
  if (meta[0] !== TAGS_MAGIC) {
    return { role: new TextDecoder().decode(meta) };
  }
  return Object.fromEntries(decodeTyped(TAGS_MAGIC, TAGS, meta) ?? []);
}
