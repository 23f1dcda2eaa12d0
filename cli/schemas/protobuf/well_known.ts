/**
 * The messages that have a JSON form of their own, and the conversions of those whose
 * form is a string: timestamps, durations, field masks and Confluent's decimals.
 */
import {
  type DescMessage,
  ScalarType,
} from "../../../net/rpc/protobuf_reflection.ts";
import { formatScaledInteger } from "../exact_numbers.ts";
import { DECIMAL_DIGITS_MAX } from "../limits.ts";
import { toJsonName } from "./parse.ts";
import { decodeUtf8 } from "./scalar_json.ts";
import type { Scalar } from "./wire.ts";

/** The values of a message's fields. A field that is not repeated has exactly one. */
export type FieldValues = readonly (readonly Scalar[])[];

/** A message whose JSON is a string. */
export interface StringForm {
  /** The description of the string in an error message. */
  readonly expected: string;
  /** Returns the string, or undefined if none has these values. */
  format(values: FieldValues): string | undefined;
  /** Returns the values, or undefined if the string is invalid. */
  parse(text: string): FieldValues | undefined;
}

/**
 * The JSON form of a message. An "inline" message is the JSON of its only field, and a
 * "value" is the JSON of the field that is set.
 */
export type JsonForm = "object" | "inline" | "value" | "any" | StringForm;

const NANOS_MAX = 999_999_999n;
/** The seconds of 0001-01-01T00:00:00Z and 9999-12-31T23:59:59Z. */
const TIMESTAMP_SECONDS = { min: -62_135_596_800n, max: 253_402_300_799n };
const DURATION_SECONDS_MAX = 315_576_000_000n;
const RFC_3339 =
  /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)$/;

const TIMESTAMP: StringForm = {
  expected: 'a time such as "2026-01-31T09:30:00.250Z"',
  format(values) {
    const [seconds, nanos] = values.flat() as [bigint, bigint];
    if (!isTimestamp(seconds) || nanos < 0n || nanos > NANOS_MAX) return;
    const time = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
    return `${time}${formatNanos(nanos)}Z`;
  },
  parse(text) {
    const [, time, fraction, zone] = RFC_3339.exec(text) ?? [];
    // `Date` accepts February 30 and 24:00, and moves them to the next day.
    if (!new Date(`${time}Z`).toJSON()?.startsWith(`${time}`)) return;
    const ms = Date.parse(`${time}${zone}`);
    if (Number.isNaN(ms) || !isTimestamp(BigInt(ms / 1000))) return;
    return [[BigInt(ms / 1000)], [parseNanos(fraction)]];
  },
};

const DURATION: StringForm = {
  expected: 'a duration such as "1.5s"',
  format(values) {
    const [seconds, nanos] = values.flat() as [bigint, bigint];
    const sign = seconds < 0n || nanos < 0n ? -1n : 1n;
    const [whole, fraction] = [seconds * sign, nanos * sign];
    if (whole < 0n || whole > DURATION_SECONDS_MAX) return;
    if (fraction < 0n || fraction > NANOS_MAX) return;
    return `${sign < 0n ? "-" : ""}${whole}${formatNanos(fraction)}s`;
  },
  parse(text) {
    const [, minus, whole, fraction] =
      /^(-?)(\d{1,12})(?:\.(\d{1,9}))?s$/.exec(text) ?? [];
    if (whole === undefined || BigInt(whole) > DURATION_SECONDS_MAX) return;
    const sign = minus === "-" ? -1n : 1n;
    return [[sign * BigInt(whole)], [sign * parseNanos(fraction)]];
  },
};

const FIELD_MASK: StringForm = {
  expected: 'paths such as "user.displayName,photo"',
  format(values) {
    const paths = (values.flat() as Uint8Array[]).map(decodeUtf8);
    const isReversible = (path: string): boolean =>
      /^[a-z0-9_.]+$/.test(path) && !/_(?![a-z])/.test(path);
    return paths.every(isReversible)
      ? paths.map(toJsonName).join(",")
      : undefined;
  },
  parse(text) {
    const paths = text === "" ? [] : text.split(",");
    if (!paths.every((path) => /^[A-Za-z0-9.]+$/.test(path))) return;
    const encoder = new TextEncoder();
    return [
      paths.map((path) =>
        encoder.encode(path.replace(/[A-Z]/g, "_$&").toLowerCase())
      ),
    ];
  },
};

/** An unscaled integer in big-endian two's complement, its precision, and its scale. */
const DECIMAL: StringForm = {
  expected: 'a decimal such as "12.50"',
  format(values) {
    const [bytes, precision, scale] = values.flat() as [
      Uint8Array,
      bigint,
      bigint,
    ];
    if (bytes.length > DECIMAL_DIGITS_MAX) return;
    const unscaled = BigInt.asIntN(
      bytes.length * 8,
      BigInt(`0x0${bytes.toHex()}`),
    );
    const digits = countDigits(unscaled);
    // Confluent's readers round a number that has more digits than its precision.
    if (precision !== 0n && precision < digits) return;
    if (!isDecimal(digits, Number(scale))) return;
    return scale < 0n
      ? `${unscaled}e${-scale}`
      : formatScaledInteger(unscaled, Number(scale));
  },
  parse(text) {
    const [, whole, fraction = "", exponent = "0"] =
      /^(-?\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? [];
    if (whole === undefined || text.length > 3 * DECIMAL_DIGITS_MAX) return;
    const unscaled = BigInt(whole + fraction);
    const digits = countDigits(unscaled);
    const scale = fraction.length - Number(exponent);
    if (!isDecimal(digits, scale)) return;
    return [[toTwosComplement(unscaled)], [BigInt(digits)], [BigInt(scale)]];
  },
};

/**
 * The form of each special message, by its name and fields. The fields are part of the
 * key, because a schema can define any message under one of these names.
 */
const FORMS = new Map<string, JsonForm>([
  ["google.protobuf.Any 1:STRING 2:BYTES", "any"],
  ["google.protobuf.BoolValue 1:BOOL", "inline"],
  ["google.protobuf.BytesValue 1:BYTES", "inline"],
  ["google.protobuf.DoubleValue 1:DOUBLE", "inline"],
  ["google.protobuf.Duration 1:INT64 2:INT32", DURATION],
  ["google.protobuf.FieldMask 1:list:STRING", FIELD_MASK],
  ["google.protobuf.FloatValue 1:FLOAT", "inline"],
  ["google.protobuf.Int32Value 1:INT32", "inline"],
  ["google.protobuf.Int64Value 1:INT64", "inline"],
  ["google.protobuf.ListValue 1:list:Value", "inline"],
  ["google.protobuf.StringValue 1:STRING", "inline"],
  ["google.protobuf.Struct 1:map:Value", "inline"],
  ["google.protobuf.Timestamp 1:INT64 2:INT32", TIMESTAMP],
  ["google.protobuf.UInt32Value 1:UINT32", "inline"],
  ["google.protobuf.UInt64Value 1:UINT64", "inline"],
  [
    "google.protobuf.Value 1:NullValue 2:DOUBLE 3:STRING 4:BOOL 5:Struct 6:ListValue",
    "value",
  ],
  ["confluent.type.Decimal 1:BYTES 2:UINT32 3:INT32", DECIMAL],
]);

/** Returns the JSON form of a message. */
export function getJsonForm({ typeName, fields }: DescMessage): JsonForm {
  if (!/^(google\.protobuf|confluent\.type)\./.test(typeName)) return "object";
  const types = fields.map((field) => {
    const { fieldKind: kind, scalar } = field;
    const name = scalar === undefined
      ? (field.message ?? field.enum)?.name
      : ScalarType[scalar];
    const container = kind === "list" || kind === "map" ? `${kind}:` : "";
    return `${field.number}:${container}${name}`;
  });
  return FORMS.get(`${typeName} ${types.join(" ")}`) ?? "object";
}

function isTimestamp(seconds: bigint): boolean {
  return seconds >= TIMESTAMP_SECONDS.min && seconds <= TIMESTAMP_SECONDS.max;
}

/** Returns the fraction of a second with 0, 3, 6 or 9 digits. */
function formatNanos(nanos: bigint): string {
  if (nanos === 0n) return "";
  return `.${String(nanos).padStart(9, "0").replace(/(000)+$/, "")}`;
}

function parseNanos(fraction = ""): bigint {
  return BigInt(fraction.padEnd(9, "0"));
}

function countDigits(value: bigint): number {
  return String(value < 0n ? -value : value).length;
}

function isDecimal(digits: number, scale: number): boolean {
  return digits <= DECIMAL_DIGITS_MAX && Math.abs(scale) <= DECIMAL_DIGITS_MAX;
}

function toTwosComplement(value: bigint): Uint8Array {
  const magnitudeBits = (value < 0n ? ~value : value).toString(2).length;
  const length = Math.floor(magnitudeBits / 8) + 1;
  const hex = BigInt.asUintN(length * 8, value).toString(16);
  return Uint8Array.fromHex(hex.padStart(length * 2, "0"));
}
