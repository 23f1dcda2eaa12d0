/**
 * The JSON form of records, printed by `consume --json` and read by `produce
 * --json-input`. Valid UTF-8 is written as a string, and other bytes as base64
 * in a field with the suffix "_base64", so every record survives a round trip.
 */
import { Buffer } from "node:buffer";
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { JOB_ID_BYTES_MAX, PROPOSAL_BYTES_MAX } from "../../../core/limits.ts";
import { JOB_ID_HEADER } from "../../../core/log/record/job_headers.ts";
import { type NewRecord } from "../../../core/log/record/record.ts";
import { type Fields } from "../../../core/log/record/record_forms.ts";
import { toNewRecord } from "../../../core/log/record/record_input.ts";
import { quoteName } from "../../../core/names.ts";
import { type InputRecord, splitSchemaFields } from "./input_schemas.ts";
import { findJsonMistake } from "../../text/json_mistakes.ts";
import { findDuplicateKey } from "../../../net/rpc/json_scanner.ts";

export { recordToJson } from "../../text/record_to_json.ts";

const strictUtf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Configures `JsonRecordParser`. */
export interface JsonRecordParserOptions {
  /** Whether "value" and "key" are base64, as in the JSON API. */
  readonly isBase64?: boolean;
  /**
   * Called for input that is valid but probably a mistake, once for each kind
   * of mistake.
   */
  readonly warn: (message: string) => void;
  /**
   * Whether the caller passes the records to a `RecordEncoder`. Otherwise, a record that
   * names a schema is an error.
   */
  readonly hasEncoder?: boolean;
  /**
   * Called with each record and its field "partition", which only describes the record's
   * origin if a consumer printed it. It may throw to refuse the record.
   */
  readonly onRecord?: (
    record: NewRecord,
    source: { readonly partition: unknown; readonly isOrigin: boolean },
  ) => void;
}

/** A multi-line object whose closing brace has not been read yet. */
interface OpenObject {
  readonly firstLine: number;
  readonly lines: Uint8Array[];
  sizeBytes: number;
}

/**
 * Parses the lines of one input into records. A record is an object on one line,
 * or an indented object with its outer braces on lines of their own, as jq prints it.
 */
export class JsonRecordParser {
  readonly #isBase64: boolean;
  readonly #hasEncoder: boolean;
  readonly #warn: (message: string) => void;
  readonly #onRecord: JsonRecordParserOptions["onRecord"];
  #hasWarnedOfDuplicate = false;
  #openObject: OpenObject | undefined;
  #hasCheckedBase64: boolean;
  #hasWarnedOfSeconds = false;
  #hasWarnedOfJobId = false;
  #hasWarnedOfTopic = false;

  constructor(options: JsonRecordParserOptions) {
    const { isBase64 = false, hasEncoder = false, warn, onRecord } = options;
    this.#hasEncoder = hasEncoder;
    this.#onRecord = onRecord;
    this.#isBase64 = isBase64;
    this.#hasCheckedBase64 = isBase64;
    this.#warn = warn;
  }

  /**
   * The number of the line on which the current incomplete object starts;
   * undefined if there is no such object.
   */
  get incompleteObjectLine(): number | undefined {
    return this.#openObject?.firstLine;
  }

  /**
   * Parses one line, and returns the record that it completes, if any. Throws
   * `invalid_argument` with the line number if the input is invalid.
   */
  read(line: Uint8Array, lineNumber: number): InputRecord | undefined {
    if (this.#openObject === undefined) {
      if (isBlank(line)) return undefined;
      if (!isBraceLine(line, OPENING_BRACE)) {
        return this.#parse(line, { line: lineNumber, isIndented: false });
      }
      this.#openObject = { firstLine: lineNumber, lines: [], sizeBytes: 0 };
    }
    const open = this.#openObject;
    const source = { line: open.firstLine, isIndented: true };
    open.lines.push(line, NEWLINE);
    open.sizeBytes += line.length + 1;
    if (open.sizeBytes > PROPOSAL_BYTES_MAX) {
      throw inputError(source, `it is longer than ${PROPOSAL_BYTES_MAX} bytes`);
    }
    if (!isBraceLine(line, CLOSING_BRACE)) return undefined;
    const record = this.#parse(concatBytes(open.lines), source);
    this.#openObject = undefined;
    return record;
  }

  /** Throws `invalid_argument` if the input has ended inside an object. */
  end(): void {
    if (this.#openObject === undefined) return;
    const source = { line: this.#openObject.firstLine, isIndented: true };
    throw inputError(source, "the input ends before its closing brace");
  }

  #parse(json: Uint8Array, source: InputLocation): InputRecord {
    const fields = parseFields(json, source);
    try {
      const { partition, ...recordFields } = this.#omitTopic(fields);
      const record = readJsonRecord(recordFields, {
        isBase64: this.#isBase64,
        hasEncoder: this.#hasEncoder,
        unknownFieldHint: "without --json-input the whole line is the value",
      });
      this.#onRecord?.(record, {
        partition: partition ?? undefined,
        isOrigin: "offset" in fields,
      });
      this.#warnIfJobId(record, source);
      // Only the output of a consumer has an offset.
      if ("offset" in fields) this.#warnIfBase64(fields, source);
      else {
        this.#warnIfTimestampInSeconds(record, source);
        if (mayRepeatField(json, fields)) this.#warnIfDuplicate(json, source);
      }
      return record;
    } catch (cause) {
      if (!isProglogError(cause)) throw cause;
      throw inputError(source, toReason(cause), cause);
    }
  }

  /** Removes the topic that `consume` prints if it reads several. The form of kcat has its own. */
  #omitTopic(fields: Fields): Fields {
    if (!("topic" in fields && "offset" in fields) || "payload" in fields) {
      return fields;
    }
    if (!this.#hasWarnedOfTopic) {
      this.#warn(
        'the field "topic" is ignored: all records go to the same topic',
      );
    }
    this.#hasWarnedOfTopic = true;
    const { topic: _topic, ...others } = fields;
    return others;
  }

  #warnIfDuplicate(json: Uint8Array, { line }: InputLocation): void {
    const name = this.#hasWarnedOfDuplicate
      ? undefined
      : findDuplicateKey(json);
    if (name === undefined) return;
    this.#hasWarnedOfDuplicate = true;
    this.#warn(
      `line ${line} has the field ${
        quoteName(name)
      } twice; only the last one is used`,
    );
  }

  /**
   * Warns once if the input looks like records of the JSON API:
   * base64 values and no append_time_ms.
   */
  #warnIfBase64(fields: Fields, { line }: InputLocation): void {
    if (this.#hasCheckedBase64) return;
    this.#hasCheckedBase64 = true;
    if ("append_time_ms" in fields || !isBase64OfText(fields["value"])) return;
    this.#warn(
      `the value on line ${line} looks like base64 and is stored as written; --json-base64 decodes it`,
    );
  }

  #warnIfJobId({ headers = [] }: NewRecord, { line }: InputLocation): void {
    if (this.#hasWarnedOfJobId) return;
    if (!headers.some(({ name }) => name === JOB_ID_HEADER)) return;
    this.#hasWarnedOfJobId = true;
    this.#warn(
      `the header ${JOB_ID_HEADER} on line ${line} gives its record no job ID; only --job-id and --job-id-field do`,
    );
  }

  #warnIfTimestampInSeconds(
    { timestampMs = 0 }: NewRecord,
    { line }: InputLocation,
  ): void {
    const isSeconds = timestampMs >= UNIX_SECONDS_RANGE.from &&
      timestampMs < UNIX_SECONDS_RANGE.end;
    if (!isSeconds || this.#hasWarnedOfSeconds) return;
    this.#hasWarnedOfSeconds = true;
    this.#warn(
      `"timestamp_ms" on line ${line} is ${timestampMs}, a time in 1970; it may be in seconds`,
    );
  }
}

/** JSON white space: space, tab, line feed, carriage return. */
const WHITESPACE = [32, 9, 10, 13];
const NEWLINE = Uint8Array.of(10);
const OPENING_BRACE = 0x7b;
const CLOSING_BRACE = 0x7d;

/** Reports whether bytes are empty or only JSON white space. */
export function isBlank(bytes: Uint8Array): boolean {
  return bytes.every((byte) => WHITESPACE.includes(byte));
}

function isBraceLine(line: Uint8Array, brace: number): boolean {
  return line[0] === brace && isBlank(line.subarray(1));
}

/**
 * Reports whether `value` is the base64 encoding of printable text. A word such
 * as "paid" is valid base64, but does not decode to printable text.
 */
export function isBase64OfText(value: unknown): boolean {
  if (typeof value !== "string" || !/^[A-Za-z\d+/]+={0,2}$/.test(value)) {
    return false;
  }
  try {
    const bytes = Uint8Array.fromBase64(value, { lastChunkHandling: "strict" });
    return /^[\t\n\r\x20-\x7e]+$/.test(strictUtf8.decode(bytes));
  } catch {
    return false;
  }
}

/** Where an object starts in the input. */
interface InputLocation {
  readonly line: number;
  /** Whether the object spans several lines. */
  readonly isIndented: boolean;
}

function inputError(
  { line, isIndented }: InputLocation,
  reason: string,
  cause?: unknown,
): ProglogError {
  const subject = isIndented ? `the object on line ${line}` : `line ${line}`;
  // The "line" detail makes the caller suggest skipping that line, which only
  // works for a single-line object.
  const details = isIndented ? { first_line: line } : { line };
  return new ProglogError(
    "invalid_argument",
    `Cannot read ${subject}: ${reason}`,
    { details, cause },
  );
}

const COLON = 0x3a;

/** Reports whether JSON has more colons than fields. It is a fast test for duplicates. */
function mayRepeatField(json: Uint8Array, fields: Fields): boolean {
  let position = json.indexOf(COLON);
  for (const _ in fields) position = json.indexOf(COLON, position + 1);
  return position >= 0;
}

/** Returns the message of an error as a clause of another message. */
export function toReason({ message }: Error): string {
  return message.replace(/^./, (letter) => letter.toLowerCase());
}

/**
 * Converts a parsed record with the client's reader. Throws `invalid_argument`.
 */
export function readJsonRecord(
  value: unknown,
  { isBase64, hasEncoder = false, unknownFieldHint }: {
    readonly isBase64: boolean;
    readonly hasEncoder?: boolean;
    readonly unknownFieldHint: string;
  },
): InputRecord {
  const { fields, origins } = splitSchemaFields(value, { hasEncoder });
  try {
    const record = toNewRecord(fields, "", { isBase64, unknownFieldHint });
    return origins === undefined ? record : { ...record, origins };
  } catch (error) {
    throw isProglogError(error) ? addJsonHint(error) : error;
  }
}

/** How to write JSON as the value of a record. */
export const JSON_VALUE_HINT =
  'to store JSON, write it as a string or in the field "json"';

/** Adds the remedy to the error for a key or value that is not a string. */
function addJsonHint(cause: ProglogError): ProglogError {
  const [, field] = /^Invalid (key|value): expected a string or bytes, got an? /
    .exec(cause.message) ?? [];
  if (field === undefined) return cause;
  const hint = field === "key"
    ? "to store JSON, write it as a string"
    : JSON_VALUE_HINT;
  return new ProglogError(cause.code, `${cause.message}; ${hint}`, { cause });
}

/** The explanation of a `RangeError` of `parseRecordJson`. */
export const DEEP_NESTING_MESSAGE =
  "its arrays and objects are nested too deeply";

/**
 * Parses JSON that contains records. If one has the field "json" or "data", numbers that a
 * double would round, such as 64-bit IDs, keep their digits. Throws `SyntaxError`, or
 * `RangeError` if the nesting exceeds the stack.
 */
export function parseRecordJson(text: string): unknown {
  return /"(json|data)"/.test(text)
    ? parseKeepingDigits(text)
    : JSON.parse(text);
}

/** Parses JSON, and keeps the digits of each number that is not a safe integer. */
export function parseKeepingDigits(text: string): unknown {
  const { rawJSON } = JSON as JSON & { rawJSON(text: string): unknown };
  return JSON.parse(
    text,
    (_, value: unknown, context?: { source: string }) =>
      typeof value === "number" && !Number.isSafeInteger(value)
        ? rawJSON(context!.source)
        : value,
  );
}

/** Returns the job ID in a field of a JSON object, or undefined for a blank line. */
export function readIdField(
  json: Uint8Array,
  name: string,
  line: number,
): string | undefined {
  if (isBlank(json)) return undefined;
  const source = { line, isIndented: false };
  const value = parseFields(json, source, parseKeepingDigits)[name];
  // An integer keeps its digits, because rounding would merge 64-bit IDs.
  const id = typeof value === "string"
    ? value
    : JSON.stringify(value)?.match(/^-?\d+$/)?.[0];
  if (id && Buffer.byteLength(id) <= JOB_ID_BYTES_MAX) return id;
  throw inputError(
    source,
    `the field ${
      quoteName(name)
    } must be an integer or a string of 1 to ${JOB_ID_BYTES_MAX} bytes`,
  );
}

/** Parses the JSON of one record, which is an object or a string. */
function parseFields(
  json: Uint8Array,
  source: InputLocation,
  parse = parseRecordJson,
): Fields {
  let text: string;
  try {
    text = strictUtf8.decode(json);
  } catch (cause) {
    text = Buffer.from(json).toString("latin1");
    if (!KCAT_LINE.test(text)) {
      throw inputError(source, "it is not UTF-8", cause);
    }
    parse = parseBinaryKcatLine;
  }
  let value: unknown;
  try {
    value = parse(text);
  } catch (cause) {
    if (cause instanceof RangeError) {
      throw inputError(source, DEEP_NESTING_MESSAGE, cause);
    }
    if (!(cause instanceof SyntaxError)) throw cause;
    throw inputError(source, explainSyntaxError(text.trim()), cause);
  }
  if (Array.isArray(value)) throw inputError(source, ARRAY_MESSAGE);
  if (typeof value === "string") return { value };
  if (typeof value === "object" && value !== null) return value as Fields;
  throw inputError(source, "it is not a JSON object");
}

/** The start of a line of `kcat -J`. */
const KCAT_LINE = /^\{"topic":"[^"]*","partition":\d+,"offset":/;

/**
 * Parses a line of `kcat -J` that was decoded as Latin-1. kcat copies the bytes of
 * binary records into its strings, and escapes only ASCII characters.
 */
function parseBinaryKcatLine(text: string): unknown {
  return JSON.parse(text, (name, value: unknown) => {
    if (typeof value !== "string") return value;
    const bytes = Buffer.from(value, "latin1");
    // The values of headers are at the odd positions of their list.
    const isData = name === "key" || name === "payload" ||
      Number(name) % 2 === 1;
    return isData && value !== "" ? bytes : bytes.toString();
  });
}

/**
 * The range of Unix times in seconds from 2001 to 2286. Read as milliseconds,
 * these values fall in 1970.
 */
const UNIX_SECONDS_RANGE = { from: 1e9, end: 1e10 } as const;

/** Returns the likely reason why a line is not valid JSON. */
function explainSyntaxError(text: string): string {
  if (text.startsWith("[")) return ARRAY_MESSAGE;
  const found = findJsonMistake(text);
  if (found !== undefined) return `it is not JSON: it ${found.mistake}`;
  return text.startsWith("{") && !text.endsWith("}")
    ? INCOMPLETE_OBJECT_MESSAGE
    : "it is not JSON";
}

const ARRAY_MESSAGE =
  "it starts an array, but each record must be a separate object: convert it with `jq -c '.[]' FILE`";
const INCOMPLETE_OBJECT_MESSAGE =
  "it is an incomplete object: put each record on one line with `jq -c . FILE`";
