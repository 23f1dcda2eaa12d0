/**
 * The options of `proglog produce` that determine the contents of records
 * (keys, headers, delays, files and delimiters), and the conversion of an input
 * line to a record.
 */
import { Command, type OptionsOf } from "../../options/commander.ts";
import { equalBytes } from "../../../core/bytes/bytes.ts";
import { withNotBefore } from "../../../core/log/record/job_headers.ts";
import type {
  NewRecord,
  RecordHeader,
} from "../../../core/log/record/record.ts";
import { parseIsoTime } from "../../../core/text/iso_time.ts";
import type { RecordBuilder } from "../../../net/client/mod.ts";
import type { Line } from "./line_splitter.ts";
import {
  commandLineOnly,
  repeatableOption,
  valueOption,
} from "../../options/options.ts";
import { printNotice } from "../../terminal/output.ts";
import { unescapeText } from "./record_format.ts";
import type { InputRecord } from "./input_schemas.ts";
import type { InputSubject, RecordEncoder } from "./record_encoder.ts";
import { isBlank, type JsonRecordParser } from "./record_json.ts";
import { type Parsed, parseDurationMs } from "../../text/units.ts";

const utf8 = new TextEncoder();

/** Declares the options that determine the contents of records. */
export function recordOptions() {
  return new Command()
    .option(
      "-k, --key <text>",
      "key for every record, also in place of the key of a JSON record",
    )
    .addOption(
      repeatableOption(
        "--header <name=value>",
        "header for every record; a JSON record keeps its headers of other names",
        parseHeader,
      ),
    )
    .addOption(
      valueOption(
        "--delay <duration>",
        "delay before workers receive the records (see proglog work)",
        parseDurationMs,
      ).conflicts(["jsonInput", "jsonBase64"]),
    )
    .addOption(
      commandLineOnly(
        valueOption(
          "--due <time>",
          "like --delay, but until an ISO 8601 time with a zone, such as 2030-01-31T08:00Z; a time in the past is due now",
          parseDueTime,
        ).conflicts(["delay", "jsonInput", "jsonBase64"]),
      ),
    )
    .addOption(
      repeatableOption(
        "--file <path>",
        "append the contents of this file as one record",
        (path) => ({ ok: true, value: path }),
      ),
    )
    .addOption(
      valueOption(
        "--key-separator <text>",
        "split each line at this text into key and value; quotes and spaces are kept",
        parseKeySeparator,
      ).conflicts(["key", "jsonInput", "jsonBase64"]),
    )
    .addOption(
      valueOption(
        "--delimiter <text>",
        "record delimiter on stdin, such as \\0; all other bytes are kept (default: \\n or \\r\\n for text)",
        parseSeparator,
      ),
    );
}

/** The fields that --key, --header, --delay and --due set on every record. */
export type CommonFields = Pick<NewRecord, "key" | "headers">;

/** Describes how an input line is converted to a record. */
export interface LineFormat {
  /** The fields to set on every record. */
  readonly common: CommonFields | undefined;
  readonly keySeparator: KeySeparator | undefined;
  /** The parser for JSON input; undefined if each line is a plain value. */
  readonly json: JsonRecordParser | undefined;
  /** The encoder of keys and values, if there is a schema registry. */
  readonly encoder?: RecordEncoder | undefined;
}

/**
 * Converts a line to a record and adds it to `builder`. A JSON line that does
 * not complete an object adds nothing. If the line names a schema that must be fetched,
 * it returns a promise of the record, which the caller must add.
 */
export function addLine(
  builder: RecordBuilder,
  line: Line & { readonly number: number },
  format: LineFormat,
): void | Promise<NewRecord> {
  const { common, keySeparator, json, encoder } = format;
  if (
    encoder === undefined && json === undefined && keySeparator === undefined &&
    common === undefined
  ) {
    return builder.addValue(line.bytes, line);
  }
  const subject = describeLine(line.number, json);
  const record = parseLine(line, format);
  if (record === undefined) return;
  const encoded = encoder?.encodeConfirmed(record, subject) ?? record;
  if (encoded instanceof Promise) return encoded;
  builder.add(encoded);
}

/** Names the record that a line may complete. Call it before the line is parsed. */
export function describeLine(
  number: number,
  json: JsonRecordParser | undefined,
): InputSubject {
  const firstLine = json?.incompleteObjectLine;
  if (firstLine !== undefined) return `the object on line ${firstLine}`;
  return number === 0 ? "the line" : number;
}

/**
 * Converts a line to a record that is not encoded yet. Returns undefined for a JSON line
 * that completes no object, and for a blank line if values have a schema.
 */
export function parseLine(
  { bytes, start, end, number }: Line & { readonly number: number },
  { common, keySeparator, json, encoder }: LineFormat,
): InputRecord | undefined {
  const value = bytes.subarray(start, end);
  if (json === undefined && encoder?.encodesValues && isBlank(value)) {
    return undefined;
  }
  const record = json !== undefined
    ? json.read(value, number)
    : keySeparator !== undefined
    ? keySeparator.split(value, number)
    : { value };
  return record && withCommonFields(record, common);
}

/** Sets the fields that options give every record. */
export function withCommonFields(
  record: InputRecord,
  common: CommonFields | undefined,
): InputRecord {
  if (common === undefined) return record;
  // The schema of a key that was replaced does not apply to the new one.
  const origins = record.origins && common.key &&
    { origins: { value: record.origins.value } };
  const result = { ...record, ...common, ...origins };
  if (!record.headers?.length || common.headers === undefined) return result;
  const added = common.headers;
  const kept = record.headers.filter(({ name }) =>
    !added.some((header) => header.name === name)
  );
  return { ...result, headers: [...kept, ...added] };
}

/**
 * Returns the fields to set on every record, or undefined if there are none.
 */
export function toCommonFields(
  options: OptionsOf<typeof recordOptions>,
): CommonFields | undefined {
  const { key, header: headers, delay, due } = options;
  const common = {
    ...(key !== undefined ? { key: utf8.encode(key) } : {}),
    ...(headers !== undefined ? { headers } : {}),
  };
  if (due !== undefined) {
    return { ...common, headers: withNotBefore(headers ?? [], due) };
  }
  if (delay !== undefined) return withDelay(common, delay);
  return key === undefined && headers === undefined ? undefined : common;
}

/**
 * Returns `common` with the header for --delay added. `headers` is a getter, so
 * that each record's delay starts when the record is read.
 */
function withDelay(common: CommonFields, delayMs: number): CommonFields {
  return {
    ...common,
    get headers() {
      return withNotBefore(common.headers ?? [], Date.now() + delayMs);
    },
  };
}

/** Parses a time to milliseconds since the epoch. Without a zone, it would be ambiguous. */
function parseDueTime(text: string): Parsed<number> {
  const time = parseIsoTime(text);
  if (time?.hasZone) {
    return { ok: true, value: Math.max(Math.ceil(time.timeMs), 0) };
  }
  return {
    ok: false,
    message:
      `Invalid time "${text}": use ISO 8601 with a zone, such as 2030-01-31T08:00Z or 2030-01-31T09:00+01:00`,
  };
}

function parseHeader(text: string): Parsed<RecordHeader> {
  const index = text.indexOf("=");
  if (index > 0) {
    const value = utf8.encode(text.slice(index + 1));
    return { ok: true, value: { name: text.slice(0, index), value } };
  }
  return { ok: false, message: `Invalid header "${text}": use name=value` };
}

/** Parses a non-empty byte string that may contain backslash escapes. */
function parseSeparator(text: string): Parsed<Uint8Array> {
  const value = utf8.encode(unescapeText(text));
  return value.length > 0
    ? { ok: true, value }
    : { ok: false, message: "The value must not be empty" };
}

function parseKeySeparator(text: string): Parsed<KeySeparator> {
  const parsed = parseSeparator(text);
  return parsed.ok
    ? { ok: true, value: new KeySeparator(text, parsed.value) }
    : parsed;
}

/** The value of --key-separator. It warns about the first line that has no key. */
class KeySeparator {
  readonly #text: string;
  readonly #bytes: Uint8Array;
  #hasWarned = false;

  constructor(text: string, bytes: Uint8Array) {
    this.#text = text;
    this.#bytes = bytes;
  }

  /** Converts a line to a record. `lineNumber` is 0 if it is unknown. */
  split(line: Uint8Array, lineNumber: number): NewRecord {
    const record = splitKeyAndValue(this.#bytes, line);
    if (record.key?.length || this.#hasWarned) return record;
    this.#hasWarned = true;
    const subject = lineNumber === 0 ? "a line" : `line ${lineNumber}`;
    const problem = record.key === undefined ? "lacks" : "starts with";
    printNotice(
      `${subject} ${problem} the key separator "${this.#text}": all such lines become records without a key`,
    );
    return record;
  }

  /** Returns the separator as the user wrote it, for `proglog config show`. */
  toJSON(): string {
    return this.#text;
  }
}

/**
 * Splits a line into key and value at the first separator. Without a separator,
 * the whole line is the value.
 */
function splitKeyAndValue(separator: Uint8Array, line: Uint8Array): NewRecord {
  const [firstByte = 0] = separator;
  let index = line.indexOf(firstByte);
  while (index >= 0) {
    const end = index + separator.length;
    if (equalBytes(line.subarray(index, end), separator)) {
      return { key: line.subarray(0, index), value: line.subarray(end) };
    }
    index = line.indexOf(firstByte, index + 1);
  }
  return { value: line };
}
