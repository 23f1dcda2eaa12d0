/**
 * Measures, pads and truncates text in terminal columns. East Asian characters
 * and emoji take two columns and combining marks take none, so the length of a
 * string is its width only for ASCII.
 */
import { loadStringWidth } from "./load_string_width.cjs";

/** The mark that replaces elided text. It is one column wide. */
const ELLIPSIS = "…";

/**
 * Matches text in which every character is one column wide: ASCII, and the
 * ellipsis and sparkline blocks that the CLI adds itself. The non-ASCII
 * characters are escaped because the bundler does not escape regular
 * expressions, and an all-ASCII bundle loads faster.
 */
const SINGLE_WIDTH = /^[\p{ASCII}\u2026\u2581-\u2588]*$/u;

/** Returns the number of terminal columns that `text` occupies. */
export function displayWidth(text: string): number {
  return SINGLE_WIDTH.test(text) ? text.length : loadStringWidth()(text);
}

/** Appends spaces until `text` is `width` columns wide. */
export function alignLeft(text: string, width: number): string {
  return text + padding(text, width);
}

/** Prepends spaces until `text` is `width` columns wide. */
export function alignRight(text: string, width: number): string {
  return padding(text, width) + text;
}

/** Shortens `text` to at most `width` columns by eliding its end. */
export function elideEnd(text: string, width: number): string {
  if (takeStart(text, width) === text) return text;
  return takeStart(text, width - 1) + ELLIPSIS;
}

/** Shortens `text` to at most `width` columns by eliding its middle. */
export function elideMiddle(text: string, width: number): string {
  if (displayWidth(text) <= width) return text;
  const endWidth = Math.floor((width - 1) / 2);
  const end = takeColumns([...graphemes(text)].reverse(), endWidth).reverse();
  return takeStart(text, width - 1 - endWidth) + ELLIPSIS + end.join("");
}

/**
 * Returns the longest prefix that fits in `width` columns, without splitting a
 * character.
 */
export function takeStart(text: string, width: number): string {
  if (width === Infinity) return text;
  if (SINGLE_WIDTH.test(text)) return text.slice(0, Math.max(width, 0));
  return takeColumns(graphemes(text), width).join("");
}

function padding(text: string, width: number): string {
  return " ".repeat(Math.max(width - displayWidth(text), 0));
}

/** Returns the leading characters that together fit in `width` columns. */
function takeColumns(characters: Iterable<string>, width: number): string[] {
  const taken: string[] = [];
  let usedWidth = 0;
  for (const character of characters) {
    usedWidth += displayWidth(character);
    if (usedWidth > width) break;
    taken.push(character);
  }
  return taken;
}

/** Yields the user-perceived characters of `text`. */
function* graphemes(text: string): Generator<string, void, undefined> {
  if (SINGLE_WIDTH.test(text)) return yield* text;
  for (const { segment } of new Intl.Segmenter().segment(text)) yield segment;
}
