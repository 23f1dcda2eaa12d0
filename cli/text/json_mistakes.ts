/** Finds the likely reason why a text is not valid JSON. */

/** Common mistakes in JSON, each with a pattern that matches it outside of strings. */
const SYNTAX_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/['‘’“”]/, "has a quotation mark other than the plain double quote"],
  [/\/[/*]|#/, "has a comment, which JSON does not allow"],
  [/,\s*[\]}]|\},$/, "has a trailing comma, which JSON does not allow"],
  [/```/, "has a Markdown fence; remove it"],
  [
    /\b(NaN|Infinity|None|undefined)\b/,
    "has NaN, Infinity, None or undefined, which JSON does not allow",
  ],
  [/\u00a0/, "has a no-break space; replace it with a space"],
  [
    /\}\r\{/,
    "has objects that are separated by a carriage return; use newlines",
  ],
];

/** Returns the first common mistake, as a predicate such as "has a comment", and its line. */
export function findJsonMistake(
  text: string,
): { readonly line: number; readonly mistake: string } | undefined {
  const structure = text.replaceAll(/\\./g, "").replaceAll(/"[^"\n]*"?/g, '""');
  const [first] = SYNTAX_MISTAKES
    .map(([pattern, mistake]) => ({
      index: structure.search(pattern),
      mistake,
    }))
    .filter(({ index }) => index >= 0)
    .sort((a, b) => a.index - b.index);
  return first &&
    {
      line: structure.slice(0, first.index).split("\n").length,
      mistake: first.mistake,
    };
}
