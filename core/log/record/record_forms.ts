/**
 * Translates the JSON forms of a record, as `consume --json` and `kcat -J` print them,
 * to the fields of the client's form, and refuses a field that would have no effect.
 * record_input.ts validates the result.
 */
import { ProglogError } from "../../errors.ts";
import { quoteName } from "../../names.ts";
import {
  describeType,
  flag,
  invalidArgumentError,
  wholeNumber,
} from "../../text/arguments.ts";
import { findIntendedName } from "../../text/closest_match.ts";
import { FLAG_FIELDS, TIMESTAMP_MIN_MS } from "./record.ts";

/** The unchecked fields of a record or a header. */
export type Fields = Record<string, unknown>;

/** The options of the reader of records. */
export interface RecordReadOptions {
  /** Whether the strings in "key" and "value" are base64. */
  readonly isBase64?: boolean;
  /** Advice for the error about an unknown field of a record. */
  readonly unknownFieldHint?: string;
}

/** A function that converts a field and stores it in `target`. Throws `invalid_argument`. */
type Translation = (target: Fields, value: unknown, name: string) => void;

/** The fields that a record or a header can have. */
interface Form {
  /** The fields that need no translation. */
  readonly plain: ReadonlySet<string>;
  readonly translations: ReadonlyMap<string, Translation>;
  /** The fields that errors list. */
  readonly main: readonly string[];
}

const RECORD_FORM: Form = {
  plain: new Set([
    "value",
    "json",
    "key",
    "headers",
    "timestampMs",
    "type",
    "flags",
    "tombstone",
    // The position of a consumed record is not stored.
    "offset",
    "appendTimeMs",
    "append_time_ms",
  ]),
  translations: inBothCases([
    ["value_base64", storeAs("value", decodeBase64)],
    ["key_base64", storeAs("key", decodeBase64)],
    ["timestamp_ms", storeAs("timestampMs", toTimestamp)],
    ...Object.entries(FLAG_FIELDS).map(([name, bit]) =>
      [name, storeFlag(bit)] as const
    ),
  ]),
  main: [
    "value",
    "value_base64",
    "json",
    "key",
    "key_base64",
    "headers",
    "timestamp_ms",
    "tombstone",
  ],
};

const HEADER_FORM: Form = {
  plain: new Set(["name", "value", "isNull"]),
  translations: inBothCases([
    ["value_base64", storeAs("value", decodeBase64)],
    ["is_null", storeAs("isNull", flag)],
  ]),
  main: ["name", "value", "value_base64", "is_null"],
};

/**
 * The other fields of a record or a job that a read has returned. They describe its
 * delivery, and are accepted only beside its "offset".
 */
const DELIVERY_FIELDS: ReadonlySet<string> = new Set([
  ...["topic", "partition", "ack", "key_schema_error", "value_schema_error"],
  ...["id", "data", "attempt", "redelivered", "signal"],
  ...["done", "retry", "postpone", "dead", "release"],
]);

const JSON_HINT =
  'to store an object, pass it as the field "json"; options such as "topic" belong to the call';

const KCAT_FIELDS = [
  "topic",
  "partition",
  "offset",
  "tstype",
  "ts",
  "broker",
  "headers",
  "key",
  "payload",
];

/** Returns the fields of a record in the client's form. It does not change `input`. */
export function translateRecord(
  input: Fields,
  prefix: string,
  options: RecordReadOptions,
): Fields {
  const isKcat = "payload" in input &&
    Object.keys(input).every((name) => KCAT_FIELDS.includes(name));
  const fields = translate(
    isKcat ? fromKcat(input) : input,
    RECORD_FORM,
    prefix,
    options,
  );
  checkFields(fields, prefix);
  return fields;
}

/** Returns the fields of a header in the client's form. It does not change `input`. */
export function translateHeader(
  input: Fields,
  prefix: string,
  options: RecordReadOptions,
): Fields {
  return translate(input, HEADER_FORM, prefix, options);
}

/** Returns `input` itself if it needs no translation, which is the common case. */
function translate(
  input: Fields,
  form: Form,
  prefix: string,
  { isBase64, unknownFieldHint = JSON_HINT }: RecordReadOptions,
): Fields {
  let fields = input;
  if (isBase64) {
    for (const name of ["key", "value"]) {
      if (typeof input[name] !== "string") continue;
      fields = { ...fields, [name]: decodeBase64(input[name], prefix + name) };
    }
  }
  for (const name in input) {
    if (form.plain.has(name)) continue;
    const translation = form.translations.get(name);
    if (translation === undefined) {
      const isRecord = form === RECORD_FORM;
      if (isRecord && DELIVERY_FIELDS.has(name) && "offset" in input) continue;
      const hint = isRecord ? `; ${unknownFieldHint}` : "";
      throw unknownFieldError(name, form, { prefix, hint });
    } else if (isPresent(input[name])) {
      if (fields === input) fields = copyFields(input, form.plain);
      translation(fields, input[name], prefix + name);
    }
  }
  return fields;
}

/** Copies the named fields. Unlike a spread, it includes the getters of a class. */
function copyFields(input: Fields, names: Iterable<string>): Fields {
  const copy: Fields = {};
  for (const name of names) if (name in input) copy[name] = input[name];
  return copy;
}

/** Throws `invalid_argument` if a known field could have no effect. */
function checkFields(
  { value, json, tombstone, flags }: Fields,
  prefix: string,
): void {
  if (isPresent(json) && isPresent(value)) {
    throw invalidArgumentError(`${prefix}json`, {
      actual: "both",
      expected: '"value" or "json"',
    });
  }
  if (isPresent(tombstone)) flag(tombstone, `${prefix}tombstone`);
  if (isPresent(flags) && !isBitSet(flags)) {
    throw invalidArgumentError(`${prefix}flags`, {
      actual: describeType(flags),
      expected: "the flags of a consumed record",
    });
  }
}

/** Converts a timestamp, which is negative before 1970. Throws `invalid_argument`. */
export function toTimestamp(value: unknown, name: string): number {
  const isNumeric = typeof value === "number" || typeof value === "bigint" ||
    (typeof value === "string" && /^-\d+$/.test(value));
  const timeMs = isNumeric ? Number(value) : NaN;
  if (!(timeMs < 0)) return wholeNumber(value, name);
  // Kafka clients would read -1 as the absence of a timestamp.
  if (Number.isInteger(timeMs) && timeMs >= TIMESTAMP_MIN_MS && timeMs !== -1) {
    return timeMs;
  }
  throw invalidArgumentError(name, {
    actual: `${value}`,
    expected: `a whole number of at least ${TIMESTAMP_MIN_MS}, other than -1`,
  });
}

/** Reports whether a value is an unsigned 32-bit integer. */
export function isBitSet(value: unknown): value is number {
  return typeof value === "number" && value >>> 0 === value;
}

function unknownFieldError(
  name: string,
  { main }: Form,
  { prefix, hint }: { readonly prefix: string; readonly hint: string },
): ProglogError {
  const suggestion = findIntendedName(name, main);
  const advice = suggestion === undefined
    ? `the fields are ${main.join(", ")}${hint}`
    : `did you mean "${suggestion}"?`;
  return new ProglogError(
    "invalid_argument",
    `Unknown field ${quoteName(name)} of ${
      prefix.slice(0, -1) || "a record"
    }: ${advice}`,
    { details: { argument: prefix + name, ...(suggestion && { suggestion }) } },
  );
}

/** Converts a line of `kcat -J`, in which null and empty differ as they do in Kafka. */
function fromKcat(
  { payload, key, ts, tstype, headers, offset }: Fields,
): Fields {
  const hasNoTimestamp = ts === -1 || tstype === "unknown";
  return {
    value: payload,
    key,
    headers: Array.isArray(headers) ? pairHeaders(headers) : headers,
    timestampMs: hasNoTimestamp ? 0 : ts,
    // Without the rest of kcat's fields, null may be a failed lookup of jq.
    tombstone: payload === null && isPresent(offset),
    empty_key: key === "",
    zero_timestamp: ts === 0 && !hasNoTimestamp,
    no_timestamp: hasNoTimestamp,
  };
}

/** Converts a list in which the names and values of headers alternate. */
function pairHeaders(items: readonly unknown[]): Fields[] {
  return items.flatMap((name, n) =>
    n % 2 === 0
      ? [{ name, value: items[n + 1], isNull: items[n + 1] === null }]
      : []
  );
}

/** Returns a map that has each translation under its snake_case and camelCase names. */
function inBothCases(
  entries: readonly (readonly [string, Translation])[],
): Map<string, Translation> {
  return new Map(entries.flatMap(([name, translation]) => [
    [name, translation],
    [
      name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
      translation,
    ],
  ]));
}

function storeAs(
  field: string,
  convert: (value: unknown, name: string) => unknown,
): Translation {
  return (target, value, name) => {
    if (isPresent(target[field])) {
      throw invalidArgumentError(name, {
        actual: "both",
        expected: `"${field}" or "${name}"`,
      });
    }
    target[field] = convert(value, name);
  };
}

function storeFlag(bit: number): Translation {
  return (target, value, name) => {
    const { flags } = target;
    if (flag(value, name)) {
      target["flags"] = ((isBitSet(flags) ? flags : 0) | bit) >>> 0;
    }
  };
}

function decodeBase64(value: unknown, name: string): Uint8Array {
  if (typeof value !== "string") {
    throw invalidArgumentError(name, {
      actual: describeType(value),
      expected: "base64",
    });
  }
  try {
    return Uint8Array.fromBase64(value);
  } catch {
    throw invalidArgumentError(name, {
      actual: "other text",
      expected: "base64",
    });
  }
}

/** Reports whether a field is neither undefined nor null. */
export function isPresent(value: unknown): boolean {
  return value !== undefined && value !== null;
}
