/**
 * Maps the ID of a consumer group to the name of its cursors. The inverse is
 * `parseCursorName` in core/text/vocabulary.ts.
 */
import { createHash } from "node:crypto";
import { isShortName, SHORT_NAME_BYTES_MAX } from "../core/names.ts";
import { GROUP_CURSOR_PREFIX } from "../core/text/vocabulary.ts";

/** The length of the readable part of a hashed cursor name. */
const HASHED_PREFIX_CHARS = 64;

/**
 * Returns the name of the cursors of a group. The three forms cannot collide:
 *
 *    kafka/ID                     the ID is one segment of a valid name
 *    kafka/escaped/_ESCAPED       "_" and two hex digits replace each other byte
 *    kafka/hashed/_START-SHA256   the escaped ID is too long
 */
export function toCursorName(groupId: string): string {
  const plain = GROUP_CURSOR_PREFIX + groupId;
  if (!groupId.includes("/") && isShortName(plain)) return plain;
  const escaped = escapeGroupId(groupId.slice(0, SHORT_NAME_BYTES_MAX));
  const name = `${GROUP_CURSOR_PREFIX}escaped/_${escaped}`;
  if (name.length <= SHORT_NAME_BYTES_MAX) return name;
  const start = escaped.slice(0, HASHED_PREFIX_CHARS);
  const hash = createHash("sha256").update(groupId).digest("hex");
  return `${GROUP_CURSOR_PREFIX}hashed/_${start}-${hash}`;
}

function escapeGroupId(groupId: string): string {
  return Array.from(new TextEncoder().encode(groupId), (byte) => {
    const character = String.fromCharCode(byte);
    return /[A-Za-z0-9.-]/.test(character)
      ? character
      : `_${byte.toString(16).padStart(2, "0")}`;
  }).join("");
}
