/**
 * The regular expression engine for untrusted patterns: re2js, a port of RE2.
 * Matching takes linear time, but callers must limit the cost of compilation.
 */
export { RE2JS, RE2JSException } from "re2js";

/** The cost of a Unicode class such as `\pL`, in instructions. */
const UNICODE_CLASS_COST = 100;
/** The cost of case-folding a range that ends outside ASCII, in instructions. */
const FOLDED_RANGE_COST = 3_000;

/**
 * Returns an upper estimate of the work of compilation, in instructions. The
 * compiler cannot be interrupted, and takes a second for some short patterns.
 */
export function estimateCompileCost(source: string): number {
  let size = source.length;
  let copies = 1;
  const repetitions = source.matchAll(/(\)|\\E)?\{(?:\d+,)?(\d+),?\}/g);
  for (const [, groupEnd, count] of repetitions) {
    if (groupEnd === undefined) size += Number(count);
    else copies *= Math.max(1, Number(count));
  }
  const classes = source.match(/\\p/gi)?.length ?? 0;
  const foldedRanges = /\(\?[msU]*i/.test(source)
    ? source.match(/-(?:\\x\{|\P{ASCII})/gu)?.length ?? 0
    : 0;
  return size * copies + classes * UNICODE_CLASS_COST +
    foldedRanges * FOLDED_RANGE_COST;
}
