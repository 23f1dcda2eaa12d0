/**
 * Regular expression helpers that find imports in TypeScript source and blank
 * out comments and strings, preserving line numbers. They are accurate enough
 * for the source checks, but are not a parser.
 */

/**
 * A source file. Its path is relative to the repository and uses forward
 * slashes.
 */
export interface SourceFile {
  readonly path: string;
  readonly text: string;
}

/** A violation of a source rule, and its location. */
export interface Violation {
  readonly path: string;
  /** The line number, starting at 1. */
  readonly line: number;
  readonly message: string;
}

/** An import or re-export in a source file. */
export interface Import {
  readonly specifier: string;
  /**
   * Whether it is an `import type` or `export type`, which is erased at run
   * time.
   */
  readonly typeOnly: boolean;
  /** The line number, starting at 1. */
  readonly line: number;
}

/**
 * Returns the static imports, the re-exports, and the dynamic imports of string
 * literals.
 */
export function findImports(source: string): Import[] {
  const text = blankOutComments(source, { strings: "keep" });
  const pattern =
    /(?:^|[\n;}])\s*(?:import|export)\b[^;"'`()]*?\bfrom\s*["']([^"']+)["']|(?:^|[\n;}])\s*import\s*["']([^"']+)["']|\bimport\s*\(\s*["']([^"']+)["']/g;
  return [...text.matchAll(pattern)].map((match) => ({
    specifier: match[1] ?? match[2] ?? match[3] ?? "",
    typeOnly: /^[\s;}]*(import|export)\s+type\b/.test(match[0]),
    line: getLineNumber(text, match.index + match[0].length),
  }));
}

/** Returns the line number of a position in the text, starting at 1. */
export function getLineNumber(text: string, position: number): number {
  return text.slice(0, position).split("\n").length;
}

/**
 * Replaces comments, and optionally string and regular expression literals,
 * with spaces.
 */
export function blankOutComments(
  source: string,
  options: { strings: "keep" | "blank" },
): string {
  const tokenPattern =
    /\/\/[^\n]*|\/\*[\s\S]*?\*\/|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'|`(?:\\[\s\S]|[^`\\])*`|(?<=[(,=:[!&|?{;\n]\s*)\/(?![/*])(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\\n[])+\/[a-z]*/g;
  return source.replace(tokenPattern, (matchedText) => {
    const isComment = matchedText.startsWith("//") ||
      matchedText.startsWith("/*");
    if (!isComment && options.strings === "keep") return matchedText;
    return matchedText.replace(/[^\n]/g, " ");
  });
}
