/**
 * Validates the arguments of public functions at run time. JavaScript callers
 * have no type checker, and invalid values must not be stored or sent. Each
 * check is named after the type it accepts, so that checks compose into schemas
 * such as `optional(listOf(text))`. A failed check throws `invalid_argument`
 * with the argument's name and the value or type received.
 */
import { ProglogError } from "../errors.ts";
import { quoteName } from "../names.ts";
import { findIntendedName } from "./closest_match.ts";

/**
 * An integer from 0 to 2^53 - 1, given as a number, a bigint or a string of
 * digits. Database drivers often return large integers as strings.
 */
export type WholeNumber = number | bigint | string;

/** A string, which is encoded as UTF-8, or any buffer or buffer view. */
export type Bytes = string | ArrayBufferLike | ArrayBufferView;

const utf8Encoder = new TextEncoder();

/**
 * A function that validates an argument and returns it in canonical form, or
 * throws `invalid_argument`. The check of an option also receives all options.
 */
export interface Check<T> {
  (
    value: unknown,
    name: string,
    options?: Readonly<Record<string, unknown>>,
  ): T;
  /** Whether errors omit the option from their list of valid names. */
  readonly isInternal?: true;
}

/**
 * One check per option of `T`, so that the compiler reports a missing check.
 */
export type Checks<T> = {
  readonly [Name in keyof T]-?: Check<T[Name] | undefined>;
};

/** The checks of a function's options, by option name. */
export type OptionChecks = Readonly<Record<string, Check<unknown>>>;

/** The validated options that result from the checks in `C`. */
export type CheckedOptions<C> = {
  readonly [Name in keyof C]: C[Name] extends Check<infer T> ? T : never;
};

/**
 * Returns an `invalid_argument` error such as "Invalid log: expected a string,
 * got a number".
 */
export function invalidArgumentError(
  name: string,
  { actual, expected }: { readonly actual: string; readonly expected: string },
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Invalid ${name}: expected ${expected}, got ${actual}`,
    { details: { argument: name } },
  );
}

/**
 * Describes the type of a value without revealing its content, as in "a
 * number", "null" or "a Date".
 */
export function describeType(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  if (typeof value !== "object") return `a ${typeof value}`;
  if (Array.isArray(value)) return "an array";
  // `JSON.rawJSON` keeps the digits of a large number.
  if (Object.isFrozen(value) && "rawJSON" in value) return "a number";
  const { name = "Object" } = value.constructor ?? {};
  if (name === "Object") return "an object";
  return /^[AEIOU]/i.test(name) ? `an ${name}` : `a ${name}`;
}

function wrongTypeError(value: unknown, name: string, expected: string): Error {
  return invalidArgumentError(name, { actual: describeType(value), expected });
}

/** Checks that `value` is a string. */
export function text(value: unknown, name: string): string {
  if (typeof value === "string") return value;
  throw wrongTypeError(value, name, "a string");
}

/** Checks that `value` is a string that is not empty. */
export function nonEmptyText(value: unknown, name: string): string {
  if (value !== "") return text(value, name);
  throw invalidArgumentError(name, { actual: '""', expected: "a name" });
}

/** Checks that `value` is a boolean. */
export function flag(value: unknown, name: string): boolean {
  if (typeof value === "boolean") return value;
  throw wrongTypeError(value, name, "true or false");
}

/** Checks that `value` is a `WholeNumber` and converts it to a number. */
export function wholeNumber(value: unknown, name: string): number {
  const isDigits = typeof value === "string" && /^\d+$/.test(value);
  const number = isDigits || typeof value === "bigint" ? Number(value) : value;
  if (Number.isSafeInteger(number) && Number(number) >= 0) {
    return Number(number);
  }
  const isPrintable = ["number", "bigint", "string"].includes(typeof value);
  throw invalidArgumentError(name, {
    actual: isPrintable
      ? quoteName(`${value}`).slice(1, -1)
      : describeType(value),
    expected: `a whole number from 0 to ${Number.MAX_SAFE_INTEGER}`,
  });
}

/** Checks that `value` is a `WholeNumber` that fits in a 32-bit field of a request. */
export function uint32(value: unknown, name: string): number {
  const number = wholeNumber(value, name);
  if (number < 2 ** 32) return number;
  throw invalidArgumentError(name, {
    actual: `${number}`,
    expected: `a whole number from 0 to ${2 ** 32 - 1}`,
  });
}

/** Checks that `value` is a non-negative number. Infinity means no limit. */
export function limit(value: unknown, name: string): number {
  if (typeof value === "number" && value >= 0) return value;
  throw invalidArgumentError(name, {
    actual: typeof value === "number" ? `${value}` : describeType(value),
    expected: "a number from 0 to Infinity",
  });
}

/** Checks that `value` is a duration in milliseconds. */
export function milliseconds(value: unknown, name: string): number {
  return millisecondsUpTo(value, name, Number.MAX_SAFE_INTEGER);
}

/** Checks that `value` is a duration in milliseconds from 0 to `maxMs`. */
export function millisecondsUpTo(
  value: unknown,
  name: string,
  maxMs: number,
): number {
  if (typeof value === "number" && value >= 0 && value <= maxMs) return value;
  throw invalidArgumentError(name, {
    actual: typeof value === "number" ? `${value}` : describeType(value),
    expected: `a number of milliseconds from 0 to ${maxMs}`,
  });
}

/** Returns a check that accepts only the listed values. */
export function oneOf<T extends string | number>(
  choices: readonly T[],
): Check<T> {
  return (value, name) => {
    const match = choices.find((choice) => choice === value);
    if (match !== undefined) return match;
    throw invalidArgumentError(name, {
      actual: typeof value === "string"
        ? quoteName(value)
        : describeType(value),
      expected: choices.map((choice) => JSON.stringify(choice)).join(" or "),
    });
  };
}

/** Returns a check that accepts any function. The signature is not verified. */
export function callback<T>(): Check<T> {
  return (value, name) => {
    if (typeof value === "function") return value as T;
    throw wrongTypeError(value, name, "a function");
  };
}

/** Checks that `value` is an `AbortSignal`. */
export function abortSignal(value: unknown, name: string): AbortSignal {
  // Avoid instanceof: the signal may come from another realm, as in some test
  // runners.
  if (typeof value === "object" && value !== null && "aborted" in value) {
    return value as AbortSignal;
  }
  throw wrongTypeError(value, name, "an AbortSignal");
}

/**
 * Wraps a check so that it also accepts undefined and null, returning undefined
 * for both.
 */
export function optional<T>(check: Check<T>): Check<T | undefined> {
  return (value, name) =>
    value === undefined || value === null ? undefined : check(value, name);
}

/**
 * Wraps a check so that it also accepts undefined, but not null. Use it for a value
 * that is unsafe to ignore, such as a condition: null is what a failed lookup returns.
 */
export function omittable<T>(check: Check<T>): Check<T | undefined> {
  return (value, name) => value === undefined ? undefined : check(value, name);
}

/**
 * Wraps the check of the option `key`, which may be omitted but must otherwise have a
 * value. Use it if the default is unsafe: undefined is what a misspelled property reads.
 */
export function whenPresent<T>(
  key: string,
  check: Check<T>,
): Check<T | undefined> {
  return (value, name, options = {}) =>
    value === undefined && !(key in options) ? undefined : check(value, name);
}

/** Wraps the check of an optional option that only proglog's own code passes. */
export function internal<T>(check: Check<T>): Check<T | undefined> {
  return Object.assign(optional(check), { isInternal: true } as const);
}

/** Returns a check for an array whose elements all pass `check`. */
export function listOf<T>(check: Check<T>): Check<T[]> {
  return (value, name) => {
    if (!Array.isArray(value)) throw wrongTypeError(value, name, "an array");
    // Unlike `map`, `Array.from` visits the holes of a sparse array.
    return Array.from(value, (item, index) => check(item, `${name}[${index}]`));
  };
}

/**
 * Returns a check for a string-keyed object, such as a set of labels, whose
 * values all pass `check`.
 */
export function mapOf<T>(check: Check<T>): Check<Record<string, T>> {
  return (value, name) => {
    if (isOpaque(value) && !(value instanceof Map)) {
      throw wrongTypeError(value, name, "an object");
    }
    const entries = value instanceof Map
      ? [...value]
      : Object.entries(requireObject(value, name, "an object"));
    return Object.fromEntries(
      entries.map(([key, item]) => [key, check(item, `${name}.${key}`)]),
    );
  };
}

/** A result of one call that callers may pass as the options of another. */
export interface ResultShape {
  /** A field that every such result has, and that is no option. */
  readonly marker: string;
  /** The other fields that it may have. */
  readonly fields: readonly string[];
}

/** Describes an options argument to `readOptions`. */
export interface OptionsContext {
  /** The function's name in messages, such as "logs.create()". */
  readonly call: string;
  /** The argument's name in error messages. Defaults to "options". */
  readonly name?: string;
  /** The text before an option's name in error messages, such as "appends[0].". */
  readonly prefix?: string;
  /** The results that the argument may be, or be built from. */
  readonly results?: readonly ResultShape[];
}

/**
 * Validates the options object `value` and returns the result. `value` may be
 * undefined or null if no option is required. Throws `invalid_argument` for an invalid
 * option, and for an unknown one whatever its value.
 */
export function readOptions<C extends OptionChecks>(
  value: unknown,
  checks: C,
  context: OptionsContext,
): CheckedOptions<C> {
  const { name = "options", prefix = "", results = [] } = context;
  const options = (value ?? {}) as Record<string, unknown>;
  if (
    typeof options !== "object" || Array.isArray(options) || isOpaque(options)
  ) {
    const names = listOptions(checks).join(", ");
    throw wrongTypeError(value, name, `an object with ${names}`);
  }
  for (const key of Object.keys(options)) {
    if (Object.hasOwn(checks, key)) continue;
    const isResultField = results.some(({ marker, fields }) =>
      marker in options && (key === marker || fields.includes(key))
    );
    if (!isResultField) throw unknownOptionError(key, checks, context);
  }
  const checked: Record<string, unknown> = {};
  for (const key in checks) {
    checked[key] = checks[key]!(options[key], prefix + key, options);
  }
  return checked as CheckedOptions<C>;
}

function listOptions(checks: OptionChecks): string[] {
  return Object.keys(checks).filter((key) => !checks[key]!.isInternal);
}

function unknownOptionError(
  key: string,
  checks: OptionChecks,
  { call, prefix = "" }: OptionsContext,
): ProglogError {
  const names = listOptions(checks);
  const suggestion = findIntendedName(key, names);
  const hint = suggestion === undefined ? "" : `did you mean "${suggestion}"? `;
  return new ProglogError(
    "invalid_argument",
    `Unknown option ${quoteName(prefix + key)} for ${call}: ${hint}${
      hint ? "The" : "the"
    } options are ${names.join(", ")}`,
    { details: { argument: prefix + key, ...(suggestion && { suggestion }) } },
  );
}

/** Reports whether a value is a built-in object whose content is not in its properties. */
function isOpaque(value: unknown): boolean {
  const tag = Object.prototype.toString.call(value).slice(
    "[object ".length,
    -1,
  );
  return ["Promise", "Map", "Set", "Date", "RegExp", "URL", "AbortSignal"]
    .includes(tag);
}

function requireObject(
  value: unknown,
  name: string,
  expected: string,
): Record<string, unknown> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>;
  }
  throw wrongTypeError(value, name, expected);
}

/**
 * Converts a string, buffer or view to a Uint8Array. Returns undefined for any
 * other value and for a detached buffer.
 */
export function tryToBytes(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array && value.length > 0) return value;
  if (typeof value === "string") return utf8Encoder.encode(value);
  // Avoid instanceof: the buffer may come from another realm, as in some test
  // runners.
  if (ArrayBuffer.isView(value)) {
    const { buffer, byteOffset, byteLength } = value;
    if (isDetached(buffer)) return undefined;
    return new Uint8Array(buffer, byteOffset, byteLength);
  }
  const kind = Object.prototype.toString.call(value);
  if (!/^\[object (Shared)?ArrayBuffer\]$/.test(kind)) return undefined;
  const buffer = value as ArrayBufferLike;
  if (isDetached(buffer)) return undefined;
  return new Uint8Array(buffer, 0, buffer.byteLength);
}

/** Reports whether a buffer was transferred, after which it appears empty. */
function isDetached(buffer: ArrayBufferLike): boolean {
  return "detached" in buffer && buffer.detached;
}

/**
 * Checks that `value` is `Bytes` and converts it. Hot paths call `tryToBytes`
 * instead.
 */
export function bytes(value: unknown, name: string): Uint8Array {
  const converted = tryToBytes(value);
  if (converted !== undefined) return converted;
  throw invalidBytesError(value, name);
}

/** Returns the error for a value that `tryToBytes` could not convert. */
export function invalidBytesError(value: unknown, name: string): ProglogError {
  const actual = ArrayBuffer.isView(value) || value instanceof ArrayBuffer
    ? "a detached buffer"
    : describeType(value);
  return invalidArgumentError(name, { actual, expected: "a string or bytes" });
}
