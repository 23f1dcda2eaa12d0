/**
 * Converts the record shapes that the client and the CLI accept to `NewRecord`. A
 * field that is neither a string nor bytes is rejected, because it would
 * otherwise be stored as zeros or as an empty value.
 */
import {
  type Bytes,
  describeType,
  invalidArgumentError,
  invalidBytesError,
  text,
  tryToBytes,
  type WholeNumber,
  wholeNumber,
} from "../../text/arguments.ts";
import { toJson } from "../../text/exact_json.ts";
import { ProglogError } from "../../errors.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import {
  type NewRecord,
  normalizeHeader,
  type RecordHeader,
  TOMBSTONE_FLAG,
} from "./record.ts";
import {
  type Fields,
  isBitSet,
  isPresent,
  type RecordReadOptions,
  toTimestamp,
  translateHeader,
  translateRecord,
} from "./record_forms.ts";

/** A name-value pair attached to a record. Names may repeat. */
export interface HeaderFields {
  /** The header name. */
  readonly name: string;
  /** The header value, which may be empty. */
  readonly value: Bytes;
  /**
   * Whether the empty `value` stands for a null value, as Kafka clients see it.
   * It is ignored if `value` is not empty.
   */
  readonly isNull?: boolean | undefined;
}

/** A record to append, with its optional fields. */
export interface RecordFields {
  /** The payload, which may be empty. */
  readonly value: Bytes;
  /** An optional key. The log stores it without interpreting it. */
  readonly key?: Bytes;
  /** The headers. Their order is preserved. */
  readonly headers?: readonly HeaderFields[];
  /**
   * A timestamp set by the producer, in milliseconds since the epoch; 0 means
   * none. It is negative before 1970, and cannot be -1.
   */
  readonly timestampMs?: WholeNumber;
  /**
   * The `type` field of `log.v1.Record`, kept for compatibility. It is 0 for
   * client records.
   */
  readonly type?: number;
}

/** Headers as an object from names to values. Undefined values are omitted. */
export type HeaderMap = Readonly<Record<string, Bytes | undefined>>;

/** A record whose headers are an object instead of a list. */
export interface RecordWithHeaderMap extends Omit<RecordFields, "headers"> {
  /** The headers, in the order of the object's properties. */
  readonly headers: HeaderMap;
}

/**
 * A record to append: either a bare value, or an object with a value and
 * optional key, headers and timestamp.
 */
export type RecordInput =
  | Bytes
  | RecordFields
  | RecordWithHeaderMap
  | JsonRecord
  | TombstoneRecord;

/**
 * A record that deletes its key from a compacted log. It differs from a record
 * with an empty value.
 */
export interface TombstoneRecord
  extends Omit<RecordFields, "value" | "headers"> {
  /** Marks the record as a tombstone. */
  readonly tombstone: true;
  /** The headers, as a list or as an object. */
  readonly headers?: readonly HeaderFields[] | HeaderMap;
}

/** A record whose value is the JSON text of `json`. */
export interface JsonRecord extends Omit<RecordFields, "value" | "headers"> {
  /** Any value that JSON can represent. A Promise, a Map or NaN in it is an error. */
  readonly json: unknown;
  /** The headers, as a list or as an object. */
  readonly headers?: readonly HeaderFields[] | HeaderMap;
}

const DEFAULT_OPTIONS: RecordReadOptions = {};

/**
 * Converts one record in any form. A null field counts as absent. `prefix` is
 * prepended to field names in errors, as in "records[3].". Throws `invalid_argument`.
 */
export function toNewRecord(
  input: unknown,
  prefix = "",
  options: RecordReadOptions = DEFAULT_OPTIONS,
): NewRecord {
  const bareValue = tryToBytes(input);
  if (bareValue !== undefined) {
    return options.isBase64
      ? toNewRecord({ value: input }, prefix, options)
      : { value: bareValue };
  }
  if (typeof input !== "object" || input === null || Array.isArray(input)) {
    throw invalidBytesError(input, `${prefix}value`);
  }
  const fields: UncheckedFields = translateRecord(
    input as Fields,
    prefix,
    options,
  );
  const flags = toFlags(fields);
  const value = fields.value ?? findOtherValue(fields, prefix);
  const key = fields.key ?? undefined;
  const headers = fields.headers ?? undefined;
  const timestampMs = fields.timestampMs ?? undefined;
  const type = fields.type ?? undefined;
  return {
    value: tryToBytes(value) ?? refuseValue(value, prefix),
    ...(key === undefined ? {} : { key: fieldToBytes(key, prefix, "key") }),
    ...(headers === undefined
      ? {}
      : { headers: toHeaders(headers, `${prefix}headers`, options) }),
    ...(timestampMs === undefined
      ? {}
      : { timestampMs: toTimestamp(timestampMs, `${prefix}timestampMs`) }),
    ...(type === undefined ? {} : { type: wholeNumber(type, `${prefix}type`) }),
    ...(flags === 0 ? {} : { flags }),
  };
}

/** Throws the error for a field "value" that is neither a string nor bytes. */
function refuseValue(value: unknown, prefix: string): never {
  const error = invalidBytesError(value, `${prefix}value`);
  if (!Array.isArray(value) && describeType(value) !== "an object") throw error;
  const { code, message, details } = error;
  const remedy = 'to store it as JSON, use "json" instead of "value"';
  throw new ProglogError(code, `${message}; ${remedy}`, { details });
}

type UncheckedFields = Partial<
  Record<keyof RecordFields | "json" | "tombstone" | "flags", unknown>
>;

/** Returns the value of a record whose field "value" is absent or null. */
function findOtherValue(fields: UncheckedFields, prefix: string): Bytes {
  const hasValue = "value" in fields;
  if ("json" in fields && !hasValue) {
    return toJson(fields.json, `${prefix}json`);
  }
  if (fields.tombstone === true) return EMPTY_BYTES;
  // A null value alone does not delete a key: jq prints null for a misspelled field.
  if (fields.value === null && fields.key) {
    throw invalidArgumentError(`${prefix}value`, {
      actual: "null",
      expected: "a string or bytes (tombstone: true deletes the key)",
    });
  }
  if (hasValue) throw invalidBytesError(fields.value, `${prefix}value`);
  if (describeType(fields) !== "an object") {
    throw invalidBytesError(fields, `${prefix}value`);
  }
  throw invalidArgumentError(`${prefix}value`, {
    actual: "an object without it",
    expected: 'a string or bytes, or the field "json" or "tombstone"',
  });
}

/**
 * Returns the flags of a record, so that a consumed record can be produced again.
 */
function toFlags({ flags, tombstone }: UncheckedFields): number {
  const bits = isBitSet(flags) ? flags : 0;
  if (typeof tombstone !== "boolean") return bits;
  return (tombstone ? bits | TOMBSTONE_FLAG : bits & ~TOMBSTONE_FLAG) >>> 0;
}

/**
 * Converts a field to bytes. The field name is built only on failure, because
 * this runs for every record.
 */
function fieldToBytes(
  value: unknown,
  prefix: string,
  name: string,
): Uint8Array {
  const converted = tryToBytes(value);
  if (converted !== undefined) return converted;
  throw invalidBytesError(value, `${prefix}${name}`);
}

/** Converts a list of headers or a `HeaderMap`. Throws `invalid_argument`. */
export function toHeaders(
  headers: unknown,
  argument: string,
  options: RecordReadOptions = DEFAULT_OPTIONS,
): RecordHeader[] {
  if (isHeaderMap(headers)) {
    return Object.entries(headers)
      .filter(([, value]) => isPresent(value))
      .map(([name, value]) => ({
        name,
        value: fieldToBytes(
          translateHeader({ value }, `${argument}.`, options)["value"],
          `${argument}.`,
          name,
        ),
      }));
  }
  if (!Array.isArray(headers)) {
    throw invalidArgumentError(argument, {
      actual: describeType(headers),
      expected:
        "an array of { name, value }, or an object that maps names to values",
    });
  }
  return headers.map((header: unknown, index) => {
    const prefix = `${argument}[${index}].`;
    const input = typeof header === "object" ? header ?? {} : {};
    const fields = translateHeader(input as Fields, prefix, options);
    const { name, value, isNull } = fields;
    const isEmpty = value === null || !("value" in fields);
    return normalizeHeader({
      name: text(name, `${prefix}name`),
      value: isEmpty ? EMPTY_BYTES : fieldToBytes(value, prefix, "value"),
      isNull: isNull === true,
    });
  });
}

/**
 * Reports whether `value` is a `HeaderMap`. A Map is not, because its entries
 * are not properties, and `{ name, value }` is taken to be a header that is
 * missing its enclosing array.
 */
function isHeaderMap(value: unknown): value is object {
  return Object.prototype.toString.call(value) === "[object Object]" &&
    !(Symbol.iterator in Object(value)) &&
    Object.keys(Object(value)).sort().join() !== "name,value";
}

/** Converts a record or an array of records. Throws `invalid_argument`. */
export function toNewRecords(
  input: RecordInput | readonly RecordInput[],
  options: RecordReadOptions = DEFAULT_OPTIONS,
): NewRecord[] {
  if (!Array.isArray(input)) return [toNewRecord(input, "", options)];
  const records: NewRecord[] = [];
  try {
    for (const item of input) records.push(toNewRecord(item, "", options));
    return records;
  } catch {
    // Convert the invalid record again, to throw an error with its index. This
    // keeps string building off the successful path.
    const index = records.length;
    return [toNewRecord(input[index], `records[${index}].`, options)];
  }
}
