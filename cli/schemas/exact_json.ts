/**
 * Parses and prints JSON without loss. Unlike `JSON.parse`, the parser keeps the text of
 * each number, and refuses duplicate keys, lone surrogates and deep nesting.
 */
import { getErrorMessage, ProglogError } from "../../core/errors.ts";
import {
  JSON_LENGTH_MAX,
  SCHEMA_DEPTH_MAX,
  VALUE_DEPTH_MAX,
  VALUE_ITEMS_MAX,
} from "./limits.ts";

/** A JSON number, as it was written. */
export class JsonNumber {
  constructor(readonly text: string) {}
}

/** A JSON value. Objects are maps, so that no key is special and the order is kept. */
export type JsonValue =
  | null
  | boolean
  | string
  | JsonNumber
  | JsonValue[]
  | Map<string, JsonValue>;

/** The keys and indexes that lead from the root of a value to one of its parts. */
export type FieldPath = readonly (string | number)[];

/** Maximum length of a key or value in an error message. */
const QUOTE_LENGTH_MAX = 60;
/** Maximum number of steps of a path in an error message. */
const PATH_STEPS_MAX = 16;

/** Parses the JSON of a key or value. Throws `invalid_argument`. */
export function parseExactJson(text: string): JsonValue {
  return new Parser(text, "value").parse();
}

/**
 * Parses the JSON of a schema. It may be deeper than a value, and the last of duplicate
 * keys wins, as it does in registries. Throws `invalid_argument`.
 */
export function parseSchemaJson(text: string): JsonValue {
  return new Parser(text, "schema").parse();
}

/** Prints a value on one line. */
export function printExactJson(value: JsonValue): string {
  if (value instanceof JsonNumber) return value.text;
  if (Array.isArray(value)) return `[${value.map(printExactJson).join(",")}]`;
  if (!(value instanceof Map)) return JSON.stringify(value);
  const members = Array.from(
    value,
    ([key, item]) => `${JSON.stringify(key)}:${printExactJson(item)}`,
  );
  return `{${members.join(",")}}`;
}

/** Returns an `invalid_argument` error such as "items[2].price: REASON". */
export function fieldError(path: FieldPath, reason: string): ProglogError {
  if (path.length === 0) return new ProglogError("invalid_argument", reason);
  const field = formatPath(path);
  return new ProglogError("invalid_argument", `${field}: ${reason}`, {
    details: { field },
  });
}

/** Returns a short description of a value for an error message. */
export function describeJson(value: JsonValue): string {
  if (Array.isArray(value)) return "an array";
  if (value instanceof Map) return "an object";
  return shorten(printExactJson(value));
}

function formatPath(path: FieldPath): string {
  const steps = path.slice(0, PATH_STEPS_MAX).map((step, index) => {
    if (typeof step === "number") return `[${step}]`;
    if (!/^[A-Za-z_]\w*$/.test(step)) return `[${describeJson(step)}]`;
    return (index === 0 ? "" : ".") + shorten(step);
  });
  return steps.join("") + (path.length > PATH_STEPS_MAX ? "..." : "");
}

function shorten(text: string): string {
  if (text.length <= QUOTE_LENGTH_MAX) return text;
  return `${text.slice(0, QUOTE_LENGTH_MAX).toWellFormed()}...`;
}

/** A recursive descent parser of one text (RFC 8259). */
class Parser {
  readonly #text: string;
  readonly #subject: "value" | "schema";
  readonly #path: (string | number)[] = [];
  readonly #scalar =
    /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
  #at = 0;
  #itemCount = 0;

  constructor(text: string, subject: "value" | "schema") {
    this.#text = text;
    this.#subject = subject;
  }

  parse(): JsonValue {
    if (this.#text.length > JSON_LENGTH_MAX) {
      this.#fail(`the JSON has more than ${JSON_LENGTH_MAX} characters`);
    }
    if (this.#text.startsWith("\ufeff")) this.#at = 1;
    const value = this.#readValue();
    if (this.#peek() !== undefined) this.#failSyntax("the end");
    return value;
  }

  #readValue(): JsonValue {
    const first = this.#peek();
    if (first === "{") return this.#readObject();
    if (first === "[") return this.#readArray();
    if (first === '"') return this.#readString();
    this.#scalar.lastIndex = this.#at;
    const [token] = this.#scalar.exec(this.#text) ??
      this.#failSyntax("a value");
    this.#at += token.length;
    if (token === "null") return null;
    if (token === "true" || token === "false") return token === "true";
    return new JsonNumber(token);
  }

  #readObject(): JsonValue {
    const members = new Map<string, JsonValue>();
    this.#at += 1;
    if (this.#accept("}")) return members;
    do {
      if (this.#peek() !== '"') this.#failSyntax("a key in double quotes");
      const key = this.#readString();
      if (!this.#accept(":")) this.#failSyntax('":"');
      if (members.has(key) && this.#subject === "value") {
        throw fieldError([...this.#path, key], "the key appears twice");
      }
      members.set(key, this.#readItem(key));
    } while (this.#accept(","));
    if (!this.#accept("}")) this.#failSyntax('"," or "}"');
    return members;
  }

  #readArray(): JsonValue {
    const items: JsonValue[] = [];
    this.#at += 1;
    if (this.#accept("]")) return items;
    do {
      items.push(this.#readItem(items.length));
    } while (this.#accept(","));
    if (!this.#accept("]")) this.#failSyntax('"," or "]"');
    return items;
  }

  #readItem(step: string | number): JsonValue {
    const subject = this.#subject;
    const depthMax = subject === "value" ? VALUE_DEPTH_MAX : SCHEMA_DEPTH_MAX;
    if (this.#path.push(step) > depthMax) {
      this.#fail(`the ${subject} is nested more than ${depthMax} levels deep`);
    }
    this.#itemCount += 1;
    if (this.#itemCount > VALUE_ITEMS_MAX) {
      this.#fail(`the ${subject} has more than ${VALUE_ITEMS_MAX} items`);
    }
    const value = this.#readValue();
    this.#path.pop();
    return value;
  }

  #readString(): string {
    const text = this.#text;
    const start = this.#at;
    let end = start + 1;
    while (end < text.length && text[end] !== '"') {
      end += text[end] === "\\" ? 2 : 1;
    }
    this.#at = end + 1;
    let value: string;
    try {
      value = JSON.parse(text.slice(start, this.#at));
    } catch (error) {
      const [reason] = getErrorMessage(error).split(" in JSON");
      this.#fail(`invalid JSON at position ${start}: ${reason?.toLowerCase()}`);
    }
    if (this.#subject === "value" && !value.isWellFormed()) {
      this.#fail("the string has a lone surrogate, which UTF-8 cannot encode");
    }
    return value;
  }

  /** Skips whitespace, and returns the next character. */
  #peek(): string | undefined {
    for (;; this.#at++) {
      const char = this.#text[this.#at];
      if (char !== " " && char !== "\n" && char !== "\r" && char !== "\t") {
        return char;
      }
    }
  }

  /** Consumes the next character if it is `char`, and reports whether it was. */
  #accept(char: string): boolean {
    if (this.#peek() !== char) return false;
    this.#at += 1;
    return true;
  }

  #failSyntax(expected: string): never {
    this.#fail(`invalid JSON at position ${this.#at}: expected ${expected}`);
  }

  #fail(reason: string): never {
    throw fieldError(this.#path, reason);
  }
}
