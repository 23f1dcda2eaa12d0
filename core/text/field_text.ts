/** Validates and trims HTTP header field values (RFC 9110, section 5). */

/**
 * Visible Latin-1 characters, optionally separated by spaces and tabs (section
 * 5.5).
 */
const FIELD_VALUE = /^(?:[!-~\x80-\xff](?:[\t -~\x80-\xff]*[!-~\x80-\xff])?)?$/;

/** Reports whether `text` is a valid field value. */
export function isFieldValue(text: string): boolean {
  return FIELD_VALUE.test(text);
}

/**
 * Reports whether a character code is a space or a tab, the only whitespace in
 * HTTP fields (section 5.6.3).
 */
export function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09;
}

/**
 * Removes leading and trailing spaces and tabs. `String.trim` would also remove
 * characters that other HTTP parsers keep.
 */
export function trimBlanks(text: string): string {
  let [start, end] = [0, text.length];
  while (start < end && isBlank(text.charCodeAt(start))) start += 1;
  while (end > start && isBlank(text.charCodeAt(end - 1))) end -= 1;
  return text.slice(start, end);
}
