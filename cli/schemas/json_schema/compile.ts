/**
 * Compiles JSON Schemas with @cfworker/json-schema, which interprets a schema and never
 * fetches one. A payload is JSON text, and keeps the text of its numbers.
 */
import {
  MaxEvaluationsError,
  type OutputUnit,
  type Schema,
  Validator,
} from "@cfworker/json-schema";
import { EMPTY_BYTES, encodeShortText } from "../../../core/bytes/bytes.ts";
import {
  getErrorMessage,
  isProglogError,
  ProglogError,
} from "../../../core/errors.ts";
import {
  fieldError,
  type JsonValue,
  parseExactJson,
  printExactJson,
} from "../exact_json.ts";
import { VALUE_ITEMS_MAX } from "../limits.ts";
import type { CompiledSchema, SchemaSource } from "../types.ts";
import { readDocuments } from "./documents.ts";
import { Patterns } from "./patterns.ts";
import { ValidationTimeout } from "./timeout.ts";

/** Maximum number of subschemas that are applied to one value. */
const EVALUATIONS_MAX = 2 * VALUE_ITEMS_MAX;
const ERRORS_MAX = 200;
const REASON_LENGTH_MAX = 200;
/** The keywords whose errors in a subschema do not tell what the value should be. */
const CHOICE_KEYWORDS = ["anyOf", "oneOf", "contains", "propertyNames"];

const utf8Decoder = new TextDecoder("utf-8", { fatal: true });

/** Compiles a schema. Throws `invalid_argument` if it is invalid or exceeds a limit. */
export function compileJsonSchema(source: SchemaSource): CompiledSchema {
  const patterns = new Patterns();
  const timeout = new ValidationTimeout();
  const validator = createValidator(source, patterns, timeout);
  const check = (input: string, direction: "decode" | "encode"): string => {
    const value = parseExactJson(input);
    const json = printExactJson(value);
    const instance = timeout.toPlain(value);
    patterns.startValue();
    timeout.restart();
    let errors: OutputUnit[];
    try {
      errors = validator.validate(instance).errors;
    } catch (error) {
      // A rule that cannot be checked must not hide the records that others wrote.
      const isUnchecked = isProglogError(error, "unavailable");
      if (isUnchecked && direction === "decode") return json;
      throw validatorError(error);
    }
    if (errors.length > 0) throw describeErrors(errors, value);
    return json;
  };
  return {
    decode: (payload) => ({ json: check(decodeText(payload), "decode") }),
    createEncoder: () => ({
      indexes: EMPTY_BYTES,
      encode: (json) => encodeShortText(check(json, "encode")),
    }),
  };
}

function createValidator(
  source: SchemaSource,
  patterns: Patterns,
  timeout: ValidationTimeout,
): Validator {
  try {
    const [root, ...references] = readDocuments(source);
    const validator = new Validator(timeout.toPlain(root.schema) as Schema, {
      // Confluent's registry assumes this draft.
      defaultDraft: "7",
      formatAssertions: false,
      maxErrors: ERRORS_MAX,
      maxEvaluations: EVALUATIONS_MAX,
      regExp: (pattern) => ({ test: (text) => patterns.test(pattern, text) }),
      retrievalURI: root.uri,
    });
    for (const { schema, uri } of references) {
      validator.addSchema(timeout.toPlain(schema) as Schema, {
        retrievalURI: uri,
      });
    }
    return validator;
  } catch (error) {
    throw validatorError(error);
  }
}

function decodeText(payload: Uint8Array): string {
  try {
    return utf8Decoder.decode(payload);
  } catch {
    throw fieldError([], "the JSON is not valid UTF-8");
  }
}

/** Converts an exception of the validator, which signals a fault of the schema. */
function validatorError(cause: unknown): ProglogError {
  let reason = toReason(getErrorMessage(cause));
  if (cause instanceof MaxEvaluationsError) {
    reason = `the validation takes more than ${EVALUATIONS_MAX} steps`;
  } else if (cause instanceof RangeError) {
    reason =
      "the references of the schema form a loop, or are nested too deeply";
  }
  return new ProglogError("invalid_argument", reason, { cause });
}

/** Returns the first specific error. The validator lists each error before its causes. */
function describeErrors(
  errors: readonly OutputUnit[],
  root: JsonValue,
): ProglogError {
  const index = errors.findIndex((error, at) =>
    CHOICE_KEYWORDS.includes(error.keyword) || !isCause(errors[at + 1], error)
  );
  const { instanceLocation, keyword, params, error } = errors[index]!;
  const path = parsePointer(instanceLocation, root);
  if (keyword === "required" && params?.missingProperty !== undefined) {
    return fieldError(
      [...path, params.missingProperty],
      "the field is missing",
    );
  }
  if (keyword !== "false") return fieldError(path, toReason(error));
  return fieldError(path, "the schema does not allow this field");
}

function isCause(cause: OutputUnit | undefined, error: OutputUnit): boolean {
  return cause !== undefined && (cause.keyword === "false" ||
    cause.keywordLocation.startsWith(`${error.keywordLocation}/`));
}

/** Converts a JSON Pointer in a URI fragment to a path. */
function parsePointer(pointer: string, root: JsonValue): (string | number)[] {
  let value: JsonValue | undefined = root;
  return pointer.split("/").slice(1).map((token) => {
    const key = decodeURIComponent(token)
      .replaceAll("~1", "/").replaceAll("~0", "~");
    const parent: JsonValue | undefined = value;
    if (Array.isArray(parent)) {
      value = parent[Number(key)];
      return Number(key);
    }
    value = parent instanceof Map ? parent.get(key) : undefined;
    return key;
  });
}

/** Converts a message of the validator to the style of ours. */
function toReason(message: string): string {
  const [line = ""] = message.split("\n");
  return line.slice(0, REASON_LENGTH_MAX).toWellFormed().replace(/\.$/, "")
    .replace(/^Instance\b/, "the value")
    .replace(/^[A-Z](?=[a-z])/, (letter) => letter.toLowerCase());
}
