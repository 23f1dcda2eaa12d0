/**
 * Encodes and decodes Serf's tags in a member's metadata: byte 0xff followed by
 * a msgpack map of strings. Metadata without that byte predates tags and is the
 * value of the tag `role`.
 */
import { META_BYTES_MAX } from "../swim_limits.ts";
import { MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";

/** The key-value pairs that a member advertises. */
export type Tags = Readonly<Record<string, string>>;

const TAGS_MAGIC = 0xff;

/**
 * Encodes tags as metadata. Returns undefined if the result exceeds 512 bytes.
 */
export function encodeTags(tags: Tags): Uint8Array | undefined {
  const names = Object.keys(tags).sort();
  const writer = new MsgpackWriter().byte(TAGS_MAGIC).map(names.length);
  for (const name of names) writer.text(name).text(tags[name]!);
  const meta = writer.finish();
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
  const reader = new MsgpackReader(meta, 1);
  const tags: [string, string][] = [];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const name = reader.text();
    tags.push([name, reader.text()]);
  }
  return reader.ok ? Object.fromEntries(tags) : {};
}
