/**
 * Parses the input of `proglog transact`: the argument of `client.transact` as JSON.
 * Field names may be in camelCase or snake_case, and a record is a string or an
 * object as in `produce --json-input`. The client validates all other fields.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { ATOMIC_WRITE_BYTES_MAX } from "../../../core/limits.ts";
import { quoteName } from "../../../core/names.ts";
import { describeType } from "../../../core/text/arguments.ts";
import { normalizeLines, readUtf8 } from "../../../core/text/text_format.ts";
import type { Transaction } from "../../../net/client/mod.ts";
import {
  exceedsElementCount,
  findDuplicateKey,
} from "../../../net/rpc/json_scanner.ts";
import { REQUEST_RECORDS_MAX } from "../../../net/rpc/wire_codec.ts";
import {
  DEEP_NESTING_MESSAGE,
  isBase64OfText,
  JSON_VALUE_HINT,
  type JsonRecordParserOptions,
  parseRecordJson,
  readJsonRecord,
  toReason,
} from "../records/record_json.ts";
import type { InputRecord } from "../records/input_schemas.ts";
import { findJsonMistake } from "../../text/json_mistakes.ts";

type Fields = Record<string, unknown>;

/** The remedy for input that exceeds a limit of transactions. */
export const SIZE_REMEDY = "split it into smaller transactions";
/** Maximum number of JSON elements. Each takes at least two bytes of a transaction. */
const ELEMENTS_MAX = ATOMIC_WRITE_BYTES_MAX / 2;

/** The other spellings of the fields of a job. The client calls a JSON value "data". */
const NEW_JOB_FIELDS = new Map([
  ["delay_ms", "delayMs"],
  ["due_ms", "dueMs"],
  ["data", "json"],
]);

/** Parses one transaction. Throws `invalid_argument` or `too_large`. */
export function parseTransaction(
  input: Uint8Array,
  options: JsonRecordParserOptions,
): Transaction {
  const fields = readObject(parseJson(input), "it", toCamelCase);
  const readParts = (name: string): Fields[] =>
    readList(fields[name], name).map((part, n) =>
      readObject(part, `${name}[${n}]`, toCamelCase)
    );
  const appends = readParts("appends");
  checkRecordCount(appends);
  const transaction: Fields = {
    ...fields,
    appends: appends.map((append, n) => {
      if (Array.isArray(append["expectKeys"])) {
        const expectKeys = append["expectKeys"].map((condition, index) =>
          readKeyCondition(
            condition,
            `appends[${n}].expectKeys[${index}]`,
            options,
          )
        );
        append = { ...append, expectKeys };
      }
      if (Array.isArray(append["newJobs"])) {
        const newJobs = append["newJobs"].map((job, index) =>
          readNewJob(job, `appends[${n}].newJobs[${index}]`, options)
        );
        append = { ...append, newJobs };
      }
      if ((append["records"] ?? null) === null) return append;
      const path = `appends[${n}].records`;
      const records = [append["records"]].flat()
        .map((record, index) =>
          readRecord(record, `${path}[${index}]`, options)
        );
      return { ...append, records };
    }),
    commits: readParts("commits"),
    jobs: readParts("jobs"),
  };
  if (!options.isBase64 && hasOnlyBase64Values(appends)) {
    options.warn(
      "the values look like base64 and are stored as written; --json-base64 decodes them",
    );
  }
  return transaction;
}

/** Counts the records and jobs before they are built. */
function checkRecordCount(appends: readonly Fields[]): void {
  const count = appends.flatMap(({ records, newJobs }) => [records, newJobs])
    .filter(Array.isArray).reduce((sum, { length }) => sum + length, 0);
  if (count > REQUEST_RECORDS_MAX) {
    throw countError(REQUEST_RECORDS_MAX, "records");
  }
}

function countError(limit: number, unit: string): ProglogError {
  return new ProglogError(
    "too_large",
    `Cannot read the transaction: it has more than ${limit} ${unit}; ${SIZE_REMEDY}`,
  );
}

function parseJson(input: Uint8Array): unknown {
  if (exceedsElementCount(input, ELEMENTS_MAX)) {
    throw countError(ELEMENTS_MAX, "JSON elements");
  }
  const decoded = readUtf8(input);
  if (!decoded.ok) throw inputError(decoded.problem);
  const text = normalizeLines(decoded.text);
  if (text.trim() === "") throw inputError("the input is empty");
  let value: unknown;
  try {
    value = parseRecordJson(text);
  } catch (cause) {
    if (cause instanceof RangeError) {
      throw inputError(DEEP_NESTING_MESSAGE, cause);
    }
    if (!(cause instanceof SyntaxError)) throw cause;
    throw inputError(explainSyntaxError(text, cause), cause);
  }
  // JSON.parse keeps the last value, which would drop a part or a condition.
  const duplicate = findDuplicateKey(input);
  if (duplicate === undefined) return value;
  throw inputError(`an object has the field ${quoteName(duplicate)} twice`);
}

function explainSyntaxError(text: string, { message }: SyntaxError): string {
  const first = findJsonMistake(text);
  if (first === undefined) {
    return `it is not one JSON object: ${message.replaceAll(/\s+/g, " ")}`;
  }
  return `line ${first.line} ${first.mistake}`;
}

function readRecord(
  value: unknown,
  path: string,
  { isBase64 = false, hasEncoder = false }: JsonRecordParserOptions,
): InputRecord {
  try {
    return readJsonRecord(value, {
      isBase64,
      hasEncoder,
      unknownFieldHint: JSON_VALUE_HINT,
    });
  } catch (cause) {
    if (!isProglogError(cause)) throw cause;
    throw inputError(`${path}: ${toReason(cause)}`, cause);
  }
}

/** Reads a job to add: a record with the optional fields "id", "delayMs", "dueMs" and "replace". */
function readNewJob(
  value: unknown,
  path: string,
  options: JsonRecordParserOptions,
): Fields {
  const { id, delayMs, dueMs, replace, ...record } = readObject(
    value,
    path,
    (name) => NEW_JOB_FIELDS.get(name) ?? name,
  );
  return { ...readRecord(record, path, options), id, delayMs, dueMs, replace };
}

/** Decodes the key of a condition in the same way as that of a record. */
function readKeyCondition(
  value: unknown,
  path: string,
  options: JsonRecordParserOptions,
): Fields {
  const { key, keyBase64, keySchemaId, keySchemaMessage, ...fields } =
    readObject(value, path, toCamelCase);
  const record = {
    key,
    ...(keyBase64 !== undefined && { key_base64: keyBase64 }),
    ...(keySchemaId !== undefined && { key_schema_id: keySchemaId }),
    ...(keySchemaMessage !== undefined &&
      { key_schema_message: keySchemaMessage }),
    value: "",
  };
  const { key: bytes, origins } = readRecord(record, path, options);
  return { ...fields, key: bytes, ...(origins && { origins }) };
}

/** Reports whether valid appends look like those of a request to the JSON API. */
function hasOnlyBase64Values(appends: readonly Fields[]): boolean {
  const records = appends.flatMap((append) => append["records"] ?? []);
  return records.length > 0 &&
    records.every((record) => isBase64OfText((record as Fields)["value"]));
}

/** Returns the fields of an object, with their names normalized by `rename`. */
function readObject(
  value: unknown,
  path: string,
  rename: (name: string) => string,
): Fields {
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw inputError(`${path} must be an object, not ${describeType(value)}`);
  }
  const fields = new Map<string, unknown>();
  for (const [written, field] of Object.entries(value)) {
    // An unknown name such as "Value" must appear unchanged in its error.
    const name = /^[a-z]/.test(written) ? rename(written) : written;
    if (fields.has(name)) {
      throw inputError(`${path} has the field ${quoteName(name)} twice`);
    }
    fields.set(name, field);
  }
  return Object.fromEntries(fields);
}

function readList(value: unknown, path: string): unknown[] {
  const list = value === undefined ? [] : value;
  if (Array.isArray(list)) return list;
  throw inputError(`${path} must be an array, not ${describeType(value)}`);
}

function toCamelCase(name: string): string {
  return name.replace(/_([a-z])/g, (_, letter: string) => letter.toUpperCase());
}

function inputError(reason: string, cause?: unknown): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot read the transaction: ${reason}`,
    { cause },
  );
}
