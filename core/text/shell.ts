/** Quotes the values in the command lines that messages suggest. */

/** Quotes a value if a shell would not take it as one literal word. */
export function quoteForShell(text: string): string {
  return /^[\w./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
