/**
 * Format strings for `consume --format`, such as '%o %t %k %v\n'. The field
 * letters match those of kcat where possible.
 */
import { decodeUtf8 } from "../../../core/bytes/bytes.ts";
import type { RecordHeader } from "../../../core/log/record/record.ts";
import { escapeInvisible } from "../../../core/names.ts";
import { formatLocalTime } from "../../text/times.ts";
import type { Parsed } from "../../text/units.ts";

/** The fields of a record that a format can print. */
export interface FormattableRecord {
  readonly topic?: string | undefined;
  /** The partition of the record, if it was read from a topic. */
  readonly partition?: number | undefined;
  readonly offset: number;
  readonly appendTimeMs: number;
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The size of the stored value, if `value` may be its decoded form. */
  readonly storedBytes?: number;
  readonly headers: () => readonly RecordHeader[];
  /** Whether the record is a tombstone without a value. */
  readonly isTombstone?: boolean;
}

/** The text that stands for the missing value of a tombstone. */
export const TOMBSTONE_TEXT = "<tombstone>";

/** A function that renders one field of a format string. */
type FieldRenderer = (record: FormattableRecord) => Uint8Array;
/** A field or a literal of a format string. */
type Part = FieldRenderer | Uint8Array;

const utf8 = new TextEncoder();
const textField =
  (format: (record: FormattableRecord) => string): FieldRenderer => (record) =>
    utf8.encode(format(record));

const valueField: FieldRenderer = ({ value }) => value;

const FIELDS: Readonly<Record<string, FieldRenderer>> = {
  o: textField(({ offset }) => `${offset}`),
  n: textField(({ topic = "" }) => topic),
  p: textField(({ partition = 0 }) => `${partition}`),
  t: textField(({ appendTimeMs }) => formatLocalTime(appendTimeMs)),
  T: textField(({ appendTimeMs }) => `${appendTimeMs}`),
  k: ({ key }) => key,
  v: valueField,
  s: valueField,
  S: textField(({ value, storedBytes = value.length, isTombstone }) =>
    `${isTombstone ? -1 : storedBytes}`
  ),
  h: textField(({ headers }) =>
    headers().map(({ name, value }) => `${name}=${decodeUtf8(value)}`).join(
      ",",
    )
  ),
  "%": textField(() => "%"),
};

const ESCAPES: Readonly<Record<string, string>> = {
  n: "\n",
  r: "\r",
  t: "\t",
  0: "\0",
  "\\": "\\",
};

/** Converts records to output bytes. */
export interface RecordFormatter {
  /** Returns the output for one record, as chunks to be written in order. */
  format(record: FormattableRecord): Uint8Array[];
}

/** A parsed format string. */
export class RecordFormat implements RecordFormatter {
  readonly #parts: readonly Part[];

  constructor(parts: readonly Part[]) {
    this.#parts = parts;
  }

  format(record: FormattableRecord): Uint8Array[] {
    return this.#parts.map((part) =>
      part instanceof Uint8Array ? part : part(record)
    );
  }

  /**
   * Returns the format for a terminal. It escapes the fields, but not the literals. Only
   * a value keeps its newlines, so that a key or header cannot look like another record.
   */
  toSafe(): RecordFormat {
    return new RecordFormat(
      this.#parts.map((part) => {
        if (part instanceof Uint8Array) return part;
        return part === valueField
          ? textField(({ value }) => toSafeText(value))
          : textField((record) => escapeInvisible(decodeUtf8(part(record))));
      }),
    );
  }
}

/** Decodes UTF-8, and escapes all control characters except newline and tab. */
export function toSafeText(bytes: Uint8Array): string {
  return decodeUtf8(bytes).replace(/[^\n\t]+/g, escapeInvisible);
}

/** Parses a format string. Fails on an unknown field. */
export function parseFormat(format: string): Parsed<RecordFormat> {
  const parts: Part[] = [];
  for (const token of format.match(/%.|[^%]+|%$/gsu) ?? []) {
    if (!token.startsWith("%")) {
      parts.push(utf8.encode(unescapeText(token)));
      continue;
    }
    const field = FIELDS[token.slice(1)];
    if (field === undefined) {
      return {
        ok: false,
        message:
          `Unknown field "${token}": use %n topic, %o offset, %p partition, %t or %T time, %k key, %v value, %S value size, %h headers, or %%`,
      };
    }
    parts.push(field);
  }
  return { ok: true, value: new RecordFormat(parts) };
}

/**
 * Replaces the escape sequences \n, \r, \t, \0 and \\ with the characters they
 * stand for.
 */
export function unescapeText(text: string): string {
  return text.replace(
    /\\([nrt0\\])/g,
    (_, letter: string) => ESCAPES[letter] ?? "",
  );
}
