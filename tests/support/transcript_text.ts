/**
 * Parses the `console` blocks of the manual, and compares their output with the
 * real output. transcript.ts runs them, and its header describes the format.
 */
import assert from "node:assert/strict";
import { tmpdir } from "node:os";

/** A command of a `console` block, with the output that the page shows. */
export interface Step {
  /** The command, without its prompt. It may span several lines. */
  readonly command: string;
  /** The lines of output, without a final `^C`. */
  readonly output: readonly string[];
  /** Whether the reader presses Ctrl-C after the output. */
  readonly isInterrupted: boolean;
}

/** Returns the steps of a `console` block. */
export function parseSteps(code: string): Step[] {
  const lines = code.trimEnd().split("\n");
  const steps: Step[] = [];
  while (lines.length > 0) {
    const first = lines.shift()!;
    assert.ok(first.startsWith("$ "), `Output before any command: ${first}`);
    let command = first.slice("$ ".length);
    while (lines.length > 0 && isIncomplete(command)) {
      command += `\n${lines.shift()}`;
    }
    const next = lines.findIndex((line) => line.startsWith("$ "));
    const output = lines.splice(0, next === -1 ? lines.length : next);
    while (output.at(-1) === "") output.pop();
    const isInterrupted = output.at(-1) === "^C";
    if (isInterrupted) output.pop();
    steps.push({ command, output, isInterrupted });
  }
  return steps;
}

/** Reports whether a command continues on the next line. */
function isIncomplete(command: string): boolean {
  const delimiter = /<<-? ?['"]?(\w+)/.exec(command)?.[1];
  if (delimiter !== undefined) return !command.endsWith(`\n${delimiter}`);
  return /(\\|\||&&)$/.test(command);
}

/** Returns the text of a `console` block. It is the inverse of `parseSteps`. */
export function formatSteps(steps: readonly Step[]): string {
  return steps.flatMap(({ command, output, isInterrupted }) => [
    `$ ${command}`,
    ...output,
    ...isInterrupted ? ["^C"] : [],
  ]).map((line) => `${line}\n`).join("");
}

/**
 * Returns the commands of a block as a shell script. The code of a block in
 * another language than `console` is returned unchanged.
 */
export function toScript(
  { language, code }: { readonly language: string; readonly code: string },
): string {
  if (language !== "console") return code;
  return parseSteps(code).map(({ command }) => `${command}\n`).join("");
}

/** The kinds of text that differ between runs. Each matches any of its kind. */
const VARYING: readonly (readonly [name: string, pattern: RegExp])[] = [
  [
    "time",
    /\b\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)?/,
  ],
  ["time", /\b\d{4}-\d\d-\d\d\b/],
  ["time", /\b\d\d:\d\d:\d\d(?:\.\d+)?/],
  ["time", /\b1\d{12}\b/],
  ["id", /\b[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}\b/],
  ["id", /\b[\da-f]{8,}\b/],
  ["size", /\b\d[\d,.]* ?(?:[KMGT]i?B|kB|B|bytes)\b/],
  ["duration", /\b\d[\d.]* ?(?:ms|s|min|m|h|d)(?: ?\d+ ?(?:ms|s|min|m|h))*\b/],
  ["port", /(?<=[\w\]]:)\d{4,5}\b/],
];

/**
 * Replaces temporary paths, times, IDs, sizes, durations and ports with
 * placeholders such as `<port>`. A test that knows such a value asserts it too.
 */
export function maskVarying(text: string): string {
  const temporary = new RegExp(`${RegExp.escape(tmpdir())}/[\\w-]+`, "g");
  return VARYING.reduce(
    (text, [name, pattern]) =>
      text.replace(new RegExp(pattern, "g"), `<${name}>`),
    text.replace(temporary, "<temporary>"),
  );
}

/** Options for `matchesOutput()`. */
export interface MatchOptions {
  /** Whether more output may follow the expected lines. */
  readonly isPrefix?: boolean;
  /** Further kinds of text that differ between runs. */
  readonly varying?: readonly RegExp[];
}

/**
 * Reports whether the real output matches the lines of a page. Blank lines and
 * the number of spaces are ignored, because column widths follow the values.
 */
export function matchesOutput(
  expected: readonly string[],
  actual: string,
  { isPrefix = false, varying = [] }: MatchOptions = {},
): boolean {
  const normalize = (text: string) =>
    [...varying, ...VARYING.map(([, pattern]) => pattern)].reduce(
      (text, { source }, kind) =>
        text.replace(new RegExp(source, "gm"), toPlaceholder(kind)),
      text,
    ).split("\n").map((line) => line.trim().replace(/\s+/g, " "))
      .filter((line) => line !== "");
  const pattern = normalize(expected.join("\n")).map((line) =>
    line === "..."
      ? "(?:.*\n)*?"
      : `${line.split(/ ?\.\.\. ?/).map(RegExp.escape).join(".*")}\n`
  ).join("");
  return new RegExp(`^${pattern}${isPrefix ? "" : "$"}`)
    .test(normalize(actual).map((line) => `${line}\n`).join(""));
}

/** Returns a private-use character, which no pattern and no output contains. */
function toPlaceholder(kind: number): string {
  return String.fromCodePoint(0xe000 + kind);
}
