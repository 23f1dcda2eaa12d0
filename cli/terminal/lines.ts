/**
 * Prints lines of text with optional colors. Colors are used only if stdout is
 * a terminal and NO_COLOR is not set.
 */
import { escapeInvisible } from "../../core/names.ts";
import { environment } from "../../net/os/process.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import { printLine } from "./output.ts";
import { wrapped } from "../text/table.ts";

/** ANSI SGR codes by style name. "bar" is reverse video. */
const COLOURS = {
  red: 31,
  green: 32,
  yellow: 33,
  cyan: 36,
  dim: 2,
  bold: 1,
  bar: 7,
} as const;

/** A line of output and its style. */
export interface Line {
  readonly text: string;
  readonly colour?: keyof typeof COLOURS | undefined;
}

/** Prints lines to stdout. */
export function printLines(lines: readonly Line[]): void {
  for (const line of lines) printLine(shownLine(line));
}

/**
 * Returns the text of a line with its color codes. Control characters in the
 * text are escaped, because it may come from a server or another user.
 */
export function shownLine({ text, colour }: Line): string {
  const seen = escapeInvisible(text);
  const isColoured = isTerminal("stdout") &&
    (environment("NO_COLOR") ?? "") === "";
  return isColoured && colour !== undefined
    ? `\x1b[${COLOURS[colour]}m${seen}\x1b[0m`
    : seen;
}

/** Wraps a line at `width` columns, keeping its color. */
export function wrappedLine({ text, colour }: Line, width: number): Line[] {
  return wrapped(text, width).map((part) => ({ text: part, colour }));
}

/** Resolves after `delayMs` milliseconds. */
export function pause(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}
