/**
 * Hides a field 13 that is not a varint from the generated decoder, which does
 * not check wire types. Before `Record.flags` took that number in 0.4.0, it was
 * an unknown field that producers could store with any wire type.
 */
import {
  readVarint,
  skipField,
  WIRE_BYTES,
  WIRE_VARINT,
} from "../../core/wire_reader.ts";

/** The tags of `record` and `records` in a ConsumeResponse. */
const RECORD_TAGS: readonly number[] = [
  2 * 8 + WIRE_BYTES,
  11 * 8 + WIRE_BYTES,
];
const FLAGS_FIELD = 13;
/** The number that replaces 13. The tag keeps its length, and no field has it. */
const UNUSED_FIELD = 9;

/** Returns a ConsumeResponse in which such fields are renumbered. It copies only if needed. */
export function hideLegacyFlags(message: Uint8Array): Uint8Array {
  let result = message;
  const reader = { bytes: message, position: 0 };
  while (reader.position < message.length) {
    const outerTag = readVarint(reader);
    if (!RECORD_TAGS.includes(outerTag)) {
      skipField(reader, outerTag);
      continue;
    }
    const end = readVarint(reader) + reader.position;
    while (reader.position < end) {
      const tagAt = reader.position;
      const tag = readVarint(reader);
      skipField(reader, tag);
      if (tag >>> 3 !== FLAGS_FIELD || (tag & 7) === WIRE_VARINT) continue;
      if (result === message) result = new Uint8Array(message);
      result[tagAt]! -= (FLAGS_FIELD - UNUSED_FIELD) * 8;
    }
  }
  return result;
}
