/**
 * Prints lines of text with optional colors. Colors are used only if stdout is
 * a terminal and NO_COLOR is not set.
 */
import { escapeInvisible } from "../../core/names.ts";
import { getEnv } from "../../net/os/process.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import { printLine } from "./output.ts";
import { wrapText } from "../text/table.ts";

/**
 * ANSI SGR codes by style name. "bar" is reverse video, used for title bars.
 */
const COLORS = {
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
  readonly color?: keyof typeof COLORS | undefined;
}

/** Prints lines to stdout. */
export function printLines(lines: readonly Line[]): void {
  for (const line of lines) printLine(renderLine(line));
}

/**
 * Returns the text of a line with its color codes. Control characters in the
 * text are escaped, because it may come from a server or another user.
 */
export function renderLine({ text, color }: Line): string {
  const escaped = escapeInvisible(text);
  const useColor = isTerminal("stdout") &&
    (getEnv("NO_COLOR") ?? "") === "";
  return useColor && color !== undefined
    ? `\x1b[${COLORS[color]}m${escaped}\x1b[0m`
    : escaped;
}

/** Wraps a line at `width` columns, keeping its color. */
export function wrapLine({ text, color }: Line, width: number): Line[] {
  return wrapText(text, width).map((part) => ({ text: part, color }));
}

/** Resolves after `delayMs` milliseconds. */
export function pause(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}
