/**
 * Lines for people. Colours are for terminals, and not where NO_COLOR is set.
 */
import { escapeInvisible } from "../../core/names.ts";
import { environment } from "../../net/os/process.ts";
import { isTerminal } from "../../net/os/terminal.ts";
import { printLine } from "./output.ts";
import { wrapped } from "../text/table.ts";

const COLOURS = {
  red: 31,
  green: 32,
  yellow: 33,
  cyan: 36,
  dim: 2,
  bold: 1,
  bar: 7,
} as const;

export interface Line {
  readonly text: string;
  readonly colour?: keyof typeof COLOURS | undefined;
}

export function printLines(lines: readonly Line[]): void {
  for (const line of lines) printLine(shownLine(line));
}

/** Names and words of others stay on their line, and bring no colours along. */
export function shownLine({ text, colour }: Line): string {
  const seen = escapeInvisible(text);
  const isColoured = isTerminal("stdout") &&
    (environment("NO_COLOR") ?? "") === "";
  return isColoured && colour !== undefined
    ? `\x1b[${COLOURS[colour]}m${seen}\x1b[0m`
    : seen;
}

/** The same line as several that fit. */
export function wrappedLine({ text, colour }: Line, width: number): Line[] {
  return wrapped(text, width).map((part) => ({ text: part, colour }));
}

export function pause(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}
