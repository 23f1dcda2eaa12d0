/**
 * Checks source files for I/O and nondeterminism in core, use of `Deno` outside
 * net/os, empty catch blocks and to-do markers.
 */
import {
  blankOutComments,
  getLineNumber,
  type SourceFile,
  type Violation,
} from "./source_text.ts";

/**
 * Globals that core must not use. It receives time, randomness and I/O as
 * arguments.
 */
const IMPURE_GLOBALS =
  /\b(Deno|Date|Temporal\s*\.\s*Now|Math\s*\.\s*random|performance|crypto|console|process|setTimeout|setInterval|setImmediate|queueMicrotask|fetch)\b(?!\s*[?]?:)/g;

/** Matches uses of the `Deno` global, which only net/os and scripts may use. */
const DENO_GLOBAL = /\bDeno\b(?!\s*[?]?:)/g;
const OS_FOLDER = "net/os/";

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
    const code = blankOutComments(file.text, { strings: "blank" });
    const isInCore = file.path.startsWith("core/");
    return [
      ...(isInCore
        ? findMatches(file, {
          source: code,
          pattern: IMPURE_GLOBALS,
          message: "uses $, which core may not",
        })
        : []),
      ...(isExemptFromDenoRule(file.path) ? [] : findMatches(file, {
        source: code,
        pattern: DENO_GLOBAL,
        message: `uses $, which only ${OS_FOLDER} may`,
      })),
      ...findMatches(file, {
        source: code,
        pattern: EMPTY_CATCH,
        message: "has an empty catch",
      }),
      ...findMatches(file, {
        source: file.text,
        pattern: PENDING_WORK_MARKER,
        message: "has a $",
      }),
    ];
  });
}

/**
 * Reports whether a file is exempt from the `Deno` rule. Core is exempt because
 * its own, stricter rule already reports such uses.
 */
function isExemptFromDenoRule(path: string): boolean {
  return path.startsWith(OS_FOLDER) || path.startsWith("scripts/") ||
    path.startsWith("core/");
}

/**
 * Returns a violation for each match of `pattern` in `source`. A "$" in
 * `message` is replaced by the matched text.
 */
function findMatches(
  file: SourceFile,
  search: { source: string; pattern: RegExp; message: string },
): Violation[] {
  return [...search.source.matchAll(search.pattern)].filter((match) =>
    !isPropertyAccess(search.source, match.index)
  )
    .map((match) => ({
      path: file.path,
      line: getLineNumber(search.source, match.index),
      message: search.message.replace("$", match[0]),
    }));
}

/**
 * Reports whether a match is a property, as in `message.process`, and not a
 * global.
 */
function isPropertyAccess(code: string, position: number): boolean {
  return /[\w)\]?]\s*\.\s*$/.test(
    code.slice(Math.max(0, position - 8), position),
  ) ||
    code[position - 1] === "#";
}
