/**
 * Limits the time of a validation. The validator has no hook for that, so the parts of its
 * input that can multiply its work check the time when they are read: references, and long
 * arrays, in which `uniqueItems` and `enum` are quadratic.
 */
import { ProglogError } from "../../../core/errors.ts";
import { JsonNumber, type JsonValue } from "../exact_json.ts";
import { type Substitutes, toDouble } from "./large_integers.ts";

const TIMEOUT_MS = 1_500;
/** The length up to which an array does not check the time. */
const SHORT_ARRAY_LENGTH = 32;
const REFERENCE_KEYWORDS = ["$ref", "$dynamicRef", "$recursiveRef"];

/** The timeout of the validations with one schema. */
export class ValidationTimeout {
  #deadlineMs = Infinity;
  readonly #handler: ProxyHandler<unknown[]> = {
    get: (array, key) => {
      this.#check();
      return Reflect.get(array, key);
    },
  };

  /** Starts the timeout. After it, reading a reference or a long array throws `unavailable`. */
  restart(): void {
    this.#deadlineMs = performance.now() + TIMEOUT_MS;
  }

  /** Stops the timeout. */
  clear(): void {
    this.#deadlineMs = Infinity;
  }

  /** Converts a value or a schema to the plain objects that the validator reads. */
  toPlain(value: JsonValue, substitutes: Substitutes): unknown {
    if (value instanceof JsonNumber) return toDouble(value, substitutes);
    if (value instanceof Map) {
      const object = Object.fromEntries(
        Array.from(
          value,
          ([key, item]) => [key, this.toPlain(item, substitutes)],
        ),
      );
      for (const keyword of REFERENCE_KEYWORDS) {
        const target = value.get(keyword);
        if (typeof target !== "string") continue;
        Object.defineProperty(object, keyword, {
          get: () => {
            this.#check();
            return target;
          },
        });
      }
      return object;
    }
    if (!Array.isArray(value)) return value;
    const items = value.map((item) => this.toPlain(item, substitutes));
    const isShort = items.length <= SHORT_ARRAY_LENGTH;
    return isShort ? items : new Proxy(items, this.#handler);
  }

  #check(): void {
    if (performance.now() < this.#deadlineMs) return;
    const reason = `the value cannot be checked within ${TIMEOUT_MS} ms`;
    throw new ProglogError("unavailable", reason);
  }
}
