/**
 * Extracts fenced code blocks from Markdown pages. The info string holds the
 * language and, optionally, a name by which tests find the block, as in "js
 * read.mjs".
 */
import { readFile } from "node:fs/promises";
import { join, resolve } from "node:path";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");

/** A fenced code block. */
export interface CodeBlock {
  /** The language; empty for diagrams and program output. */
  readonly language: string;
  readonly name: string;
  readonly code: string;
  /** The line number of the opening fence, starting at 1. */
  readonly line: number;
}

/**
 * Returns the code blocks of `page`, a path relative to the repository root.
 */
export async function readCodeBlocks(page: string): Promise<CodeBlock[]> {
  const text = await readFile(resolve(ROOT, page), "utf8");
  return [...text.matchAll(/^```(\S*) ?(.*)\n([^]*?)^```$/gm)].map(
    ({ index, 1: language = "", 2: name = "", 3: code = "" }) => ({
      language,
      name,
      code,
      line: text.slice(0, index).split("\n").length,
    }),
  );
}
