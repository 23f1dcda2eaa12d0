/**
 * Checks arguments of public functions: programs in JavaScript have no types that
 * would refuse a wrong one, and what is wrong must not be stored or sent. A refusal
 * is `invalid_argument`, and names the argument and what came. Pure.
 */
import { ProglogError } from "./errors.ts";
import { shownName } from "./names.ts";
import {
  checkUnknownOptions,
  type UnknownOptionPolicy,
} from "./unknown_options.ts";

/**
 * A whole number from 0 to 2^53 - 1: as a number, a bigint, or text of digits, as
 * databases give their large numbers.
 */
export type WholeNumber = number | bigint | string;

/** Text, which is stored in UTF-8, or the bytes of any buffer or view. */
export type Bytes = string | ArrayBufferLike | ArrayBufferView;

const utf8 = new TextEncoder();

/** Returns the argument in its one form, or throws `invalid_argument`. */
export type Check<T> = (value: unknown, name: string) => T;

/** A check for each option of `T`: the compiler finds a missing one. */
export type Checks<T> = {
  readonly [Name in keyof T]-?: Check<T[Name] | undefined>;
};

/** The checks of a function's options, by option name. */
export type OptionChecks = Readonly<Record<string, Check<unknown>>>;

/** The values that the checks `C` return. */
export type CheckedOptions<C> = {
  readonly [Name in keyof C]: C[Name] extends Check<infer T> ? T : never;
};

/** "Cannot take offset: -1 is not a whole number". */
export function refusal(
  name: string,
  { came, expected }: { readonly came: string; readonly expected: string },
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot take ${name}: ${came} is not ${expected}`,
    { details: { argument: name } },
  );
}

/** What a value is, without its content: "a number", "null", "a Date". */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return `${value}`;
  if (typeof value === "string") return "text";
  if (typeof value !== "object") return `a ${typeof value}`;
  if (Array.isArray(value)) return "an array";
  const { name = "Object" } = value.constructor ?? {};
  if (name === "Object") return "an object";
  return /^[AEIOU]/i.test(name) ? `an ${name}` : `a ${name}`;
}

function wrongKind(value: unknown, name: string, expected: string): Error {
  return refusal(name, { came: kindOf(value), expected });
}

export function text(value: unknown, name: string): string {
  if (typeof value === "string") return value;
  throw wrongKind(value, name, "text");
}

export function flag(value: unknown, name: string): boolean {
  if (typeof value === "boolean") return value;
  throw wrongKind(value, name, "true or false");
}

export function wholeNumber(value: unknown, name: string): number {
  const isDigits = typeof value === "string" && /^\d+$/.test(value);
  const number = isDigits || typeof value === "bigint" ? Number(value) : value;
  if (Number.isSafeInteger(number) && Number(number) >= 0) {
    return Number(number);
  }
  const isSeen = ["number", "bigint", "string"].includes(typeof value);
  throw refusal(name, {
    came: isSeen ? shownName(`${value}`).slice(1, -1) : kindOf(value),
    expected: `a whole number from 0 to ${Number.MAX_SAFE_INTEGER}`,
  });
}

/** A number that bounds something; Infinity does not. */
export function limit(value: unknown, name: string): number {
  if (typeof value === "number" && value >= 0) return value;
  throw refusal(name, {
    came: typeof value === "number" ? `${value}` : kindOf(value),
    expected: "a number from 0 to Infinity",
  });
}

/** Checks a duration in milliseconds. */
export function milliseconds(
  value: unknown,
  name: string,
  maxMs = Number.MAX_SAFE_INTEGER,
): number {
  if (typeof value === "number" && value >= 0 && value <= maxMs) return value;
  throw refusal(name, {
    came: typeof value === "number" ? `${value}` : kindOf(value),
    expected: `a number of milliseconds from 0 to ${maxMs}`,
  });
}

/** One of some words. */
export function oneOf<T extends string | number>(
  words: readonly T[],
): Check<T> {
  return (value, name) => {
    const word = words.find((one) => one === value);
    if (word !== undefined) return word;
    throw refusal(name, {
      came: typeof value === "string" ? shownName(value) : kindOf(value),
      expected: words.map((one) => JSON.stringify(one)).join(" or "),
    });
  };
}

/** What it is called with is the caller's matter. */
export function callback<T>(): Check<T> {
  return (value, name) => {
    if (typeof value === "function") return value as T;
    throw wrongKind(value, name, "a function");
  };
}

export function abortSignal(value: unknown, name: string): AbortSignal {
  // Also one of another realm, such as a test runner's.
  if (typeof value === "object" && value !== null && "aborted" in value) {
    return value as AbortSignal;
  }
  throw wrongKind(value, name, "an AbortSignal");
}

/** Accepts undefined and null, and returns undefined for both. */
export function optional<T>(check: Check<T>): Check<T | undefined> {
  return (value, name) =>
    value === undefined || value === null ? undefined : check(value, name);
}

export function listOf<T>(check: Check<T>): Check<T[]> {
  return (value, name) => {
    if (!Array.isArray(value)) throw wrongKind(value, name, "an array");
    return value.map((one, index) => check(one, `${name}[${index}]`));
  };
}

/** An object whose values are all alike, such as labels. */
export function mapOf<T>(check: Check<T>): Check<Record<string, T>> {
  return (value, name) => {
    const entries = Object.entries(plainObject(value, name, "an object"));
    return Object.fromEntries(
      entries.map(([key, one]) => [key, check(one, `${name}.${key}`)]),
    );
  };
}

/** Describes an argument that holds options. */
export interface OptionsRule<Option extends string = string>
  extends UnknownOptionPolicy<Option> {
  /** The argument's name in errors; default "options". */
  readonly name?: string;
}

/**
 * Returns the checked options in `value`, which may be undefined or null if no
 * option is required. Calls `warn` for each unknown option that it ignores.
 */
export function optionsOf<C extends OptionChecks>(
  value: unknown,
  checks: C,
  rule: OptionsRule & { readonly warn: (message: string) => void },
): CheckedOptions<C> {
  const { name = "options", warn } = rule;
  const known = Object.keys(checks);
  const expected = `an object with ${known.join(", ")}`;
  const given = plainObject(value ?? {}, name, expected);
  for (const warning of checkUnknownOptions(given, known, rule)) warn(warning);
  return Object.fromEntries(
    known.map((one) => [one, checks[one]?.(given[one], one)]),
  ) as CheckedOptions<C>;
}

function plainObject(
  value: unknown,
  name: string,
  expected: string,
): Record<string, unknown> {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) {
    return value as Record<string, unknown>;
  }
  throw wrongKind(value, name, expected);
}

/** The bytes of text, a buffer or a view; undefined for anything else. */
export function bytesOf(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array && value.length > 0) return value;
  if (typeof value === "string") return utf8.encode(value);
  // Realms have buffers of their own: test runners make such programs.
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

/** Its bytes went to another thread, and it looks empty. */
function isDetached(buffer: ArrayBufferLike): boolean {
  return "detached" in buffer && buffer.detached;
}

/** For arguments beside the hot path. */
export function bytes(value: unknown, name: string): Uint8Array {
  const found = bytesOf(value);
  if (found !== undefined) return found;
  throw wrongBytes(value, name);
}

/** What `bytesOf` had nothing for. */
export function wrongBytes(value: unknown, name: string): ProglogError {
  const came = ArrayBuffer.isView(value) || value instanceof ArrayBuffer
    ? "a detached buffer"
    : kindOf(value);
  return refusal(name, { came, expected: "text or bytes" });
}
