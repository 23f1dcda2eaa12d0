/**
 * A lenient CSV parser for the policy and token files, which people edit by
 * hand or in spreadsheets. It accepts quoted fields, trailing empty columns,
 * and semicolons or tabs as delimiters.
 *
 * Each line chooses its own delimiter, and a malformed line does not affect the next.
 * `csv-parse` does neither, so it could replace only `splitQuotedFields`.
 */

/** A line that is neither empty nor a comment. */
export interface CsvLine {
  /** The line number, starting at 1. */
  readonly number: number;
  /**
   * The trimmed fields; undefined if the line has a misplaced or unclosed
   * quote.
   */
  readonly fields: readonly string[] | undefined;
}

const DELIMITER = /[,;\t]/;
const QUOTED_FIELD = /"(?:[^"]|"")*"/g;
/**
 * The patterns that match a quoted or bare field and its terminator, by
 * delimiter.
 */
const FIELD_PATTERNS: Readonly<Record<string, RegExp>> = {
  ",": /\s*(?:"((?:[^"]|"")*)"|([^",]*))\s*(,|$)/y,
  ";": /\s*(?:"((?:[^"]|"")*)"|([^";]*))\s*(;|$)/y,
  "\t": / *(?:"((?:[^"]|"")*)"|([^"\t]*)) *(\t|$)/y,
};

/**
 * Matches a comment, or the "sep=" line with which spreadsheets declare the
 * delimiter.
 */
const COMMENT = /^(#|sep=.$)/i;

/** Parses CSV text, skipping empty lines and comments. */
export function parseCsv(text: string): CsvLine[] {
  return text.split("\n").flatMap((line, index) => {
    const content = line.trim();
    const fields = COMMENT.test(content) ? [] : splitFields(content);
    const isBlankOrComment = fields?.length === 0 ||
      fields?.[0]?.startsWith("#");
    return isBlankOrComment ? [] : [{ number: index + 1, fields }];
  });
}

/**
 * Splits a line into fields. It drops trailing empty fields, which spreadsheets
 * add to pad rows to equal width.
 */
function splitFields(line: string): readonly string[] | undefined {
  // Fast path for lines without quotes: a policy can have a line per device.
  const hasQuotes = line.includes('"');
  const unquotedText = hasQuotes ? line.replace(QUOTED_FIELD, "") : line;
  const delimiter = DELIMITER.exec(unquotedText)?.[0] ?? ",";
  const paddedFields = hasQuotes
    ? splitQuotedFields(line, FIELD_PATTERNS[delimiter]!)
    : line.split(delimiter).map((field) => field.trim());
  if (paddedFields === undefined) return undefined;
  const lastNonEmptyIndex = paddedFields.findLastIndex((field) => field !== "");
  const fields = paddedFields.slice(0, lastNonEmptyIndex + 1);
  const [firstField = ""] = fields;
  // A spreadsheet that expects another delimiter saves the whole line as one
  // quoted field.
  const isNestedLine = fields.length === 1 && DELIMITER.test(firstField);
  return isNestedLine ? splitFields(firstField) : fields;
}

function splitQuotedFields(
  line: string,
  pattern: RegExp,
): string[] | undefined {
  const fields: string[] = [];
  pattern.lastIndex = 0;
  for (;;) {
    const match = pattern.exec(line);
    if (match === null) return undefined;
    const [, quoted, bare = "", terminator] = match;
    fields.push((quoted?.replaceAll('""', '"') ?? bare).trim());
    if (terminator === "") return fields;
  }
}

/** Formats fields as a line, quoting them where necessary. */
export function formatCsvLine(fields: readonly string[]): string {
  return fields.map((field) =>
    DELIMITER.test(field) || field.includes('"')
      ? `"${field.replaceAll('"', '""')}"`
      : field
  ).join(", ");
}
