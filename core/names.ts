/**
 * Validates and escapes untrusted names of logs, nodes, services and subjects.
 * A name is validated on input, before it is echoed, stored or compared, and is
 * trusted from then on.
 */

/**
 * The name of the log that every cluster starts with. Requests that name no log
 * use it.
 */
export const DEFAULT_LOG = "default";

/**
 * Maximum length of a log name: Kafka's 249 characters for a topic, and "/9999" for
 * its last partition. Log names are ASCII, so bytes equal characters.
 */
export const LOG_NAME_BYTES_MAX = 254;
/**
 * Maximum length of a cursor name and of a dead-letter log's name. It is
 * permanent, because derived names depend on it.
 */
export const SHORT_NAME_BYTES_MAX = 200;
/** Maximum length of any other name, in UTF-16 code units. */
export const NAME_CHARS_MAX = 255;
const QUOTED_CHARS_MAX = 64;

/** Segments of letters, digits and `._-`, separated by "/". */
const LOG_NAME = /^[A-Za-z0-9._-]+(?:\/[A-Za-z0-9._-]+)*$/;
/**
 * Matches a segment such as "." or "..", which would read as a relative path.
 */
const DOTS_ONLY = /(?:^|\/)\.+(?:\/|$)/;
/**
 * Matches characters that are invisible or alter how text is displayed: control
 * and format characters (bidirectional marks, U+FEFF, zero-width characters),
 * lone surrogates, private-use and unassigned characters, and line and
 * paragraph separators.
 */
const INVISIBLE = /[\p{C}\p{Zl}\p{Zp}]/u;
const INVISIBLE_GLOBAL = new RegExp(INVISIBLE, "gu");

/** Reports whether `name` is a valid log name. */
export function isLogName(name: string): boolean {
  return name.length <= LOG_NAME_BYTES_MAX && LOG_NAME.test(name) &&
    !DOTS_ONLY.test(name);
}

/** Reports whether `name` is a valid cursor name. */
export function isShortName(name: string): boolean {
  return name.length <= SHORT_NAME_BYTES_MAX && isLogName(name);
}

/**
 * Reports whether `name` is non-empty, within the length limit, and free of
 * invisible characters and surrounding whitespace.
 */
export function isPlainName(name: string): boolean {
  return name !== "" && name.length <= NAME_CHARS_MAX &&
    !INVISIBLE.test(name) &&
    name.trim() === name;
}

/**
 * Normalizes a subject name for comparison, following RFC 4518: applies Unicode
 * NFC and collapses each run of space characters to one ASCII space.
 */
export function normalizeName(name: string): string {
  if (/^[\x21-\x7e]*$/.test(name)) return name;
  return name.normalize("NFC").replace(/\p{Zs}+/gu, " ");
}

/**
 * Formats an untrusted name for a message: truncates it, escapes invisible
 * characters and adds quotes.
 */
export function quoteName(name: string): string {
  const prefix = name.slice(0, QUOTED_CHARS_MAX);
  const ellipsis = name.length > QUOTED_CHARS_MAX ? "…" : "";
  return `"${escapeInvisible(prefix)}${ellipsis}"`;
}

/** Replaces each invisible character with an escape such as `\u{1b}`. */
export function escapeInvisible(text: string): string {
  return text.replace(
    INVISIBLE_GLOBAL,
    (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`,
  );
}
