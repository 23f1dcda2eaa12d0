/**
 * Encodes an application's value as JSON. `JSON.stringify` turns a Promise or a Map
 * into `{}`, and NaN into null; this encoder refuses them.
 */
import { ProglogError } from "../errors.ts";
import { describeType, invalidArgumentError } from "./arguments.ts";

/** A part of a value that JSON cannot represent. */
interface Loss {
  /** The path from the value to the part, such as ".items[2]". */
  readonly path: string;
  readonly actual: string;
  readonly remedy: string;
}

/**
 * Serializes the argument `name` as JSON. Throws `invalid_argument`, with the kind
 * `lossy_json` if the text would stand for another value.
 */
export function toJson(value: unknown, name: string): string {
  const json = stringify(value, name);
  // The value has no cycle. A replacer would disable the engine's fast path.
  const loss = findLoss(value, "");
  if (loss === undefined) return json;
  const argument = name + loss.path;
  throw new ProglogError(
    "invalid_argument",
    `Invalid ${argument}: JSON cannot represent ${loss.actual}; ${loss.remedy}`,
    { details: { argument, kind: "lossy_json" } },
  );
}

function stringify(value: unknown, name: string): string {
  let reason = "";
  try {
    const json: string | undefined = JSON.stringify(value);
    if (json !== undefined) return json;
  } catch (error) {
    // A cycle is a `TypeError`, and nesting that exceeds the stack a `RangeError`.
    if (!(error instanceof TypeError || error instanceof RangeError)) {
      throw error;
    }
    reason = ` (${error.message.split("\n")[0]})`;
  }
  throw invalidArgumentError(name, {
    actual: describeType(value) + reason,
    expected: "serializable as JSON",
  });
}

/** Returns the first loss in `input`, which is the property `key` of its parent. */
function findLoss(input: unknown, key: string | number): Loss | undefined {
  if (typeof input === "string" || Number.isFinite(input)) return undefined;
  const value = hasToJson(input) ? input.toJSON(`${key}`) : input;
  if (
    value === null && Object.prototype.toString.call(input) === "[object Date]"
  ) {
    return {
      path: "",
      actual: "an invalid date",
      remedy: "use null for no date",
    };
  }
  if (typeof value === "number" && !Number.isFinite(value)) {
    return { path: "", actual: `${value}`, remedy: "use null or a string" };
  }
  if (typeof value !== "object" || value === null) return undefined;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index++) {
      const loss = findLoss(value[index], index);
      if (loss) return { ...loss, path: `[${index}]${loss.path}` };
    }
    return undefined;
  }
  const remedy = value.constructor === Object ? undefined : findRemedy(value);
  if (remedy) return { path: "", actual: describeType(value), remedy };
  // This loop is faster than one over `Object.keys`.
  for (const name in value) {
    const loss = findLoss((value as Record<string, unknown>)[name], name);
    if (loss && Object.hasOwn(value, name)) {
      return { ...loss, path: `.${name}${loss.path}` };
    }
  }
  return undefined;
}

function hasToJson(value: unknown): value is { toJSON(key: string): unknown } {
  return typeof value === "object" && value !== null &&
    typeof (value as { toJSON?: unknown }).toJSON === "function";
}

/** Returns what to do about an instance whose content is not in its properties. */
function findRemedy(value: object): string | undefined {
  if ("then" in value && typeof value.then === "function") return "await it";
  // Unlike instanceof, the tag also identifies an object of another realm.
  const tag = Object.prototype.toString.call(value).slice(8, -1);
  if (["Object", "String", "Number", "Boolean"].includes(tag)) return undefined;
  if (tag === "Error") return "use its message";
  if (ArrayBuffer.isView(value)) return "convert it to a string or an array";
  if (Symbol.iterator in value) {
    return "convert it with Array.from() or Object.fromEntries()";
  }
  return Object.keys(value).length === 0
    ? "copy its content to a plain object"
    : undefined;
}
