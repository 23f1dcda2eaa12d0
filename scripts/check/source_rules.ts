/**
 * Checks source files for I/O and nondeterminism in core, use of `Deno` outside
 * net/os, empty catch blocks, to-do markers and excessive length.
 */
import {
  blank,
  lineAt,
  type SourceFile,
  type Violation,
} from "./source_text.ts";

const LINES_MAX = 800;

/**
 * Globals that core must not use. It receives time, randomness and I/O as
 * arguments.
 */
const IMPURE_GLOBALS =
  /\b(Deno|Date|Math\s*\.\s*random|performance|crypto|console|process|setTimeout|setInterval|setImmediate|queueMicrotask|fetch)\b(?!\s*[?]?:)/g;

/** Matches uses of the `Deno` global, which only net/os and scripts may use. */
const RUNTIME = /\bDeno\b(?!\s*[?]?:)/g;
const RUNTIME_FOLDER = "net/os/";

const EMPTY_CATCH =
  /\bcatch\s*(\([^)]*\)\s*)?\{\s*\}|\.catch\(\s*\(?\w*\)?\s*=>\s*\{\s*\}\s*\)/g;

/**
 * Matches to-do markers. They are split up so that this file passes its own
 * check.
 */
const PENDING_WORK_MARKER = new RegExp(
  `\\b(${["TO" + "DO", "FIX" + "ME", "X" + "XX"].join("|")})\\b`,
  "g",
);

/** Returns the violations of these rules in the given files. */
export function checkCode(files: readonly SourceFile[]): Violation[] {
  return files.flatMap((file) => {
    const code = blank(file.text, { strings: "blank" });
    const inCore = file.path.startsWith("core/");
    return [
      ...(inCore
        ? findMatches(file, {
          in: code,
          pattern: IMPURE_GLOBALS,
          text: "uses $, which core may not",
        })
        : []),
      ...(mayNameRuntime(file.path) ? [] : findMatches(file, {
        in: code,
        pattern: RUNTIME,
        text: `uses $, which only ${RUNTIME_FOLDER} may`,
      })),
      ...findMatches(file, {
        in: code,
        pattern: EMPTY_CATCH,
        text: "has an empty catch",
      }),
      ...findMatches(file, {
        in: file.text,
        pattern: PENDING_WORK_MARKER,
        text: "has a $",
      }),
      ...checkLength(file),
    ];
  });
}

/**
 * Reports whether a file is exempt from the `Deno` rule. Core is exempt because
 * its own, stricter rule already reports such uses.
 */
function mayNameRuntime(path: string): boolean {
  return path.startsWith(RUNTIME_FOLDER) || path.startsWith("scripts/") ||
    path.startsWith("core/");
}

function findMatches(
  file: SourceFile,
  search: { in: string; pattern: RegExp; text: string },
): Violation[] {
  return [...search.in.matchAll(search.pattern)].filter((match) =>
    !isMember(search.in, match.index)
  )
    .map((match) => ({
      path: file.path,
      line: lineAt(search.in, match.index),
      text: search.text.replace("$", match[0]),
    }));
}

/**
 * Reports whether a match is a property, as in `message.process`, and not a
 * global.
 */
function isMember(code: string, position: number): boolean {
  return /[\w)\]?]\s*\.\s*$/.test(
    code.slice(Math.max(0, position - 8), position),
  ) ||
    code[position - 1] === "#";
}

function checkLength(file: SourceFile): Violation[] {
  const lines = file.text.trimEnd().split("\n").length;
  if (lines <= LINES_MAX) return [];
  const text = `has ${lines} lines; the limit is ${LINES_MAX}`;
  return [{ path: file.path, line: LINES_MAX + 1, text }];
}
